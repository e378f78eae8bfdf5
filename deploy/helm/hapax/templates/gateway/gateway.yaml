{{- if .Values.gateway.enabled }}
{{- $name := print (include "hapax.name" .) "-gateway" }}
{{- $gateway := .Values.gateway }}
{{- $own := eq .Values.store "own" }}
{{- $backupTask := $own | ternary (include "hapax.backupTask" .) "" }}
{{- $memory := $own | ternary "3Gi" "768Mi" -}}
apiVersion: apps/v1
kind: {{ $own | ternary "StatefulSet" "Deployment" }}
metadata:
  name: {{ $name }}
spec:
  {{- if not $gateway.autoscaled }}
  replicas: {{ include "hapax.gatewayReplicas" . }}
  {{- end }}
  {{- if $own }}
  serviceName: {{ $name }}-admin
  podManagementPolicy: Parallel # otherwise a pod that is not ready could not be replaced by a corrected one
  {{- include "hapax.disk" $gateway.storage | nindent 2 }}
  {{- else }}
  strategy: # a gateway stops only when its successor is ready
    rollingUpdate: {maxUnavailable: 0, maxSurge: 1}
  {{- end }}
  selector:
    matchLabels: {app: {{ $name }}}
  template:
    metadata: {{- include "hapax.podMetadata" (list $name $gateway (include "hapax.gatewayConfig" . | sha256sum | dict "checksum/config")) | nindent 6 }}
    spec:
      {{- include "hapax.pod" (list . $gateway $own) | nindent 6 }}
      terminationGracePeriodSeconds: {{ include "hapax.gatewayGraceSeconds" . }}
      topologySpreadConstraints:
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {app: {{ $name }}}
      {{- with include "hapax.initContainers" (list . $gateway $backupTask) | trim }}
      initContainers: {{- . | nindent 8 }}
      {{- end }}
      containers:
        - name: gateway
          {{- include "hapax.container" . | nindent 10 }}
          command: [/usr/local/bin/hapax, gateway]
          args: [--config, /etc/hapax/gateway.yaml{{ if $own }}, --dir, /data{{ end }}]
          env:
            - name: CHART_STORE # without this key the pod cannot start, because the records are in another store
              valueFrom:
                configMapKeyRef: {name: {{ include "hapax.name" . }}-store, key: {{ include "hapax.storeKey" . | quote }}}
            {{- if eq .Values.store "server" }}
            - name: HAPAX_STORE
              value: {{ include "hapax.serverURL" . }}
            - name: HAPAX_STORE_PASSWORD
              valueFrom:
                secretKeyRef: {name: {{ include "hapax.serverSecret" . | quote }}, key: password}
            {{- else if not $own }}
            - name: HAPAX_STORE
              valueFrom:
                secretKeyRef: {name: {{ quote .Values.externalStore.secret }}, key: {{ quote .Values.externalStore.key }}}
            {{- end }}
            {{- with $gateway.env }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          ports:
            - {name: gateway, containerPort: 8080}
            - {name: admin, containerPort: 9090}
          {{- if $own }}
          startupProbe: # the store may load its data for an hour
            httpGet: {path: /healthz, port: admin}
            periodSeconds: 1
            failureThreshold: 3600
          {{- end }}
          livenessProbe:
            httpGet: {path: /healthz, port: admin}
            timeoutSeconds: 3
            failureThreshold: 6
          readinessProbe: # while the store is full or down, a gateway still serves what it can, and its 503 says why
            httpGet: {path: "/readyz?exclude=store", port: admin}
            periodSeconds: 2
            timeoutSeconds: 3
            failureThreshold: 5
          resources:
            {{- with $gateway.resources }}
            {{- toYaml . | nindent 12 }}
            {{- else }}
            requests: {cpu: 250m, memory: {{ $memory }}}
            limits: {memory: {{ $memory }}}
            {{- end }}
          volumeMounts: # without subPath, because Kubernetes would not update such a file
            - {name: config, mountPath: /etc/hapax, readOnly: true}
            - {name: data, mountPath: /data}
            {{- range $i, $secret := $gateway.secrets }}
            - {name: secret-{{ $i }}, mountPath: /secrets/{{ $secret }}, readOnly: true}
            {{- end }}
            {{- with $gateway.volumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
        {{- if eq $backupTask "follow" }}
        {{- include "hapax.makeBackups" . | nindent 8 }}
        {{- end }}
      volumes:
        - name: config
          configMap: {name: {{ $name }}}
        {{- if not $own }}
        - name: data # the image's TMPDIR, where long responses wait for memory
          emptyDir: {}
        {{- end }}
        {{- range $i, $secret := $gateway.secrets }}
        - name: secret-{{ $i }}
          secret: {secretName: {{ quote $secret }}, defaultMode: 288} # 0440
        {{- end }}
        {{- with include "hapax.volumes" (list . $gateway $backupTask) | trim }}
        {{- . | nindent 8 }}
        {{- end }}
{{- end }}
