{{/*
Two rules hold for all templates:
- helm upgrade --reuse-values does not read values.yaml. So any value that v0.4 lacked may be missing.
- With helm template, as in Argo CD, lookup finds nothing. The result must still fit an installed release.
*/}}

{{/* The name of the server. The other names begin with it. */}}
{{- define "hapax.name" -}}
{{ contains "hapax" .Release.Name | ternary .Release.Name (print .Release.Name "-hapax") }}
{{- end }}

{{- define "hapax.serverSecret" -}}
{{ .Values.server.secret | default (include "hapax.name" .) }}
{{- end }}

{{/* The address of the server for its clients. */}}
{{- define "hapax.serverAddress" -}}
{{ include "hapax.name" . }}{{ if .Values.server.clusterEnabled }}-cluster{{ else if gt (int .Values.server.nodes) 1 }}-leader{{ end }}:6379
{{- end }}

{{- define "hapax.serverURL" -}}
redis{{ if .Values.server.clusterEnabled }}+cluster{{ end }}://{{ include "hapax.serverAddress" . }}
{{- end }}

{{- define "hapax.gatewayReplicas" -}}
{{- $replicas := .Values.gateway.replicas -}}
{{ kindIs "invalid" $replicas | ternary (eq .Values.store "own" | ternary 1 2) $replicas }}
{{- end }}

{{/* The name of the StatefulSet that has the records, unless the store is external. */}}
{{- define "hapax.storeSet" -}}
{{ include "hapax.groupName" . }}{{ if eq .Values.store "own" }}-gateway{{ end }}
{{- end }}

{{/* The values of that StatefulSet, as JSON. */}}
{{- define "hapax.storePart" -}}
{{ eq .Values.store "own" | ternary .Values.gateway .Values.server | toJson }}
{{- end }}

{{/* Where the records are, as a key of the ConfigMap in store.yaml. */}}
{{- define "hapax.storeKey" -}}
{{ .Values.store }}{{ if eq .Values.store "external" }}.{{ .Values.externalStore.secret }}.{{ .Values.externalStore.key }}{{ end }}
{{- end }}

{{- define "hapax.serviceAccount" -}}
{{- with .Values.serviceAccount }}{{ .name | default (.create | default false | ternary (include "hapax.name" $) "") }}{{ end }}
{{- end }}

{{/* The bytes of a quantity of Kubernetes, such as 1.5Gi. */}}
{{- define "hapax.bytes" -}}
{{- $number := regexFind "^[0-9.]+(e[-+]?[0-9]+)?" (toString .) }}
{{- $units := dict "m" 1e-3 "k" 1e3 "K" 1e3 "M" 1e6 "G" 1e9 "T" 1e12 "P" 1e15 "Ki" 0x1p10 "Mi" 0x1p20 "Gi" 0x1p30 "Ti" 0x1p40 "Pi" 0x1p50 }}
{{- toString . | trimPrefix $number | get $units | default 1 | mulf $number | printf "%.0f" }}
{{- end }}

{{/* The whole seconds of a time of the gateway, such as 1m30s. */}}
{{- define "hapax.seconds" -}}
{{- $sum := 0.0 }}
{{- range regexFindAll "[0-9.]+[a-z]+" (toString .) -1 }}
  {{- $unit := regexFind "[a-z]+" . }}
  {{- $sum = get (dict "ms" 1e-3 "s" 1 "m" 60 "h" 3600 "d" 86400) $unit | default 0 | mulf (trimSuffix $unit .) | addf $sum }}
{{- end }}
{{- ceil $sum | int }}
{{- end }}

{{/* The labels and annotations of a pod. The arguments are its app, its values, and the chart's own annotations. */}}
{{- define "hapax.podMetadata" -}}
{{- $part := index . 1 -}}
labels:
  app: {{ first . }}
  {{- with $part.podLabels }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
{{- with merge (dict) ($part.podAnnotations | default dict) (last .) }}
annotations: {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}

{{/*
The arguments are the root, the values of the pod, and its hapax.backupTask.
In this list, a sidecar starts before Hapax and stops after it, as a proxy to the store must.
*/}}
{{- define "hapax.initContainers" -}}
{{- range (index . 1).sidecars }}
{{ merge (dict) . (dict "restartPolicy" "Always") | list | toYaml }}
{{- end }}
{{- if eq (last .) "restore" }}
{{ include "hapax.restore" (first .) }}
{{- else if eq (last .) "follow" }}
{{ include "hapax.copyRclone" (first .) }}
{{- end }}
{{- end }}

{{/* The further volumes of a pod, with the same arguments. */}}
{{- define "hapax.volumes" -}}
{{- with (index . 1).volumes }}
{{ toYaml . }}
{{- end }}
{{- if last . }}
{{ include "hapax.backupVolumes" (first .) }}
{{- end }}
{{- end }}

{{/* What all pods have. The arguments are the root, the values of the server or the gateway, and whether the pod uses the store's disk. */}}
{{- define "hapax.pod" -}}
{{- $root := first . }}{{ $part := index . 1 -}}
securityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532 # owns the disk
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
  {{- with and (last .) (include "hapax.seLinuxLevel" $root) }}
  seLinuxOptions: {level: {{ quote . }}}
  {{- end }}
{{- with include "hapax.serviceAccount" $root }}
serviceAccountName: {{ quote . }}
{{- end }}
automountServiceAccountToken: {{ ($root.Values.serviceAccount).mountToken | default false }}
enableServiceLinks: false # Kubernetes would set HAPAX_PORT
{{- with $root.Values.image.pullSecrets }}
imagePullSecrets:
  {{- range . }}
  - name: {{ quote . }}
  {{- end }}
{{- end }}
{{- with $part.priorityClassName }}
priorityClassName: {{ quote . }}
{{- end }}
{{- with $part.nodeSelector }}
nodeSelector: {{- toYaml . | nindent 2 }}
{{- end }}
{{- with $part.tolerations }}
tolerations: {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}

{{- define "hapax.container" -}}
image: {{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
{{ include "hapax.confinement" . }}
{{- end }}

{{- define "hapax.confinement" -}}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
{{- end }}

{{/* The argument is the value storage. */}}
{{- define "hapax.disk" -}}
volumeClaimTemplates:
  - metadata:
      name: data
    spec: {{- include "hapax.claim" . | nindent 6 }}
{{- end }}

{{- define "hapax.claim" -}}
accessModes: [ReadWriteOnce]
{{- with .className }}
storageClassName: {{ quote . }}
{{- end }}
resources:
  requests: {storage: {{ .size }}}
{{- end }}
