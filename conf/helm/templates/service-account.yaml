{{- if (.Values.serviceAccount | default dict).create }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ include "holdfast.serviceAccount" . | quote }}
  labels: {{ include "holdfast.texts" (list .Values.commonLabels) }}
  annotations: {{ include "holdfast.texts" (list .Values.serviceAccount.annotations) }}
automountServiceAccountToken: false
{{- end }}
