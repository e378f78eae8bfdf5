{{/* Refuses the changes to an installed release that Kubernetes would do badly, or only in part. This file renders nothing. */}}
{{- $namespace := .Release.Namespace }}
{{- $kubectl := print "\n\n  kubectl -n " $namespace }}
{{- $name := include "hapax.name" . }}
{{- $key := include "hapax.storeKey" . }}

{{- /* Another store */}}
{{- $was := "" }}
{{- $evidence := list }}
{{- range $old, $_ := (lookup "v1" "ConfigMap" $namespace (print $name "-store")).data }}
  {{- if ne $old $key }}{{ $was = $old }}{{ $evidence = list (print "configmap/" $name "-store") }}{{ end }}
{{- end }}
{{- range $old, $set := dict "server" $name "own" (print $name "-gateway") }}
  {{- if and $.Release.IsUpgrade (ne $old $key) (lookup "apps/v1" "StatefulSet" $namespace $set) }}
    {{- $was = $old }}{{ $evidence = append $evidence (print "statefulset/" $set) }}
  {{- end }}
{{- end }}
{{- $danger := "The records of this release are in the store %s. The store %s may lack them, so retries would run again. " }}
{{- if $was }}
  {{- fail (print (printf $danger $was $key) "If it has them, set gateway.config.store-id, so that the gateways check that. To go on, first run:" $kubectl " delete " (join " " $evidence) "\n") }}
{{- end }}
{{- /* v0.4 had no ConfigMap that names an external store. */}}
{{- range lookup "apps/v1" "Deployment" $namespace (print $name "-gateway") | dig "spec" "template" "spec" "containers" list }}
  {{- if and .env (eq (first .env).name "HAPAX_STORE") }}
    {{- with ((first .env).valueFrom).secretKeyRef }}
      {{- $was = print "external." .name "." .key }}
      {{- if ne $was $key }}{{ fail (print (printf $danger $was $key) "Upgrade the chart first, and change the store afterwards") }}{{ end }}
    {{- end }}
  {{- end }}
{{- end }}

{{- /* Fewer groups */}}
{{- with and (eq .Values.store "server") (include "hapax.removeGroups" .) }}
  {{- fail (print "This release has more groups than server.groups, or their disks, and they may have keys. Keep the number. To shrink the cluster, run this while all groups run, and upgrade again. It moves their slots away, and only then deletes them:\n\n  " . "\n") }}
{{- end }}

{{- if ne .Values.store "external" }}{{ include "hapax.eachGroup" (list . "hapax.checkGroup") }}{{ end }}

{{- define "hapax.checkGroup" }}
  {{- $namespace := .Release.Namespace }}
  {{- $kubectl := print "\n\n  kubectl -n " $namespace }}
  {{- $name := include "hapax.groupName" . }}
  {{- $set := include "hapax.storeSet" . }}
  {{- $installed := lookup "apps/v1" "StatefulSet" $namespace $set }}
  {{- $cluster := gt (int .Values.server.nodes) 1 }}
  {{- $claims := list }}
  {{- range until 3 }}
    {{- $claim := printf "data-%s-%d" $set . }}
    {{- if lookup "v1" "PersistentVolumeClaim" $namespace $claim }}{{ $claims = append $claims $claim }}{{ end }}
  {{- end }}

  {{- /* Another number of nodes. Of three, node 0 may lack acknowledged writes. Its disk stays after an uninstall too. */}}
  {{- if eq .Values.store "server" }}
    {{- $service := lookup "v1" "Service" $namespace $name }}
    {{- $wasCluster := dig "spec" "clusterIP" "" $service | eq "None" }}
    {{- if and (not $cluster) (or $wasCluster (and (not $installed) (has (printf "data-%s-2" $set) $claims))) }}
      {{- fail "This release has the disks of three nodes, and one of them may lack records. Set server.nodes: 3, or restore a backup in a new release" }}
    {{- end }}
    {{- if and $cluster $service (not $wasCluster) }}
      {{- fail (print "Kubernetes cannot turn one server into three nodes. Stop the server with this command, and upgrade again. Its disk stays, and the new nodes fetch its data:" $kubectl " delete statefulset/" $name " service/" $name "\n") }}
    {{- end }}
  {{- end }}

  {{- /* Other disks */}}
  {{- $storage := (include "hapax.storePart" . | fromJson).storage }}
  {{- range dig "spec" "volumeClaimTemplates" list $installed }}
    {{- $size := .spec.resources.requests.storage }}
    {{- $growth := sub (include "hapax.bytes" $storage.size) (include "hapax.bytes" $size) }}
    {{- if or (lt $growth 0) (ne (.spec.storageClassName | default "") ($storage.className | default "")) }}
      {{- fail (printf "Kubernetes can neither shrink a disk nor change its class. Keep storage.size %s and storage.className %q, or restore a backup in a new release" $size (.spec.storageClassName | default "")) }}
    {{- end }}
    {{- if gt $growth 0 }}
      {{- fail (print "Kubernetes cannot change storage.size in a StatefulSet. Run these commands, which stop no pod, and upgrade again:" (include "hapax.growDisks" $) $kubectl " delete statefulset " $set " --cascade=orphan\n") }}
    {{- end }}
  {{- end }}

  {{- /* A restore over a store that still has its disks */}}
  {{- $restores := false }}
  {{- range dig "spec" "template" "spec" "initContainers" list $installed }}{{ $restores = or $restores (eq .name "restore") }}{{ end }}
  {{- if and (include "hapax.restoresFrom" .) $claims (not $restores) }}
    {{- $which := gt (include "hapax.groups" . | int) 1 | ternary (printf " of group %d (backup.group chooses one)" .group) "" }}
    {{- fail (print "backup.restore needs new disks. These commands DELETE THE STORE" $which ", with all that is newer than the backup:" $kubectl " delete --ignore-not-found statefulset/" $set " cronjob/" $name "-backup" $kubectl " delete pvc " (join " " $claims) "\n") }}
  {{- end }}

  {{- /* A rollout begins with node 2, and stops only at a node that is down. Nodes of v0.4 do not wait in preStop. */}}
  {{- if and $cluster (dig "spec" "updateStrategy" "type" "" $installed | eq "RollingUpdate") }}
    {{- $changes := ne (dig "metadata" "annotations" "checksum/pod" "" $installed) (include "hapax.serverPod" . | sha256sum) }}
    {{- $down := include "hapax.unreadyPods" . | fromJsonArray }}
    {{- if and $changes (eq (len $down) 1) (not (has (print $name "-2") $down)) }}
      {{- /* No value does this, because server-side apply cannot remove the default of rollingUpdate. */}}
      {{- $pause := print $kubectl " patch statefulset " $name ` -p '{"spec":{"updateStrategy":{"type":"OnDelete","rollingUpdate":null}}}'` }}
      {{- fail (print (first $down) " is not ready, so a restart of another node would cost the majority. Upgrade when it is ready. If it needs this upgrade, pause rollouts with this command, and upgrade again:" $pause "\n") }}
    {{- end }}
  {{- end }}
{{- end }}
