{{- if .Values.server.clusterEnabled }}
{{- $name := include "hapax.name" . -}}
# Where cluster clients begin. Any node of any group tells them who has the slots.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-cluster
  labels: {app: {{ $name }}}
spec:
  selector: {hapax-cluster: {{ $name }}}
  ports:
    - {name: redis, port: 6379}
{{- end }}
