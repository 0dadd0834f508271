{{- $name := include "klamm.name" . -}}
# Clients bootstrap here, and then connect to the pods by their names.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  labels: {{- include "klamm.labels" . | nindent 4 }}
spec:
  selector: {{- include "klamm.selector" . | nindent 4 }}
  ports:
    - {name: kafka, port: 9092, targetPort: kafka}
    - {name: native, port: 7070, targetPort: native}
    - {name: http, port: 8081, targetPort: http}
---
# The names of the pods. Nodes must find each other to become ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-headless
  labels: {{- include "klamm.labels" . | nindent 4 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "klamm.selector" . | nindent 4 }}
  ports:
    - {name: kafka, port: 9092, targetPort: kafka}
    - {name: native, port: 7070, targetPort: native}
    - {name: peer, port: 7170, targetPort: peer}
{{- $external := .Values.external }}
{{- if $external.enabled }}
{{- range $index := until (int .Values.replicas) }}
{{- $pod := printf "%s-%d" $name $index }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $pod }}-external
  labels: {{- include "klamm.labels" $ | nindent 4 }}
  annotations: {{- toYaml $external.annotations | replace "$(POD_NAME)" $pod | nindent 4 }}
spec:
  type: {{ $external.type }}
  # A node can lead partitions before it is ready.
  publishNotReadyAddresses: true
  selector:
    statefulset.kubernetes.io/pod-name: {{ $pod }}
  ports:
    - name: external
      port: {{ $external.port }}
      targetPort: external
      {{- if eq $external.type "NodePort" }}
      nodePort: {{ add $external.firstNodePort $index }}
      {{- end }}
{{- end }}
{{- end }}
