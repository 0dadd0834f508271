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
{{- /* These found the cluster; of two, the first does once it has asked the second. Further pods join them, so adding some restarts no others. */}}
{{- range until (.Values.replicas | int | min 3 | max 1 | int) }}
  {{- $nodes = append $nodes (printf "%d@%s-%d.%s:7170" . (include "klamm.name" $) . $domain) }}
{{- end }}
{{- $tls := empty .Values.tls.existingSecret | ternary "off" "required" | quote }}
{{- $external := .Values.external }}
{{- $any := .Values.ipv6 | default false | ternary "[::]" "0.0.0.0" }}
node:
  id: $(POD_INDEX)
  data_dir: /var/lib/klamm/data
cluster:
  nodes: {{ join "," $nodes | quote }}
  voter_count: {{ .Values.voters }}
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
    bind: "{{ $any }}:{{ $port }}"
    advertised: $(POD_NAME).{{ $domain }}:{{ $port }}
    tls: {{ $tls }}
    authentication: {{ join "," $.Values.authentication }}
  {{- end }}
  http:
    bind: "{{ $any }}:8081"
    tls: {{ $tls }}
    authentication: {{ join "," .Values.authentication | replace "scram" "plain" | splitList "," | uniq | join "," }}
  peer:
    bind: "{{ $any }}:7170"
    advertised: $(POD_NAME).{{ $domain }}:7170
    {{- /* It needs no certificate, and turning it on later would take two rolling updates. */}}
    tls: required
  {{- if $external.enabled }}
  external:
    protocol: kafka
    bind: "{{ $any }}:9094"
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

{{/* Refuses values that contradict each other. */}}
{{- define "klamm.check" -}}
{{- $external := .Values.external }}
{{- if and (without (concat .Values.authentication $external.authentication) "none") (not .Values.tls.existingSecret) }}
  {{- fail "authentication other than none needs tls.existingSecret" }}
{{- end }}
{{- if and $external.enabled (eq $external.type "NodePort") (gt (int .Values.replicas) 10) }}
  {{- fail "external.type NodePort allows up to 10 replicas" }}
{{- end }}
{{- if and $external.enabled (eq $external.type "LoadBalancer") (gt (int .Values.replicas) 1) (not (contains "$(POD_" $external.host)) }}
  {{- fail "external.host must contain $(POD_NAME) or $(POD_INDEX), since each pod has its own load balancer" }}
{{- end }}
{{- end }}
