{{- if .Values.gateway.enabled }}
{{- $name := print (include "hapax.name" .) "-gateway" }}
{{- $service := .Values.gateway.service -}}
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  labels: {app: {{ $name }}}
  {{- with $service.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ $service.type }}
  selector:
    app: {{ $name }}
    {{- if eq .Values.store "own" }}
    statefulset.kubernetes.io/pod-name: {{ $name }}-0 # after kubectl scale, a second pod would have no records
    {{- end }}
  ports:
    - {name: {{ hasKey .Values.gateway.config "tls-cert" | ternary "https" "http" }}, port: {{ $service.port }}, targetPort: gateway}
  {{- if eq .Values.store "own" }}
  # No other gateway can take over. With a full store, this one still replays responses.
  publishNotReadyAddresses: true
  {{- end }}
---
# The metrics have their own Service, so that a load balancer does not publish them.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-admin
  labels: {app: {{ $name }}}
spec:
  clusterIP: None
  selector: {app: {{ $name }}}
  ports:
    - {name: metrics, port: 9090, targetPort: admin}
  publishNotReadyAddresses: true
{{- end }}
