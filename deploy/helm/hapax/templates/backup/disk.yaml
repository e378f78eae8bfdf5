{{- define "hapax.backupDisk" }}
{{- $name := print (include "hapax.groupName" .) "-backup" }}
{{- include "hapax.nextGroup" . -}}
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: {{ $name }}
  labels: {app: {{ $name }}}
  annotations: {helm.sh/resource-policy: keep, argocd.argoproj.io/sync-options: "Prune=false,Delete=false"}
spec: {{- include "hapax.claim" (include "hapax.backup" . | fromJson).storage | nindent 2 }}
{{- if include "hapax.hasBackupJobs" . }}
---
{{- $pod := include "hapax.backupPod" . }}
{{- $container := include "hapax.container" . }}
# Most storage classes make a disk only when a pod uses it. Without this job, helm --wait would wait for the first backup.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}-{{ print $pod $container (.Values.backup.resources | default dict | toJson) | sha256sum | trunc 8 }} # a job cannot change
spec:
  template:
    {{- $pod | nindent 4 }}
      containers:
        - name: mount
          {{- $container | nindent 10 }}
          args: [--version]
          {{- with .Values.backup.resources }}
          resources: {{- toYaml . | nindent 12 }}
          {{- end }}
          volumeMounts: [{name: backup, mountPath: /backup}]
      volumes: [{name: backup, persistentVolumeClaim: {claimName: {{ $name }}}}]
{{- end }}
{{- end }}
{{- if (.Values.backup).enabled }}
{{- include "hapax.eachGroup" (list . "hapax.backupDisk") }}
{{- end }}
