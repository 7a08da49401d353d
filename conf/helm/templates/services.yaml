# For clients: pods that are ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}
spec:
  selector: {app: {{ .Release.Name }}}
  ports:
    - {name: redis, port: 6379}
    {{- with get .Values.config "etcd-port" }}
    - {name: etcd, port: {{ . }}}
    {{- end }}
---
# Gives each pod a name. It has to be known before the pod is ready, because nodes become ready together.
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}-nodes
  labels: {holdfast/nodes-of: {{ .Release.Name }}}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app: {{ .Release.Name }}}
  ports:
    - {name: redis, port: 6379}
    - {name: cluster, port: 16379}
    {{- if .Values.metrics.enabled }}
    - {name: http, port: 7380}
    {{- end }}
