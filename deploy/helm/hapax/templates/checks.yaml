{{/* The mistakes that values.schema.json cannot explain. This file renders nothing. */}}
{{- $gateway := .Values.gateway }}
{{- $store := .Values.store }}

{{- /* A StatefulSet's name has at most 52 characters, and the gateway's ends with -gateway. */}}
{{- if not (regexMatch "^[a-z][a-z0-9-]{0,43}$" (include "hapax.name" .)) }}
  {{- fail "The name of the release becomes a host name. Begin it with a letter, use no dot, and at most 38 characters" }}
{{- end }}
{{- if and (eq $store "external") (not .Values.externalStore.secret) }}
  {{- fail "store: external needs externalStore.secret, the name of a Secret with the URL of the store" }}
{{- end }}
{{- if and (ne $store "external") .Values.externalStore.secret }}
  {{- fail (printf "externalStore has no effect with store: %s. Set store: external" $store) }}
{{- end }}
{{- if and (ne $store "server") (gt (int .Values.server.nodes) 1) }}
  {{- fail (printf "server.nodes has no effect with store: %s. Set store: server" $store) }}
{{- end }}
{{- $backup := .Values.backup | default dict }}
{{- $groups := include "hapax.groups" . | int }}
{{- if and (or (gt $groups 1) .Values.server.clusterEnabled) (ne (int .Values.server.nodes) 3) }}
  {{- fail "server.groups and server.clusterEnabled need store: server and server.nodes: 3. A standalone server cannot be one of several groups" }}
{{- end }}
{{- if and $backup.resume (not $backup.restore) }}
  {{- fail "backup.resume is only for one restore: a later one would let lost operations run again. Set backup.resume: false" }}
{{- end }}
{{- if gt $groups 1 }}
  {{- if not .Values.server.clusterEnabled }}
    {{- fail "Clients of Sentinel and of the leader's Service can use only one group. Set server.clusterEnabled: true, and give your programs cluster clients" }}
  {{- end }}
  {{- if gt (include "hapax.name" . | len) 40 }}
    {{- fail "The names of the groups would be too long. With server.groups, the name of a release may have 34 characters" }}
  {{- end }}
  {{- if and $backup.restore $backup.generation (not $backup.group) }}
    {{- fail "Each group counts its own generations. With backup.generation, set backup.group" }}
  {{- end }}
{{- end }}
{{- if gt (int $backup.group) $groups }}
  {{- fail "backup.group is above server.groups" }}
{{- end }}
{{- if .Values.server.clusterEnabled }}
  {{- $directives := .Values.server.args | default list }}
  {{- range .Values.server.env }}{{ $directives = append $directives (.name | replace "HAPAX_" "--" | replace "_" "-") }}{{ end }}
  {{- range $directives }}
    {{- with lower . | regexFind "^--((tls-)?leader-port|cluster-(enabled|nodes|join))\\b" }}
      {{- fail (printf "With server.clusterEnabled, the chart sets up the cluster, and there is no leader-port. Remove %s from server.args and server.env" (trimPrefix "--" .)) }}
    {{- end }}
  {{- end }}
{{- end }}
{{- range list .Values.server $gateway $backup }}
  {{- if hasKey (.podLabels | default dict) "app" }}
    {{- fail "The chart sets the label app, by which its Services find the pods. Remove it from podLabels" }}
  {{- end }}
{{- end }}
{{- if and (.Values.serviceAccount).annotations (not .Values.serviceAccount.create) }}
  {{- fail "serviceAccount.annotations needs serviceAccount.create: true" }}
{{- end }}

{{- if $backup.enabled }}
  {{- if eq $store "external" }}
    {{- fail "The chart cannot back up an external store. Set backup.enabled: false" }}
  {{- end }}
  {{- if and (or ($backup.mirror).secret (eq ($backup.restore | default "") "mirror")) (not ($backup.mirror).remote) }}
    {{- fail "These values need backup.mirror.remote, such as offsite:hapax-backups" }}
  {{- end }}
  {{- if and $backup.follow (gt (int .Values.server.nodes) 1) }}
    {{- fail "backup.follow is for one node or store: own. Three nodes already survive the loss of a disk. Set backup.follow: false" }}
  {{- end }}
  {{- $times := include "hapax.backup" . | fromJson }}
  {{- if and $backup.follow (ne $times.schedule "0 * * * *") }}
    {{- fail "backup.schedule has no effect with backup.follow. Remove it, and set backup.every, such as 6h" }}
  {{- end }}
  {{- if and (not $backup.follow) (ne $times.every "1h") }}
    {{- fail "backup.every needs backup.follow: true. For jobs, set backup.schedule" }}
  {{- end }}
{{- else if or $backup.follow $backup.restore ($backup.mirror).remote }}
  {{- fail "These values are for backups. Set backup.enabled: true" }}
{{- end }}

{{- if $gateway.enabled }}
  {{- if not $gateway.config.routes }}
    {{- fail "gateway.config.routes is empty. The gateway needs at least one route" }}
  {{- end }}
  {{- if and (eq $store "own") (or $gateway.autoscaled (gt (include "hapax.gatewayReplicas" . | int) 1)) }}
    {{- fail "store: own allows only one gateway. With gateway.replicas above 1, each would have its own records, and a retry could run again. Use store: server or store: external" }}
  {{- end }}
  {{- $_ := include "hapax.misreadSettings" . }}
  {{- range list "listen" "admin" }}
    {{- if hasKey $gateway.config . }}
      {{- fail (printf "The chart sets gateway.config.%s. To change the port for clients, set gateway.service.port" .) }}
    {{- end }}
  {{- end }}
  {{- range $gateway.env }}
    {{- if eq .name "HAPAX_STORE" }}
      {{- fail "The chart sets HAPAX_STORE. Remove it from gateway.env, and use store: external" }}
    {{- end }}
  {{- end }}
  {{- range $gateway.config.routes }}
    {{- if and (or .scope .webhook) (not .service) (not $gateway.config.service) (ne $store "own") }}
      {{- fail "A route with scope or webhook needs service, or two services in the store would look like one. Set gateway.config.service to a name that only this service has, the same for blue and green" }}
    {{- end }}
  {{- end }}
  {{- range append $gateway.config.routes $gateway.config }}
    {{- range pick . "secret-file" "upstream-ca" "upstream-cert" "upstream-key" "tls-cert" "tls-key" "error-page" | toJson | splitList "\"" }}
      {{- if and (hasPrefix "/secrets/" .) (not (has (index (splitList "/" .) 2) $gateway.secrets)) }}
        {{- fail (printf "gateway.config names the file %s. Add the name of its Secret to gateway.secrets" .) }}
      {{- end }}
    {{- end }}
  {{- end }}
{{- else if or (ne $store "server") $gateway.config.routes }}
  {{- fail "These values are for a gateway. Set gateway.enabled: true" }}
{{- end }}
