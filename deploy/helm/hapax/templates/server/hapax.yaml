{{- if eq .Values.store "server" }}
{{- $name := include "hapax.name" . }}
{{- $server := .Values.server }}
{{- $cluster := gt (int $server.nodes) 1 -}}
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  labels: {app: {{ $name }}}
spec:
  selector: {app: {{ $name }}}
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
spec:
  serviceName: {{ $name }}
  {{- if $cluster }}
  replicas: 3
  podManagementPolicy: Parallel # at the first start they wait for each other
  {{- else }}
  replicas: 1 # a second one would not share the data
  {{- end }}
  selector:
    matchLabels: {app: {{ $name }}}
  template:
    metadata:
      labels: {app: {{ $name }}}
      {{- with $server.podAnnotations }}
      annotations: {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      {{- include "hapax.pod" (list . $server) | nindent 6 }}
      {{- if $cluster }}
      affinity:
        podAntiAffinity: # with fewer than three machines, a node stays Pending
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {app: {{ $name }}}
      {{- end }}
      containers:
        - name: hapax
          {{- include "hapax.container" . | nindent 10 }}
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
          ports:
            - {name: redis, containerPort: 6379}
            - {name: metrics, containerPort: 9121}
            {{- if $cluster }}
            - {name: leader, containerPort: 6380}
            {{- end }}
          # It is alive while it loads its data, however long that takes.
          livenessProbe:
            httpGet: {path: /healthz, port: metrics}
            failureThreshold: 6
          {{- if $cluster }}
          readinessProbe: # /readyz would take all three out of {{ $name }}-leader when memory is full
            httpGet: {path: /servez, port: metrics}
            periodSeconds: 2
          {{- else }}
          readinessProbe:
            httpGet: {path: /readyz, port: metrics}
            periodSeconds: 5
          {{- end }}
          resources: {{- toYaml $server.resources | nindent 12 }}
          volumeMounts:
            - {name: data, mountPath: /data}
  {{- include "hapax.disk" $server.storage | nindent 2 }}
{{- end }}
