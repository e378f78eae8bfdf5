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
  jobTemplate:
    spec:
      backoffLimit: 2
      template:
        {{- include "hapax.backupPod" . | nindent 8 }}
          {{- $env := list }}
          {{- if $backup.mirror.remote }}
          {{- $env = list (dict "name" "PATH" "value" "/tools") (dict "name" "SSL_CERT_FILE" "value" "/tools/ca-certificates.crt") }}
          initContainers:
            - name: rclone # the image of Hapax has neither rclone nor CA certificates
              image: {{ quote $backup.mirror.image }}
              {{- include "hapax.confinement" . | nindent 14 }}
              command: [cp, /usr/local/bin/rclone, /etc/ssl/certs/ca-certificates.crt, /tools]
              {{- include "hapax.backupContainer" (list . list) | nindent 14 }}
          {{- end }}
          containers:
            - name: backup
              {{- include "hapax.container" . | nindent 14 }}
              args:
                - backup
                - /data
                - /backup
                {{- range $value, $flag := dict "keep" "keep" "keepDaily" "keep-daily" "keepWeekly" "keep-weekly" }}
                {{- with get $backup $value }}
                - --{{ $flag }}={{ int . }}
                {{- end }}
                {{- end }}
                {{- with $backup.mirror.remote }}
                - {{ print "--mirror=" . | quote }}
                {{- end }}
              {{- include "hapax.backupContainer" (list . $env) | nindent 14 }}
          volumes:
            - name: data
              persistentVolumeClaim: {claimName: data-{{ include "hapax.storeSet" . }}-0}
            {{- include "hapax.backupVolumes" . | nindent 12 }}
{{- end }}
{{- end }}
{{- if (.Values.backup).enabled }}
{{- include "hapax.eachGroup" (list . "hapax.backupJob") }}
{{- end }}
