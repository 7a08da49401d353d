{{- if .Values.backup.schedule }}
apiVersion: batch/v1
kind: CronJob
metadata:
  name: {{ .Release.Name }}-backup
spec:
  schedule: {{ quote .Values.backup.schedule }}
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 2
      activeDeadlineSeconds: {{ int .Values.backup.timeoutSeconds }}
      template:
        spec:
          restartPolicy: Never
          {{- include "holdfast.pod" . | nindent 10 }}
          # The pipe needs both programs in one container. rclone's own builds need no libraries.
          initContainers:
            - name: rclone
              image: {{ .Values.backup.rcloneImage }}
              {{- include "holdfast.container" . | nindent 14 }}
              command: [cp, /usr/local/bin/rclone, /etc/ssl/certs/ca-certificates.crt, /tools]
              resources: {{- toYaml .Values.jobResources | nindent 16 }}
              volumeMounts:
                - {name: tools, mountPath: /tools}
          containers:
            - name: backup
              image: {{ include "holdfast.image" . }}
              {{- include "holdfast.container" . | nindent 14 }}
              command:
                - sh
                - -c
                - | {{- .Files.Get "files/backup.sh" | replace "$" "$$" | nindent 18 }}
              env:
                - {name: NAME, value: {{ .Release.Name }}}
                - {name: DESTINATION, value: {{ include "holdfast.value" .Values.backup.destination | quote }}}
                - {name: KEEP_DAYS, value: "{{ int .Values.backup.keepDays }}"}
                - name: REDISCLI_AUTH
                  {{ include "holdfast.password" . }}
              {{- with .Values.backup.secretName }}
              envFrom:
                - secretRef: {name: {{ . }}}
              {{- end }}
              resources: {{- toYaml .Values.jobResources | nindent 16 }}
              volumeMounts:
                - {name: tools, mountPath: /tools}
                {{- if .Values.tls.secretName }}
                - {name: tls, mountPath: /tls, readOnly: true}
                {{- end }}
          volumes:
            - {name: tools, emptyDir: {}}
            {{- if .Values.tls.secretName }}
            - {{ include "holdfast.tlsVolume" . }}
            {{- end }}
{{- end }}
