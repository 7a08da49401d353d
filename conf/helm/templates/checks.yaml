{{- /* Renders nothing: it refuses values that can't work. */}}
{{- $values := .Values }}
{{- if not (regexMatch "^[a-z][-a-z0-9]{0,44}$" .Release.Name) }}
  {{- fail "the release's name is also that of its service and jobs: begin it with a letter, and use at most 45 letters, digits and dashes" }}
{{- end }}

{{- $own := list "dir" "port" "requirepass" "bootstrap" "join" "cluster-port" "cluster-nodes" "cluster-secret" "cluster-announce" "client-announce" }}
{{- $own = concat $own (list "http-port" "http-bind" "http-tls" "etcd-tls" "tls-port" "tls-cluster" "tls-cert-file" "tls-key-file" "tls-ca-cert-file" "tls-auth-clients") }}
{{- if $values.zones.enabled }}{{ $own = append $own "zone" }}{{ end }}
{{- range $name, $_ := $values.config }}
  {{- if not (regexMatch "^[-a-z0-9]+$" $name) }}
    {{- fail (printf "config.%s: write an option's name in lower case, with dashes" $name) }}
  {{- end }}
  {{- if has $name $own }}
    {{- fail (printf "config.%s is set by the chart: leave it out, and see the values secret, tls, zones and metrics" $name) }}
  {{- end }}
{{- end }}

{{- if and $values.tls.authClients (not $values.tls.secretName) }}
  {{- fail "tls.authClients needs tls.secretName" }}
{{- end }}
{{- if and (or $values.metrics.serviceMonitor $values.metrics.alerts) (not $values.metrics.enabled) }}
  {{- fail "metrics.serviceMonitor and metrics.alerts need metrics.enabled" }}
{{- end }}
{{- if ne (empty $values.backup.schedule) (empty $values.backup.destination) }}
  {{- fail "backups need both backup.schedule and backup.destination" }}
{{- end }}
{{- if and $values.zones.enabled (not $values.zones.podLabel) (semverCompare "<1.35.0-0" .Capabilities.KubeVersion.Version) }}
  {{- fail "before 1.35, Kubernetes doesn't tell a pod its zone: have an admission plugin or webhook put it into a label, and name that in zones.podLabel" }}
{{- end }}

{{- with include "holdfast.nodes" . }}
  {{- range untilStep (int .) (int $values.replicas) 1 }}
    {{- $pod := printf "%s-%d" $.Release.Name . }}
    {{- if and (lookup "v1" "PersistentVolumeClaim" $.Release.Namespace (print "data-" $pod)) (not (lookup "v1" "Pod" $.Release.Namespace $pod)) }}
      {{- fail (printf "the claim data-%s has no pod. If CLUSTER NODES lists its node, keep the claim and start the pod with kubectl scale. If not, the node was removed and can't join again: kubectl -n %s delete pvc data-%s" $pod $.Release.Namespace $pod) }}
    {{- end }}
  {{- end }}
{{- end }}
