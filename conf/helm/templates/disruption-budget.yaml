{{- if .Values.disruptionBudget.enabled }}
# Limits how many nodes are down while machines are emptied.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ .Release.Name }}
spec:
  maxUnavailable: {{ .Values.disruptionBudget.maxUnavailable }}
  selector:
    matchLabels: {app: {{ .Release.Name }}}
{{- end }}
