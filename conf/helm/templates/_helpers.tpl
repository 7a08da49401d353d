{{- /* `helm upgrade --reuse-values` brings no defaults for the values that 0.4.0 lacked, so each of them may be missing. */}}

{{- /* A value as text, and a list as words. Helm reads 10000000 as 1e+07. */}}
{{- define "holdfast.text" -}}
{{- if kindIs "slice" . }}{{ range $i, $one := . }}{{ if $i }} {{ end }}{{ include "holdfast.text" $one }}{{ end }}
{{- else if kindIs "string" . }}{{ . }}
{{- else }}{{ toJson . }}
{{- end }}
{{- end }}

{{- define "holdfast.quoted" -}}
{{ include "holdfast.text" . | quote }}
{{- end }}

{{- /* The same for a variable, in which Kubernetes would expand $(NAME). */}}
{{- define "holdfast.variable" -}}
{{ include "holdfast.text" . | replace "$" "$$" | quote }}
{{- end }}

{{- /* A list of maps as one map of texts, without nulls. Later ones win. */}}
{{- define "holdfast.texts" -}}
{{- $texts := dict }}
{{- range . }}
  {{- range $name, $value := . }}
    {{- if not (kindIs "invalid" $value) }}{{ $_ := set $texts $name (include "holdfast.text" $value) }}{{ end }}
  {{- end }}
{{- end }}
{{- toJson $texts }}
{{- end }}

{{- define "holdfast.image" -}}
{{- $image := .Values.image }}
{{- $version := print ":" (include "holdfast.text" ($image.tag | default .Chart.AppVersion)) }}
{{- with $image.digest }}{{ $version = print "@" . }}{{ end -}}
image: {{ print $image.repository $version | quote }}
{{- with $image.pullPolicy }}
imagePullPolicy: {{ . }}
{{- end }}
{{- end }}

{{- /* An object's name and labels. Takes the context, what follows the chart's name, and maps of more labels. */}}
{{- define "holdfast.metadata" -}}
{{- $labels := include "holdfast.texts" (prepend (slice . 2) (first .).Values.commonLabels) -}}
name: {{ print (include "holdfast.objectName" (first .)) (index . 1) | quote }}
{{- if ne $labels "{}" }}
labels: {{ $labels }}
{{- end }}
{{- end }}

{{- define "holdfast.jobPodMetadata" -}}
labels: {{ include "holdfast.texts" (list .Values.commonLabels .Values.jobPodLabels) }}
annotations: {{ include "holdfast.texts" (list .Values.jobPodAnnotations) }}
{{- end }}

{{- /* What the pods of nodes and of jobs have in common. */}}
{{- define "holdfast.pod" -}}
{{- $security := dict "runAsNonRoot" true "fsGroupChangePolicy" "OnRootMismatch" "seccompProfile" (dict "type" "RuntimeDefault") }}
{{- $given := .Values.podSecurityContext | default dict }}
{{- $ids := dict "runAsUser" 999 "runAsGroup" 999 "fsGroup" 999 }}
{{- if not (hasKey $given "enabled") }}{{ $security = merge $security $ids }}{{ end }}
{{- range $name, $value := omit $given "enabled" }}
  {{- $_ := set $security $name $value }}
  {{- if or (kindIs "invalid" $value) (and (hasKey $ids $name) (eq (toString $given.enabled) "false")) }}{{ $_ := unset $security $name }}{{ end }}
{{- end -}}
enableServiceLinks: false
automountServiceAccountToken: false
securityContext: {{- toYaml $security | nindent 2 }}
{{- with .Values.image.pullSecrets }}
imagePullSecrets:
  {{- range . }}
  - name: {{ if kindIs "map" . }}{{ include "holdfast.quoted" .name }}{{ else }}{{ include "holdfast.quoted" . }}{{ end }}
  {{- end }}
{{- end }}
{{- with .Values.nodeSelector }}
nodeSelector: {{ include "holdfast.texts" (list .) }}
{{- end }}
{{- with .Values.tolerations }}
tolerations: {{- toYaml . | nindent 2 }}
{{- end }}
{{- with .Values.priorityClassName }}
priorityClassName: {{ quote . }}
{{- end }}
{{- end }}

{{- define "holdfast.container" -}}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
{{- end }}

{{- /* The fields of a secretKeyRef. */}}
{{- define "holdfast.password" -}}
name: {{ include "holdfast.secret" . | quote }}, key: {{ include "holdfast.quoted" .Values.secret.passwordKey }}
{{- end }}
