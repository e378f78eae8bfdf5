{{- if .Values.gateway.enabled }}
{{- $name := print (include "hapax.name" .) "-gateway" -}}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  labels: {app: {{ $name }}}
data:
  gateway.yaml: |
    listen: ":8080"
    admin: ":9090"
    {{- include "hapax.gatewayConfig" . | nindent 4 }}
{{- end }}
