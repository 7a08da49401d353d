{{- $name := include "holdfast.objectName" . }}
{{- $account := .Values.serviceAccount | default dict }}
{{- $mayBeRenamed := and (include "holdfast.isUnnamedDependency" .) (not (include "holdfast.ownerOfReleaseName" .)) }}
{{- $variables := dict
      "check" (dict
        "CHECK_MAJORITY" (dig "checkMajority" true (.Values.upgrade | default dict))
        "DERIVED_MEGABYTES" (include "holdfast.derivedMegabytes" .)
        "LOADS_ALL_VALUES" (and (not (empty .Values.cache)) (not (hasKey (include "holdfast.givenOptions" . | fromJson) "resident-memory")))
        "FORMER_NAME" (ternary .Release.Name "" (not (empty $mayBeRenamed))))
      "shrink" (dict "REPLICAS_BEFORE" (include "holdfast.nodes" . | default 0)) }}
{{- range $order, $job := list "check" "shrink" }}
{{- with $ }}
---
# Runs before every change, also a rollback. If it fails, no pod is deleted.
apiVersion: batch/v1
kind: Job
metadata:
  {{- include "holdfast.metadata" (list . (print "-" $job)) | nindent 2 }}
  annotations:
    helm.sh/hook: pre-upgrade,pre-rollback
    helm.sh/hook-weight: "{{ $order }}"
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  backoffLimit: 0
  # Argo CD runs it before the first installation too, so it needs nothing that may come with that.
  template:
    metadata: {{- include "holdfast.jobPodMetadata" . | nindent 6 }}
    spec:
      restartPolicy: Never
      {{- if and $account.name (not $account.create) }}
      serviceAccountName: {{ quote $account.name }}
      {{- end }}
      {{- include "holdfast.pod" . | nindent 6 }}
      containers:
        - name: {{ $job }}
          {{- include "holdfast.image" . | nindent 10 }}
          {{- include "holdfast.container" . | nindent 10 }}
          command:
            - sh
            - -c
            - | {{- print (.Files.Get "files/nodes.sh") (.Files.Get (printf "files/%s.sh" $job)) | replace "$" "$$" | nindent 14 }}
          env:
            - {name: NAME, value: {{ quote $name }}}
            - {name: REPLICAS, value: "{{ .Values.replicas }}"}
            {{- range $variable, $value := get $variables $job }}
            - {name: {{ $variable }}, value: {{ include "holdfast.variable" $value }}}
            {{- end }}
            - name: REDISCLI_AUTH
              valueFrom: {secretKeyRef: { {{- include "holdfast.password" . }}, optional: true}}
          resources: {{- toYaml .Values.jobResources | nindent 12 }}
      {{- with .Values.tls.secretName }}
          volumeMounts:
            - {name: tls, mountPath: /tls, readOnly: true}
      volumes:
        - {name: tls, secret: {secretName: {{ include "holdfast.quoted" . }}, optional: true}}
      {{- end }}
{{- end }}
{{- end }}
