# Runs before every change, since a rollback can lower replicas too. If it fails, no pod is deleted.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ .Release.Name }}-shrink
  annotations:
    helm.sh/hook: pre-upgrade,pre-rollback
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  backoffLimit: 0
  template:
    spec:
      restartPolicy: Never
      {{- include "holdfast.pod" . | nindent 6 }}
      containers:
        - name: shrink
          image: {{ include "holdfast.image" . }}
          {{- include "holdfast.container" . | nindent 10 }}
          command:
            - sh
            - -c
            - | {{- .Files.Get "files/shrink.sh" | replace "$" "$$" | nindent 14 }}
          env:
            - {name: NAME, value: {{ .Release.Name }}}
            - {name: REPLICAS, value: "{{ .Values.replicas }}"}
            - {name: REPLICAS_BEFORE, value: "{{ include "holdfast.nodes" . | default 0 }}"}
            - name: REDISCLI_AUTH
              {{ include "holdfast.password" . }}
          resources: {{- toYaml .Values.jobResources | nindent 12 }}
      {{- if .Values.tls.secretName }}
          volumeMounts:
            - {name: tls, mountPath: /tls, readOnly: true}
      volumes:
        - {{ include "holdfast.tlsVolume" . }}
      {{- end }}
