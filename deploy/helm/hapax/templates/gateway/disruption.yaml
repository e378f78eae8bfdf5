{{- if and .Values.gateway.enabled (or .Values.gateway.autoscaled (gt (include "hapax.gatewayReplicas" . | int) 1)) }}
{{- $name := print (include "hapax.name" .) "-gateway" -}}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}
spec:
  maxUnavailable: 1
  # Gateways that have started while the store is down are not ready, and must not block a drain.
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels: {app: {{ $name }}}
{{- end }}
