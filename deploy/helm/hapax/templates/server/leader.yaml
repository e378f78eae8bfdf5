{{- if and (eq .Values.store "server") (gt (int .Values.server.nodes) 1) (not .Values.server.clusterEnabled) }}
{{- $name := include "hapax.name" . -}}
# The one address for clients. Whichever node gets a connection, the leader serves it.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-leader
  labels: {app: {{ $name }}}
spec:
  selector: {app: {{ $name }}}
  ports:
    - {name: redis, port: 6379, targetPort: leader}
{{- end }}
