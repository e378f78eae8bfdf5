{{/* The name of the server. The other names begin with it. */}}
{{- define "hapax.name" -}}
{{ contains "hapax" .Release.Name | ternary .Release.Name (print .Release.Name "-hapax") }}
{{- end }}

{{- define "hapax.serverSecret" -}}
{{ .Values.server.secret | default (include "hapax.name" .) }}
{{- end }}

{{/* The address of the server for its clients. */}}
{{- define "hapax.serverAddress" -}}
{{ include "hapax.name" . }}{{ if gt (int .Values.server.nodes) 1 }}-leader{{ end }}:6379
{{- end }}

{{- define "hapax.gatewayReplicas" -}}
{{- $replicas := .Values.gateway.replicas -}}
{{ kindIs "invalid" $replicas | ternary (eq .Values.store "own" | ternary 1 2) $replicas }}
{{- end }}

{{/* What all pods have. The arguments are the root, and the values of the server or the gateway. */}}
{{- define "hapax.pod" -}}
{{- $root := first . }}{{ $part := last . -}}
securityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532 # owns the disk
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
automountServiceAccountToken: false
enableServiceLinks: false # Kubernetes would set HAPAX_PORT
{{- with $root.Values.image.pullSecrets }}
imagePullSecrets:
  {{- range . }}
  - name: {{ quote . }}
  {{- end }}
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
    spec:
      accessModes: [ReadWriteOnce]
      {{- with .className }}
      storageClassName: {{ quote . }}
      {{- end }}
      resources:
        requests: {storage: {{ .size }}}
{{- end }}
