{{- $name := include "holdfast.objectName" . }}
{{- if .Values.metrics.serviceMonitor }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  {{- include "holdfast.metadata" (list . "" .Values.metrics.labels) | nindent 2 }}
spec:
  selector:
    matchLabels: {holdfast/nodes-of: {{ quote $name }}}
  endpoints:
    - port: http
      relabelings:
        # The alerts look for "holdfast" in the job, and take one job for one cluster.
        - {action: replace, targetLabel: job, replacement: holdfast/{{ .Release.Namespace }}/{{ $name }}}
        - {action: replace, targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name]}
      metricRelabelings:
        # Tells the alerts which CronJob makes the backups.
        - action: replace
          sourceLabels: [__name__]
          regex: holdfast_backup_last_timestamp_seconds
          targetLabel: backups
          replacement: {{ if .Values.backup.schedule }}{{ $name }}-backup{{ else }}none{{ end }}
      {{- with .Values.tls.secretName }}
      scheme: https
      tlsConfig:
        serverName: {{ quote $name }}
        ca: {secret: {name: {{ include "holdfast.quoted" . }}, key: ca.crt}}
        {{- if $.Values.tls.authClients }}
        cert: {secret: {name: {{ include "holdfast.quoted" . }}, key: tls.crt}}
        keySecret: {name: {{ include "holdfast.quoted" . }}, key: tls.key}
        {{- end }}
      {{- end }}
{{- end }}
{{- if .Values.metrics.alerts }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  {{- include "holdfast.metadata" (list . "" .Values.metrics.labels) | nindent 2 }}
spec: {{- .Files.Get "files/alerts.yaml" | fromYaml | toYaml | nindent 2 }}
{{- end }}
