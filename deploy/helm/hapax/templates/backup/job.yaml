{{- define "hapax.backupJob" }}
{{- if not (include "hapax.restoresFrom" .) }}
{{- $name := print (include "hapax.groupName" .) "-backup" }}
{{- $backup := include "hapax.backup" . | fromJson }}
{{- include "hapax.nextGroup" . -}}
apiVersion: batch/v1
kind: CronJob
metadata:
  name: {{ $name }}
spec:
  schedule: {{ quote $backup.schedule }}
  concurrencyPolicy: Forbid
  successfulJobsHistoryLimit: 1 # this removes the jobs of earlier charts, which have no time limit
  jobTemplate:
    spec:
      backoffLimit: 2
      ttlSecondsAfterFinished: {{ int $backup.keepJobSeconds }} # even a finished pod keeps its claims from being deleted
      template:
        {{- include "hapax.backupPod" . | nindent 8 }}
          {{- with include "hapax.copyRclone" . }}
          initContainers: {{- . | nindent 12 }}
          {{- end }}
          containers: {{- include "hapax.makeBackups" . | nindent 12 }}
          volumes:
            - name: data
              persistentVolumeClaim: {claimName: data-{{ include "hapax.storeSet" . }}-0}
            {{- include "hapax.backupVolumes" . | nindent 12 }}
{{- end }}
{{- end }}
{{- if include "hapax.hasBackupJobs" . }}
{{- include "hapax.eachGroup" (list . "hapax.backupJob") }}
{{- end }}
