{{- define "hapax.serverPod" -}}
{{- $name := include "hapax.name" . }}
{{- $server := .Values.server }}
{{- $restores := (.Values.backup).restore }}
{{- $cluster := gt (int $server.nodes) 1 -}}
metadata: {{- include "hapax.podMetadata" (list $name $server dict) | nindent 2 }}
spec:
  {{- include "hapax.pod" (list . $server) | nindent 2 }}
  {{- if $cluster }}
  terminationGracePeriodSeconds: 604800 # for preStop. With the other nodes up, a stop takes seconds
  affinity:
    podAntiAffinity: # with fewer than three machines, a node stays Pending
      requiredDuringSchedulingIgnoredDuringExecution:
        - topologyKey: kubernetes.io/hostname
          labelSelector:
            matchLabels: {app: {{ $name }}}
  {{- end }}
  {{- with include "hapax.initContainers" (list . $server $restores) | trim }}
  initContainers: {{- . | nindent 4 }}
  {{- end }}
  containers:
    - name: hapax
      {{- include "hapax.container" . | nindent 6 }}
      args:
        - --maxmemory
        - {{ quote $server.maxmemory }}
        - --metrics-port
        - "9121"
        - --metrics-bind
        - "*"
        {{- if $cluster }}
        - --cluster-nodes
        - {{ $name }}-0.{{ $name }}:6379,{{ $name }}-1.{{ $name }}:6379,{{ $name }}-2.{{ $name }}:6379
        - --leader-port
        - "6380"
        {{- end }}
        {{- range $server.args }}
        - {{ quote . }}
        {{- end }}
      env:
        - name: HAPAX_REQUIREPASS
          valueFrom:
            secretKeyRef: {name: {{ include "hapax.serverSecret" . | quote }}, key: password}
        {{- if $cluster }}
        - name: HAPAX_CLUSTER_SECRET
          valueFrom:
            secretKeyRef: {name: {{ include "hapax.serverSecret" . | quote }}, key: cluster-secret}
        {{- end }}
        {{- with $server.env }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      ports:
        - {name: redis, containerPort: 6379}
        - {name: metrics, containerPort: 9121}
        {{- if $cluster }}
        - {name: leader, containerPort: 6380}
        {{- end }}
      # It is alive while it loads its data, however long that takes.
      livenessProbe:
        httpGet: {path: /healthz, port: metrics}
        timeoutSeconds: 3
        failureThreshold: 6
        terminationGracePeriodSeconds: 30
      # With /readyz, a full server would count as down. It would get no clients, or no upgrade.
      readinessProbe:
        httpGet: {path: /servez, port: metrics}
        periodSeconds: 2
        timeoutSeconds: 3
      {{- if $cluster }}
      lifecycle:
        preStop: # a rollout ignores the PodDisruptionBudget, so a node waits here while the majority needs it
          httpGet: {path: /prestop, port: metrics}
      {{- end }}
      resources: {{- toYaml $server.resources | nindent 8 }}
      volumeMounts:
        - {name: data, mountPath: /data}
        {{- with $server.volumeMounts }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
  {{- with include "hapax.volumes" (list . $server $restores) | trim }}
  volumes: {{- . | nindent 4 }}
  {{- end }}
{{- end }}
