{{- if and (eq .Values.store "server") (gt (int .Values.server.nodes) 1) }}
{{- $name := include "hapax.name" . -}}
# Two of three must run, so Kubernetes drains one machine at a time.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app: {{ $name }}}
{{- end }}
