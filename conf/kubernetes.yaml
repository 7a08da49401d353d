# The default of the chart in conf/helm, written by `make manifest`. See docs/kubernetes.md.
---
# Source: holdfast/templates/disruption-budget.yaml
# Limits how many nodes are down while machines are emptied.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: "holdfast"
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app: "holdfast"}

---
# Source: holdfast/templates/services.yaml
# For clients: pods that are ready. A mesh goes by appProtocol, and would otherwise guess from a port's name.
apiVersion: v1
kind: Service
metadata:
  name: "holdfast"
spec:
  type: ClusterIP
  selector: {app: "holdfast"}
  ports:
    - {name: redis, port: 6379, appProtocol: tcp}
---
# Source: holdfast/templates/services.yaml
# Gives each pod a name. It has to be known before the pod is ready, because nodes become ready together.
apiVersion: v1
kind: Service
metadata:
  name: "holdfast-nodes"
  labels: {"holdfast/nodes-of":"holdfast"}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app: "holdfast"}
  ports:
    - {name: redis, port: 6379, appProtocol: tcp}
    - {name: cluster, port: 16379, appProtocol: tcp}

---
# Source: holdfast/templates/nodes.yaml
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: "holdfast"
  annotations: {holdfast/nodes: "3", holdfast/chart: "holdfast"}
spec:
  serviceName: holdfast-nodes
  replicas: 3
  podManagementPolicy: Parallel  # no node is ready before a majority is there
  selector:
    matchLabels: {app: "holdfast"}
  template:
    metadata:
      labels: {"app":"holdfast"}
    spec:
      terminationGracePeriodSeconds: 60
      enableServiceLinks: false
      automountServiceAccountToken: false
      securityContext:
        fsGroup: 999
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 999
        runAsNonRoot: true
        runAsUser: 999
        seccompProfile:
          type: RuntimeDefault
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {app: "holdfast"}
      containers:
        - name: holdfast
          image: "holdfast:0.6.0"
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          ports:
            - {name: redis, containerPort: 6379}
            - {name: cluster, containerPort: 16379}
          env:
            - name: POD
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            - name: HOLDFAST_CLUSTER_SECRET
              valueFrom: {secretKeyRef: {name: "holdfast", key: "cluster-secret"}}
            - name: HOLDFAST_CLUSTER_SECRET_PREVIOUS
              valueFrom: {secretKeyRef: {name: "holdfast", key: "cluster-secret-previous", optional: true}}
            - name: HOLDFAST_REQUIREPASS
              valueFrom: {secretKeyRef: {name: "holdfast", key: "password"}}
            - {name: HOLDFAST_CLUSTER_PORT, value: "16379"}
            - name: HOLDFAST_CLUSTER_NODES
              value: holdfast-0.holdfast-nodes:16379 holdfast-1.holdfast-nodes:16379 holdfast-2.holdfast-nodes:16379
            - {name: HOLDFAST_CLUSTER_ANNOUNCE, value: "$(POD).holdfast-nodes:16379"}
            - {name: HOLDFAST_CLIENT_ANNOUNCE, value: "$(POD).holdfast-nodes.$(NAMESPACE).svc:6379"}
            - {name: HOLDFAST_MAXMEMORY, value: "1440mb"}
            - {name: HOLDFAST_RESIDENT_MEMORY, value: "1gb"}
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
          resources:
            limits:
              memory: 2Gi
            requests:
              cpu: "1"
              memory: 1Gi
          volumeMounts:
            - {name: data, mountPath: /data}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: "10Gi"}
