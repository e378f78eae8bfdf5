{{- if gt (include "hapax.groups" . | int) 1 }}
{{- $name := include "hapax.name" . }}
{{- $nodes := list }}
{{- range include "hapax.groups" . | int | until }}
  {{- $nodes = dict "Values" $.Values "Release" $.Release "Chart" $.Chart "group" (add1 .) | include "hapax.groupName" | include "hapax.nodes" | append $nodes }}
{{- end -}}
# A group that has lost its disks learns from this list that there are others, and serves nothing.
# A node needs the list only when it starts, so a further group restarts no pod.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-groups
  labels: {app: {{ $name }}}
  annotations: {{- include "hapax.keep" . | nindent 4 }}
data:
  cluster-join: {{ join "," $nodes | quote }}
{{- end }}
