{{- $name := include "hapax.name" . -}}
# Remembers where the records are, also after an uninstall. Kubernetes refuses to change it, and a gateway needs its key to start.
# So not even helm rollback or Argo CD, which skip the chart's checks, can give the gateways another store.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-store
  labels: {app: {{ $name }}}
  annotations: {helm.sh/resource-policy: keep}
immutable: true
data:
  {{ include "hapax.storeKey" . | quote }}: has the records {{- /* a later chart must keep this text */}}
