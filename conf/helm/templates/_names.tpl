{{- /* Whether the chart is a dependency, and no value names it. */}}
{{- define "holdfast.isUnnamedDependency" -}}
{{- if and (contains "/charts/" .Template.BasePath) (not .Values.fullnameOverride) (not .Values.nameOverride) }}yes{{ end }}
{{- end }}

{{- /* The chart whose nodes are named after the release: its name, "any" for 0.4.0's, or nothing. `helm template` never knows. */}}
{{- define "holdfast.ownerOfReleaseName" -}}
{{- $notes := dig "metadata" "annotations" dict (lookup "apps/v1" "StatefulSet" .Release.Namespace .Release.Name) }}
{{- if and (hasKey $notes "holdfast/nodes") (eq (get $notes "meta.helm.sh/release-name") .Release.Name) }}
  {{- get $notes "holdfast/chart" | default "any" }}
{{- end }}
{{- end }}

{{- /* The name of the StatefulSet and the Service, with which all other names begin. In 0.4.0 it was always the release's.
       Templates are global, so this one has a name that `helm create holdfast` doesn't give to a parent's. */}}
{{- define "holdfast.objectName" -}}
{{- if .Values.fullnameOverride }}{{ .Values.fullnameOverride }}
{{- else if .Values.nameOverride }}{{ .Release.Name }}-{{ .Values.nameOverride }}
{{- else if not (include "holdfast.isUnnamedDependency" .) }}{{ .Release.Name }}
{{- else if has (include "holdfast.ownerOfReleaseName" .) (list "any" .Chart.Name) }}{{ .Release.Name }}
{{- else }}{{ .Release.Name }}-{{ .Chart.Name | lower | replace "_" "-" }}
{{- end }}
{{- end }}

{{- define "holdfast.secret" -}}
{{ include "holdfast.text" (.Values.secret.name | default (include "holdfast.objectName" .)) }}
{{- end }}

{{- define "holdfast.serviceAccount" -}}
{{- with .Values.serviceAccount }}{{ .name | default (ternary (include "holdfast.objectName" $) "" (not (empty .create))) }}{{ end }}
{{- end }}

{{- /* The installed release's number of nodes, or nothing. By the annotation, since `kubectl scale` removes no node. */}}
{{- define "holdfast.nodes" -}}
{{ dig "metadata" "annotations" "holdfast/nodes" "" (lookup "apps/v1" "StatefulSet" .Release.Namespace (include "holdfast.objectName" .)) }}
{{- end }}
