{{- define "holdfast.image" -}}
{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}
{{- end }}

{{- define "holdfast.secret" -}}
{{ .Values.secret.name | default .Release.Name }}
{{- end }}

{{- /* The installed release's number of nodes, or nothing. By the annotation, since `kubectl scale` removes no node. */}}
{{- define "holdfast.nodes" -}}
{{ dig "metadata" "annotations" "holdfast/nodes" "" (lookup "apps/v1" "StatefulSet" .Release.Namespace .Release.Name) }}
{{- end }}

{{- /* What the pods of nodes and of jobs have in common. */}}
{{- define "holdfast.pod" -}}
enableServiceLinks: false
automountServiceAccountToken: false
securityContext:
  runAsNonRoot: true
  runAsUser: 999
  runAsGroup: 999
  fsGroup: 999
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
{{- with .Values.image.pullSecrets }}
imagePullSecrets:
  {{- range . }}
  - name: {{ . }}
  {{- end }}
{{- end }}
{{- with .Values.nodeSelector }}
nodeSelector: {{- toYaml . | nindent 2 }}
{{- end }}
{{- with .Values.tolerations }}
tolerations: {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}

{{- define "holdfast.container" -}}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
{{- end }}

{{- define "holdfast.password" -}}
valueFrom: {secretKeyRef: {name: {{ include "holdfast.secret" . }}, key: {{ .Values.secret.passwordKey }}}}
{{- end }}

{{- define "holdfast.tlsVolume" -}}
{name: tls, secret: {secretName: {{ .Values.tls.secretName }}}}
{{- end }}

{{- /* An option's value as text. Helm reads 10000000 as 1e+07, and Kubernetes expands $(NAME). */}}
{{- define "holdfast.value" -}}
{{- if kindIs "slice" . }}{{ join " " . | replace "$" "$$" }}
{{- else if kindIs "string" . }}{{ replace "$" "$$" . }}
{{- else }}{{ toJson . }}
{{- end }}
{{- end }}
