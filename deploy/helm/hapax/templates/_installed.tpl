{{/* The pods with the records that are missing, stopping or not ready, as JSON. */}}
{{- define "hapax.unreadyPods" -}}
{{- $unready := list }}
{{- range until (int .Values.server.nodes) }}
  {{- $name := printf "%s-%d" (include "hapax.storeSet" $) . }}
  {{- $pod := lookup "v1" "Pod" $.Release.Namespace $name }}
  {{- $ready := false }}
  {{- range dig "status" "conditions" list $pod }}{{ $ready = or $ready (and (eq .type "Ready") (eq .status "True")) }}{{ end }}
  {{- if or (not $ready) (dig "metadata" "deletionTimestamp" "" $pod) }}{{ $unready = append $unready $name }}{{ end }}
{{- end }}
{{- toJson $unready }}
{{- end }}

{{/* A command for each disk that is smaller than storage.size. */}}
{{- define "hapax.growDisks" -}}
{{- $size := (include "hapax.storePart" . | fromJson).storage.size }}
{{- range until (int .Values.server.nodes) }}
  {{- with lookup "v1" "PersistentVolumeClaim" $.Release.Namespace (printf "data-%s-%d" (include "hapax.storeSet" $) .) }}
    {{- if lt (include "hapax.bytes" .spec.resources.requests.storage | int64) (include "hapax.bytes" $size | int64) }}

  kubectl -n {{ $.Release.Namespace }} patch pvc {{ .metadata.name }} -p '{"spec":{"resources":{"requests":{"storage":"{{ $size }}"{{ "}}}}" }}'
    {{- end }}
  {{- end }}
{{- end }}
{{- end }}
