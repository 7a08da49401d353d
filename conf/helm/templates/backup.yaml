{{- if .Values.backup.schedule }}
apiVersion: batch/v1
kind: CronJob
metadata:
  {{- include "holdfast.metadata" (list . "-backup") | nindent 2 }}
spec:
  schedule: {{ quote .Values.backup.schedule }}
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 2
      activeDeadlineSeconds: {{ int .Values.backup.timeoutSeconds }}
      template:
        metadata: {{- include "holdfast.jobPodMetadata" . | nindent 10 }}
        spec:
          restartPolicy: Never
          {{- with include "holdfast.serviceAccount" . }}
          serviceAccountName: {{ quote . }}
          {{- end }}
          {{- include "holdfast.pod" . | nindent 10 }}
          # The pipe needs both programs in one container. rclone's own builds need no libraries.
          initContainers:
            - name: rclone
              image: {{ quote .Values.backup.rcloneImage }}
              {{- include "holdfast.container" . | nindent 14 }}
              command: [cp, /usr/local/bin/rclone, /etc/ssl/certs/ca-certificates.crt, /tools]
              resources: {{- toYaml .Values.jobResources | nindent 16 }}
              volumeMounts:
                - {name: tools, mountPath: /tools}
          containers:
            - name: backup
              {{- include "holdfast.image" . | nindent 14 }}
              {{- include "holdfast.container" . | nindent 14 }}
              command:
                - sh
                - -c
                - | {{- .Files.Get "files/backup.sh" | replace "$" "$$" | nindent 18 }}
              env:
                - {name: NAME, value: {{ include "holdfast.objectName" . | quote }}}
                - {name: DESTINATION, value: {{ include "holdfast.variable" .Values.backup.destination }}}
                - {name: KEEP_DAYS, value: "{{ int .Values.backup.keepDays }}"}
                - name: REDISCLI_AUTH
                  valueFrom: {secretKeyRef: { {{- include "holdfast.password" . }}}}
              {{- with .Values.backup.secretName }}
              envFrom:
                - secretRef: {name: {{ include "holdfast.quoted" . }}}
              {{- end }}
              resources: {{- toYaml .Values.jobResources | nindent 16 }}
              volumeMounts:
                - {name: tools, mountPath: /tools}
                {{- if .Values.tls.secretName }}
                - {name: tls, mountPath: /tls, readOnly: true}
                {{- end }}
          volumes:
            - {name: tools, emptyDir: {}}
            {{- with .Values.tls.secretName }}
            - {name: tls, secret: {secretName: {{ include "holdfast.quoted" . }}}}
            {{- end }}
{{- end }}
