{{- if and .Values.gateway.enabled (gt (include "hapax.gatewayReplicas" . | int) 1) }}
{{- $name := print (include "hapax.name" .) "-gateway" -}}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}
spec:
  maxUnavailable: 1
  # While the store is down no gateway is ready, and that must not block a drain.
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels: {app: {{ $name }}}
{{- end }}
