{{- if and (.Values.backup).enabled (not .Values.backup.restore) }}
{{- $name := print (include "hapax.name" .) "-backup" }}
{{- $backup := include "hapax.backup" . | fromJson -}}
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
