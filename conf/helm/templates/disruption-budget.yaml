{{- if .Values.disruptionBudget.enabled }}
# Limits how many nodes are down while machines are emptied.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  {{- include "holdfast.metadata" (list . "") | nindent 2 }}
spec:
  maxUnavailable: {{ .Values.disruptionBudget.maxUnavailable }}
  selector:
    matchLabels: {app: {{ include "holdfast.objectName" . | quote }}}
{{- end }}
