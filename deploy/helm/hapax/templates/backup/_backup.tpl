{{/* The value backup of a group with the defaults of values.yaml, as JSON. */}}
{{- define "hapax.backup" -}}
{{- $mirror := dict "image" "rclone/rclone:1" }}
{{- $defaults := dict "schedule" "0 * * * *" "keep" 48 "storage" (dict "size" "50Gi") "mirror" $mirror }}
{{- $backup := merge (.Values.backup | default dict | deepCopy) $defaults }}
{{- if and $backup.mirror.remote (include "hapax.groupTag" .) }}
  {{- $folder := regexMatch "[:/]$" $backup.mirror.remote | ternary "" "/" }}
  {{- $_ := print $backup.mirror.remote $folder (include "hapax.groupTag" .) | set $backup.mirror "remote" }}
{{- end }}
{{- toJson $backup }}
{{- end }}

{{/* backup.restore, if it is meant for this group. */}}
{{- define "hapax.restoresFrom" -}}
{{- $backup := .Values.backup | default dict }}
{{- if has (int $backup.group) (list 0 (.group | default 1 | int)) }}{{ $backup.restore | default "" }}{{ end }}
{{- end }}

{{- define "hapax.backupVolumes" -}}
- name: backup
  persistentVolumeClaim: {claimName: {{ include "hapax.groupName" . }}-backup}
- name: backup-tools
  emptyDir: {}
{{- with ((.Values.backup).mirror).secret }}
- name: backup-mirror
  secret: {secretName: {{ quote . }}, defaultMode: 288} # 0440
{{- end }}
{{- end }}

{{/* What the containers that use the backups have. The arguments are the root, and further variables. */}}
{{- define "hapax.backupContainer" -}}
{{- $backup := first . | include "hapax.backup" | fromJson -}}
{{- $env := list (dict "name" "TMPDIR" "value" "/tools") (dict "name" "RCLONE_CONFIG" "value" "/mirror/rclone.conf") -}}
env: {{- concat $env (last .) ($backup.env | default list) | toYaml | nindent 2 }}
{{- with $backup.resources }}
resources: {{- toYaml . | nindent 2 }}
{{- end }}
volumeMounts:
  - {name: data, mountPath: /data}
  - {name: backup, mountPath: /backup}
  - {name: backup-tools, mountPath: /tools}
  {{- if $backup.mirror.secret }}
  - {name: backup-mirror, mountPath: /mirror, readOnly: true}
  {{- end }}
{{- end }}

{{/* The init containers for backup.restore. */}}
{{- define "hapax.restore" -}}
{{- $backup := include "hapax.backup" . | fromJson }}
{{- if eq $backup.restore "mirror" -}}
- name: fetch
  image: {{ quote $backup.mirror.image }}
  {{- include "hapax.confinement" . | nindent 2 }}
  command: [rclone, copy, {{ if .Values.server.clusterEnabled }}--exclude, "/g[0-9]*/**", {{ end }}"--", {{ quote $backup.mirror.remote }}, /backup]
  {{- include "hapax.backupContainer" (list . list) | nindent 2 }}
{{ end -}}
- name: restore
  {{- include "hapax.container" . | nindent 2 }}
  args: [restore, /backup, --dir, /data{{ with $backup.generation }}, --generation, "{{ int . }}"{{ end }}]
  {{- include "hapax.backupContainer" (list . list) | nindent 2 }}
{{- end }}

{{/* The pod of a job, without containers and volumes. Only pods on one machine can share a disk. */}}
{{- define "hapax.backupPod" -}}
metadata: {{- include "hapax.podMetadata" (list (print (include "hapax.groupName" .) "-backup") .Values.backup dict) | nindent 2 }}
spec:
  {{- include "hapax.pod" (list . (include "hapax.storePart" . | fromJson)) | nindent 2 }}
  restartPolicy: Never
  affinity:
    podAffinity:
      requiredDuringSchedulingIgnoredDuringExecution:
        - topologyKey: kubernetes.io/hostname
          labelSelector:
            matchLabels: {statefulset.kubernetes.io/pod-name: {{ include "hapax.storeSet" . }}-0}
{{- end }}
