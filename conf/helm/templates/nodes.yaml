{{- $name := .Release.Name }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  annotations: {holdfast/nodes: "{{ .Values.replicas }}"}
spec:
  serviceName: {{ $name }}-nodes
  replicas: {{ .Values.replicas }}
  podManagementPolicy: Parallel  # no node is ready before a majority is there
  selector:
    matchLabels: {app: {{ $name }}}
  template:
    metadata:
      labels: {app: {{ $name }}}
      {{- with .Values.podAnnotations }}
      annotations: {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      terminationGracePeriodSeconds: 60
      {{- include "holdfast.pod" . | nindent 6 }}
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {app: {{ $name }}}
      {{- if .Values.zones.enabled }}
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: DoNotSchedule
          labelSelector:
            matchLabels: {app: {{ $name }}}
      {{- end }}
      containers:
        - name: holdfast
          image: {{ include "holdfast.image" . }}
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
            - name: HOLDFAST_CLUSTER_SECRET
              valueFrom: {secretKeyRef: {name: {{ include "holdfast.secret" . }}, key: {{ .Values.secret.clusterSecretKey }}}}
            - name: HOLDFAST_REQUIREPASS
              {{ include "holdfast.password" . }}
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
            - {name: HOLDFAST_HTTP_BIND, value: {{ include "holdfast.value" (.Values.config.bind | default "0.0.0.0") | quote }}}
            {{- end }}
            {{- range $option, $value := .Values.config }}
            - {name: HOLDFAST_{{ $option | upper | replace "-" "_" }}, value: {{ include "holdfast.value" $value | quote }}}
            {{- end }}
            {{- with .Values.env }}
            {{- toYaml . | nindent 12 }}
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
      volumes:
        - {{ include "holdfast.tlsVolume" . }}
      {{- end }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ . }}
        {{- end }}
        resources:
          requests: {storage: {{ .Values.storage.size }}}
