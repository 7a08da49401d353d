{{- $name := include "holdfast.objectName" . }}
{{- $options := include "holdfast.options" . | fromJson }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  {{- include "holdfast.metadata" (list . "") | nindent 2 }}
  annotations: {holdfast/nodes: "{{ .Values.replicas }}", holdfast/chart: {{ quote .Chart.Name }}}
spec:
  serviceName: {{ $name }}-nodes
  replicas: {{ .Values.replicas }}
  podManagementPolicy: Parallel  # no node is ready before a majority is there
  selector:
    matchLabels: {app: {{ quote $name }}}
  template:
    metadata:
      labels: {{ include "holdfast.texts" (list .Values.commonLabels .Values.podLabels (dict "app" $name)) }}
      {{- with .Values.podAnnotations }}
      annotations: {{ include "holdfast.texts" (list .) }}
      {{- end }}
    spec:
      terminationGracePeriodSeconds: 60
      {{- include "holdfast.pod" . | nindent 6 }}
      {{- with include "holdfast.serviceAccount" . }}
      serviceAccountName: {{ quote . }}
      {{- end }}
      affinity:
      {{- with .Values.affinity }}
        {{- toYaml . | nindent 8 }}
      {{- else }}
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {app: {{ quote $name }}}
      {{- end }}
      {{- if .Values.zones.enabled }}
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: DoNotSchedule
          labelSelector:
            matchLabels: {app: {{ quote $name }}}
      {{- end }}
      containers:
        - name: holdfast
          {{- include "holdfast.image" . | nindent 10 }}
          {{- include "holdfast.container" . | nindent 10 }}
          ports:
            - {name: redis, containerPort: 6379}
            - {name: cluster, containerPort: 16379}
            {{- if .Values.metrics.enabled }}
            - {name: http, containerPort: 7380}
            {{- end }}
          env:
            - name: POD
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            {{- $secret := include "holdfast.secret" . | quote }}
            {{- $key := include "holdfast.text" .Values.secret.clusterSecretKey }}
            - name: HOLDFAST_CLUSTER_SECRET
              valueFrom: {secretKeyRef: {name: {{ $secret }}, key: "{{ $key }}"}}
            {{- if not (hasKey (include "holdfast.givenOptions" . | fromJson) "cluster-secret-previous") }}
            - name: HOLDFAST_CLUSTER_SECRET_PREVIOUS
              valueFrom: {secretKeyRef: {name: {{ $secret }}, key: "{{ $key }}-previous", optional: true}}
            {{- end }}
            - name: HOLDFAST_REQUIREPASS
              valueFrom: {secretKeyRef: { {{- include "holdfast.password" . }}}}
            - {name: HOLDFAST_CLUSTER_PORT, value: "16379"}
            - name: HOLDFAST_CLUSTER_NODES
              value:{{ range until (int .Values.replicas) }} {{ $name }}-{{ . }}.{{ $name }}-nodes:16379{{ end }}
            - {name: HOLDFAST_CLUSTER_ANNOUNCE, value: "$(POD).{{ $name }}-nodes:16379"}
            - {name: HOLDFAST_CLIENT_ANNOUNCE, value: "$(POD).{{ $name }}-nodes.$(NAMESPACE).svc:6379"}
            {{- if .Values.zones.enabled }}
            - name: HOLDFAST_ZONE
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['{{ .Values.zones.podLabel | default "topology.kubernetes.io/zone" }}']"}}
            {{- end }}
            {{- if .Values.tls.secretName }}
            - {name: HOLDFAST_PORT, value: "0"}
            - {name: HOLDFAST_TLS_PORT, value: "6379"}
            - {name: HOLDFAST_TLS_CLUSTER, value: "yes"}
            - {name: HOLDFAST_HTTP_TLS, value: "yes"}
            - {name: HOLDFAST_ETCD_TLS, value: "yes"}
            - {name: HOLDFAST_TLS_AUTH_CLIENTS, value: "{{ ternary "yes" "optional" .Values.tls.authClients }}"}
            - {name: HOLDFAST_TLS_CERT_FILE, value: /tls/tls.crt}
            - {name: HOLDFAST_TLS_KEY_FILE, value: /tls/tls.key}
            - {name: HOLDFAST_TLS_CA_CERT_FILE, value: /tls/ca.crt}
            {{- end }}
            {{- if .Values.metrics.enabled }}
            - {name: HOLDFAST_HTTP_PORT, value: "7380"}
            - {name: HOLDFAST_HTTP_BIND, value: {{ include "holdfast.variable" (get $options "bind" | default "0.0.0.0") }}}
            {{- end }}
            {{- range $option, $value := $options }}
            - {name: HOLDFAST_{{ $option | upper | replace "-" "_" }}, value: {{ include "holdfast.variable" $value }}}
            {{- end }}
            {{- range .Values.env }}
            {{- $value := ternary (dict) (dict "value" (include "holdfast.text" .value)) (kindIs "invalid" .value) }}
            - {{ merge $value (omit . "value") | toJson }}
            {{- end }}
          readinessProbe:
            exec: {command: [holdfast, --ping, --ready, --pid, "1"]}
            periodSeconds: 5
            timeoutSeconds: 5
          livenessProbe:
            exec: {command: [holdfast, --ping, --pid, "1"]}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          # Reading a long log takes as long as it takes.
          startupProbe:
            exec: {command: [holdfast, --ping, --pid, "1"]}
            periodSeconds: 5
            timeoutSeconds: 5
            failureThreshold: 720
          # It goes on serving until no client is sent to it any more.
          lifecycle:
            preStop:
              exec: {command: [sleep, "10"]}
          resources: {{- toYaml .Values.resources | nindent 12 }}
          volumeMounts:
            - {name: data, mountPath: /data}
            {{- if .Values.tls.secretName }}
            - {name: tls, mountPath: /tls, readOnly: true}
            {{- end }}
            {{- with .Values.extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
      {{- if or .Values.tls.secretName .Values.extraVolumes }}
      volumes:
        {{- with .Values.tls.secretName }}
        - {name: tls, secret: {secretName: {{ include "holdfast.quoted" . }}}}
        {{- end }}
        {{- with .Values.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      {{- end }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ if eq (toString .) "-" }}""{{ else }}{{ include "holdfast.quoted" . }}{{ end }}
        {{- end }}
        resources:
          requests: {storage: {{ include "holdfast.quoted" .Values.storage.size }}}
