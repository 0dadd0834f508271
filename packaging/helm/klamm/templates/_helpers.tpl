{{/* Short enough for the suffixes of pods and services. */}}
{{- define "klamm.name" -}}
{{ contains "klamm" .Release.Name | ternary .Release.Name (print .Release.Name "-klamm") | trunc 50 | trimSuffix "-" }}
{{- end }}

{{- define "klamm.selector" -}}
app.kubernetes.io/name: klamm
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- define "klamm.labels" -}}
{{ include "klamm.selector" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
{{- end }}

{{/* A pod's host name is its name in this domain. */}}
{{- define "klamm.domain" -}}
{{ include "klamm.name" . }}-headless.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{/* The chart's settings, with the structure of config/klamm.toml. Kubernetes replaces $(…) in each pod. */}}
{{- define "klamm.config" -}}
{{- $domain := include "klamm.domain" . }}
{{- $nodes := list }}
{{- range until (max .Values.replicas .Values.plannedReplicas | int) }}
  {{- $nodes = append $nodes (printf "%d@%s-%d.%s:7170" . (include "klamm.name" $) . $domain) }}
{{- end }}
{{- $tls := empty .Values.tls.existingSecret | ternary "off" "required" | quote }}
{{- $external := .Values.external }}
node:
  id: $(POD_INDEX)
  data_dir: /var/lib/klamm/data
cluster:
  nodes: {{ join "," $nodes | quote }}
  voters: {{ until (int .Values.voters) | join "," | quote }}
{{- if ge (int .Values.replicas) 3 }}
topics:
  default_replication_factor: 3
  min_insync_replicas: 2
{{- end }}
{{- if .Values.tls.existingSecret }}
tls:
  certificate_file: /etc/klamm/tls/tls.crt
  key_file: /etc/klamm/tls/tls.key
  {{- if concat .Values.authentication $external.authentication | has "certificate" }}
  ca_file: /etc/klamm/tls/ca.crt
  {{- end }}
{{- end }}
listeners:
  {{- range $name, $port := dict "kafka" 9092 "native" 7070 }}
  {{ $name }}:
    bind: 0.0.0.0:{{ $port }}
    advertised: $(POD_NAME).{{ $domain }}:{{ $port }}
    tls: {{ $tls }}
    authentication: {{ join "," $.Values.authentication }}
  {{- end }}
  http:
    bind: 0.0.0.0:8081
    tls: {{ $tls }}
    authentication: {{ join "," .Values.authentication | replace "scram" "plain" | splitList "," | uniq | join "," }}
  peer:
    bind: 0.0.0.0:7170
    {{- /* It needs no certificate, and turning it on later would take two rolling updates. */}}
    tls: required
  {{- if $external.enabled }}
  external:
    protocol: kafka
    bind: 0.0.0.0:9094
    {{- if eq $external.type "NodePort" }}
    {{- /* A pod can't add numbers, so its index becomes the port's last digit. */}}
    advertised: "{{ $external.host }}:{{ div $external.firstNodePort 10 }}$(POD_INDEX)"
    {{- else }}
    advertised: "{{ $external.host }}:{{ $external.port }}"
    {{- end }}
    tls: {{ $tls }}
    authentication: {{ join "," $external.authentication }}
  {{- end }}
{{- end }}

{{/* Takes a dict, a variable's name and a setting or section, and adds its variables to the dict. */}}
{{- define "klamm.addVariables" -}}
{{- $variables := index . 0 }}
{{- $name := index . 1 }}
{{- $value := index . 2 }}
{{- if kindIs "map" $value }}
  {{- range $key, $inner := $value }}
    {{- include "klamm.addVariables" (list $variables (print $name "__" (upper $key)) $inner) }}
  {{- end }}
{{- else }}
  {{- /* toString would write a large number with an exponent. */}}
  {{- $_ := set $variables $name (kindIs "string" $value | ternary $value (toJson $value)) }}
{{- end }}
{{- end }}

{{/* Refuses values that contradict each other or the installed release. */}}
{{- define "klamm.check" -}}
{{- $external := .Values.external }}
{{- if lt (int .Values.replicas) (int .Values.voters) }}
  {{- fail "replicas must be at least voters. For a single node, install with voters=1" }}
{{- end }}
{{- if and (without (concat .Values.authentication $external.authentication) "none") (not .Values.tls.existingSecret) }}
  {{- fail "authentication other than none needs tls.existingSecret" }}
{{- end }}
{{- if and $external.enabled (eq $external.type "NodePort") (gt (int .Values.replicas) 10) }}
  {{- fail "external.type NodePort allows up to 10 replicas" }}
{{- end }}
{{- if and $external.enabled (eq $external.type "LoadBalancer") (gt (int .Values.replicas) 1) (not (contains "$(POD_" $external.host)) }}
  {{- fail "external.host must contain $(POD_NAME) or $(POD_INDEX), since each pod has its own load balancer" }}
{{- end }}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace (include "klamm.name" .) }}
  {{- $voters := get .metadata.annotations "klamm/voters" | int }}
  {{- if ne $voters (int $.Values.voters) }}
    {{- fail (printf "voters can't be changed: this cluster has %d" $voters) }}
  {{- end }}
  {{- /* The rolling update that makes a new node known would wait for that node to be ready. */}}
  {{- $replicas := int $.Values.replicas }}
  {{- $known := ge (get .metadata.annotations "klamm/nodes" | int) $replicas }}
  {{- $updated := and (eq (int .status.observedGeneration) (int .metadata.generation)) (eq (int .status.updatedReplicas) (int .spec.replicas)) }}
  {{- if and (gt $replicas (int .spec.replicas)) (not (and $known $updated)) }}
    {{- fail (printf "to add nodes, first upgrade with replicas=%d and plannedReplicas=%d, and wait for the rolling update" (int .spec.replicas) $replicas) }}
  {{- end }}
{{- end }}
{{- end }}
