{{- if not .Values.clusterSecret.existingSecret }}
{{- $name := print (include "klamm.name" .) "-cluster" }}
{{- $installed := lookup "v1" "Secret" .Release.Namespace $name -}}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  labels: {{- include "klamm.labels" . | nindent 4 }}
  annotations:
    # It outlives the release, like the volumes.
    helm.sh/resource-policy: keep
data:
  secret: {{ dig "data" "secret" (randAlphaNum 48 | b64enc) $installed | quote }}
{{- end }}
