{{- /* Renders nothing: it refuses values that can't work. */}}
{{- $values := .Values }}
{{- $name := include "holdfast.objectName" . }}
{{- if not (regexMatch "^[a-z][-a-z0-9]{0,44}$" $name) }}
  {{- fail (printf "%s would be the name of a service and of jobs: begin it with a letter, and use at most 45 letters, digits and dashes. Choose another name for the release, or set fullnameOverride" $name) }}
{{- end }}
{{- if include "holdfast.isUnnamedDependency" . }}
  {{- $owner := include "holdfast.ownerOfReleaseName" . }}
  {{- /* All dependencies share .Release. */}}
  {{- if and (eq $owner "any") .Release.holdfastHeir }}
    {{- fail (printf "the nodes named %s could be those of %s or of %s: set fullnameOverride in both, to %s in the one that they belong to" .Release.Name .Release.holdfastHeir .Chart.Name .Release.Name) }}
  {{- end }}
  {{- $_ := set .Release "holdfastHeir" .Chart.Name }}
  {{- $hasFormerClaim := lookup "v1" "PersistentVolumeClaim" .Release.Namespace (printf "data-%s-0" .Release.Name) }}
  {{- if and .Release.IsInstall $hasFormerClaim (not (lookup "v1" "PersistentVolumeClaim" .Release.Namespace (printf "data-%s-0" $name))) }}
    {{- fail (printf "there is a claim data-%s-0. Set fullnameOverride: to %s if it has this chart's data, else to %s" .Release.Name .Release.Name $name) }}
  {{- end }}
{{- end }}
{{- range $labels := list "commonLabels" "podLabels" "jobPodLabels" }}
  {{- if hasKey (get $values $labels | default dict) "app" }}
    {{- fail (printf "%s.app: the services find the nodes by that label. Take another one, such as app.kubernetes.io/part-of" $labels) }}
  {{- end }}
{{- end }}

{{- $own := list "dir" "port" "requirepass" "bootstrap" "join" "cluster-port" "cluster-nodes" "cluster-secret" "cluster-announce" "client-announce" }}
{{- $own = concat $own (list "http-port" "http-bind" "http-tls" "etcd-tls" "tls-port" "tls-cluster" "tls-cert-file" "tls-key-file" "tls-ca-cert-file" "tls-auth-clients") }}
{{- if $values.zones.enabled }}{{ $own = append $own "zone" }}{{ end }}
{{- range $option, $_ := $values.config }}
  {{- if not (regexMatch "^[-a-z0-9]+$" $option) }}
    {{- fail (printf "config.%s: write an option's name in lower case, with dashes" $option) }}
  {{- end }}
  {{- if has $option $own }}
    {{- fail (printf "config.%s is set by the chart: leave it out, and see the values secret, tls, zones and metrics" $option) }}
  {{- end }}
{{- end }}

{{- $given := include "holdfast.givenOptions" . | fromJson }}
{{- if and $values.cache (not (include "holdfast.derivedMegabytes" .)) (or (not (hasKey $given "maxmemory")) (eq (toString $given.maxmemory) "0")) }}
  {{- fail "a cache evicts only at maxmemory: set config.maxmemory, or resources.limits.memory and no resident-memory" }}
{{- end }}
{{- if and (eq (toString $values.cache) "pure") (int (get $given "etcd-port")) }}
  {{- fail "config.etcd-port needs database 0 on disk: take the cache memory or durable" }}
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
    {{- $pod := printf "%s-%d" $name . }}
    {{- if and (lookup "v1" "PersistentVolumeClaim" $.Release.Namespace (print "data-" $pod)) (not (lookup "v1" "Pod" $.Release.Namespace $pod)) }}
      {{- fail (printf "the claim data-%s has no pod. If CLUSTER NODES lists its node, keep the claim and start the pod with kubectl scale. If not, the node was removed and can't join again: kubectl -n %s delete pvc data-%s" $pod $.Release.Namespace $pod) }}
    {{- end }}
  {{- end }}
{{- end }}
