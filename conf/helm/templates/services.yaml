{{- $name := include "holdfast.objectName" . }}
{{- $service := .Values.service | default dict -}}
# For clients: pods that are ready. A mesh goes by appProtocol, and would otherwise guess from a port's name.
apiVersion: v1
kind: Service
metadata:
  {{- include "holdfast.metadata" (list . "") | nindent 2 }}
  {{- with $service.annotations }}
  annotations: {{ include "holdfast.texts" (list .) }}
  {{- end }}
spec:
  {{- with $service.type }}
  type: {{ . }}
  {{- end }}
  {{- with $service.loadBalancerSourceRanges }}
  loadBalancerSourceRanges: {{ toJson . }}
  {{- end }}
  selector: {app: {{ quote $name }}}
  ports:
    - {name: redis, port: 6379, appProtocol: tcp}
    {{- with get (include "holdfast.options" . | fromJson) "etcd-port" | int }}
    - {name: etcd, port: {{ . }}, appProtocol: tcp}
    {{- end }}
---
# Gives each pod a name. It has to be known before the pod is ready, because nodes become ready together.
apiVersion: v1
kind: Service
metadata:
  {{- include "holdfast.metadata" (list . "-nodes" (dict "holdfast/nodes-of" $name)) | nindent 2 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app: {{ quote $name }}}
  ports:
    - {name: redis, port: 6379, appProtocol: tcp}
    - {name: cluster, port: 16379, appProtocol: tcp}
    {{- if .Values.metrics.enabled }}
    - {name: http, port: 7380, appProtocol: {{ if .Values.tls.secretName }}https{{ else }}http{{ end }}}
    {{- end }}
