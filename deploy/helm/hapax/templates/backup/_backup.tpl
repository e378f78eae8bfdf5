{{/* The value backup of a group with the defaults of values.yaml, as JSON. */}}
{{- define "hapax.backup" -}}
{{- $mirror := dict "image" "rclone/rclone:1" }}
{{- $defaults := dict "schedule" "0 * * * *" "every" "1h" "keepJobSeconds" 60 "keep" 48 "storage" (dict "size" "50Gi") "mirror" $mirror }}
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

{{/* What the pod of the store does with the backups: restore, follow, or nothing. */}}
{{- define "hapax.backupTask" -}}
{{ if include "hapax.restoresFrom" . }}restore{{ else if and (.Values.backup).enabled .Values.backup.follow }}follow{{ end }}
{{- end }}

{{/* Not empty if jobs make the backups. */}}
{{- define "hapax.hasBackupJobs" -}}
{{ if and (.Values.backup).enabled (not .Values.backup.follow) }}yes{{ end }}
{{- end }}

{{/*
The SELinux level of the pods that share the store's disk, or nothing. A pod without a level gets a random one, and the
container runtime relabels its volumes with it. So a job would lock the running store out of its own files.
OpenShift gives all pods of a namespace one level, and refuses any other.
*/}}
{{- define "hapax.seLinuxLevel" -}}
{{- if include "hapax.hasBackupJobs" . }}
  {{- $sum := print .Release.Namespace "/" .Release.Name | sha256sum | trunc 8 | print "0x" | int64 }}
  {{- $derived := printf "s0:c%d,c%d" (mod $sum 512) (mod (div $sum 512) 512 | add 512) }}
  {{- $level := .Values.backup.seLinuxLevel | default (.Capabilities.APIVersions.Has "security.openshift.io/v1" | ternary "none" $derived) }}
  {{- if ne $level "none" }}{{ $level }}{{ end }}
{{- end }}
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

{{/* The init container for a mirror. The image of Hapax has neither rclone nor CA certificates. */}}
{{- define "hapax.copyRclone" -}}
{{- $mirror := (include "hapax.backup" . | fromJson).mirror }}
{{- if $mirror.remote -}}
- name: rclone
  image: {{ quote $mirror.image }}
  {{- include "hapax.confinement" . | nindent 2 }}
  command: [cp, /usr/local/bin/rclone, /etc/ssl/certs/ca-certificates.crt, /tools]
  {{- include "hapax.backupContainer" (list . list) | nindent 2 }}
{{- end }}
{{- end }}

{{/*
The container that makes the backups, in a job or beside the store. There it is an ordinary container: as a sidecar among
the init containers, a backup that refuses the store could keep the store from starting.
*/}}
{{- define "hapax.makeBackups" -}}
{{- $backup := include "hapax.backup" . | fromJson }}
{{- $env := list -}}
- name: backup
  {{- include "hapax.container" . | nindent 2 }}
  args:
    - backup
    - /data
    - /backup
    {{- if $backup.follow }}
    - --follow
    - --every={{ $backup.every }}
    {{- end }}
    {{- range $value, $flag := dict "keep" "keep" "keepDaily" "keep-daily" "keepWeekly" "keep-weekly" }}
    {{- with get $backup $value }}
    - --{{ $flag }}={{ int . }}
    {{- end }}
    {{- end }}
    {{- with $backup.mirror.remote }}
    {{- $env = list (dict "name" "PATH" "value" "/tools") (dict "name" "SSL_CERT_FILE" "value" "/tools/ca-certificates.crt") }}
    - {{ print "--mirror=" . | quote }}
    {{- end }}
  {{- include "hapax.backupContainer" (list . $env) | nindent 2 }}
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
  args: [restore, /backup, --dir, /data{{ with $backup.generation }}, --generation, "{{ int . }}"{{ end }}{{ with $backup.until }}, --until, {{ quote . }}{{ if $backup.keepOperations }}, --keep-operations{{ end }}{{ end }}{{ if $backup.resume }}, --resume{{ end }}]
  {{- include "hapax.backupContainer" (list . list) | nindent 2 }}
{{- end }}

{{/* The pod of a job, without containers and volumes. Only pods on one machine can share a disk. */}}
{{- define "hapax.backupPod" -}}
metadata: {{- include "hapax.podMetadata" (list (print (include "hapax.groupName" .) "-backup") .Values.backup dict) | nindent 2 }}
spec:
  {{- include "hapax.pod" (list . (include "hapax.storePart" . | fromJson) true) | nindent 2 }}
  restartPolicy: Never
  affinity:
    podAffinity:
      requiredDuringSchedulingIgnoredDuringExecution:
        - topologyKey: kubernetes.io/hostname
          labelSelector:
            matchLabels: {statefulset.kubernetes.io/pod-name: {{ include "hapax.storeSet" . }}-0}
{{- end }}
