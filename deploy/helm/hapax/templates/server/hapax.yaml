{{- define "hapax.server" }}
{{- $name := include "hapax.groupName" . }}
{{- $further := include "hapax.groupTag" . }}
{{- $server := .Values.server }}
{{- $cluster := gt (int $server.nodes) 1 }}
{{- $online := lookup "apps/v1" "StatefulSet" .Release.Namespace "" }}
{{- $installed := lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
{{- include "hapax.nextGroup" . -}}
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  labels: {app: {{ include "hapax.name" . }}}
  {{- if $further }}
  annotations: {{- include "hapax.keep" . | nindent 4 }}
  {{- end }}
spec:
  selector:
    app: {{ $name }}
    {{- if not $cluster }}
    statefulset.kubernetes.io/pod-name: {{ $name }}-0 # after kubectl scale, a second pod would have no records
    {{- end }}
  ports:
    - {name: redis, port: 6379}
    - {name: metrics, port: 9121}
  {{- if $cluster }}
  # Each node has a name, also before it is ready.
  clusterIP: None
  {{- else }}
  # No other server can take over. So clients reach this one also when it cannot accept writes, and
  # its errors tell them why.
  {{- end }}
  publishNotReadyAddresses: true
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  {{- if or $online $further }}
  annotations:
  {{- end }}
  {{- if $further }}
    {{- include "hapax.keep" . | nindent 4 }}
  {{- end }}
  {{- if $online }}
    checksum/pod: {{ include "hapax.serverPod" . | sha256sum | quote }} {{- /* for changes.yaml */}}
  {{- end }}
spec:
  serviceName: {{ $name }}
  {{- if $cluster }}
  replicas: {{ if include "hapax.restoresFrom" . }}1 # the others will fetch the restored data{{ else }}3{{ end }}
  podManagementPolicy: Parallel # at the first start they wait for each other
  {{- else }}
  replicas: 1 # a second one would not share the data
  {{- /* Only with Parallel does an upgrade replace a pod that is not ready. But v0.4 did not set it, and it cannot change. */}}
  {{- if and $online (dig "spec" "podManagementPolicy" "Parallel" $installed | eq "Parallel") }}
  podManagementPolicy: Parallel
  {{- end }}
  {{- end }}
  selector:
    matchLabels: {app: {{ $name }}}
  template: {{- include "hapax.serverPod" . | nindent 4 }}
  {{- include "hapax.disk" $server.storage | nindent 2 }}
{{- end }}
{{- if eq .Values.store "server" }}
{{- include "hapax.eachGroup" (list . "hapax.server") }}
{{- end }}
