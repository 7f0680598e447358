# Three nodes and two proxies. First: kubectl create secret generic balsa \
#   --from-literal=password=… --from-literal=cluster-secret=…
apiVersion: v1
kind: Service
metadata:
  name: balsa
  labels: { app: balsa }
spec:
  selector: { app: balsa }
  ports:
    - { name: redis, port: 6379 }
    - { name: http, port: 8080 }
---
# Gives each node a name that stays: balsa-0.balsa-nodes and so on.
apiVersion: v1
kind: Service
metadata:
  name: balsa-nodes
  labels: { app: balsa }
spec:
  clusterIP: None
  # Nodes find each other before they serve.
  publishNotReadyAddresses: true
  selector: { app: balsa }
  ports:
    - { name: peers, port: 16379 }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: balsa
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app: balsa }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: balsa
spec:
  serviceName: balsa-nodes
  # The first three pods bootstrap the cluster, and further ones join it.
  replicas: 3
  # They found the cluster together, so none may wait for another one to be ready.
  podManagementPolicy: Parallel
  selector:
    matchLabels: { app: balsa }
  template:
    metadata:
      labels: { app: balsa }
    spec:
      # Kubernetes would add BALSA_PORT=tcp://… and more, from the services' names.
      enableServiceLinks: false
      terminationGracePeriodSeconds: 30
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        fsGroup: 10001
        seccompProfile: { type: RuntimeDefault }
      topologySpreadConstraints:
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: DoNotSchedule
          labelSelector:
            matchLabels: { app: balsa }
      containers:
        - name: balsa
          image: balsa
          env:
            - name: POD
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - { name: BALSA_ADVERTISE, value: $(POD).balsa-nodes }
            - name: BALSA_JOIN
              value: balsa-0.balsa-nodes:16379,balsa-1.balsa-nodes:16379,balsa-2.balsa-nodes:16379
            - { name: BALSA_BOOTSTRAP_EXPECT, value: "3" }
            - { name: BALSA_ALWAYS_MASTER, value: "true" }
            - name: BALSA_PASSWORD
              valueFrom: { secretKeyRef: { name: balsa, key: password } }
            - name: BALSA_CLUSTER_SECRET
              valueFrom: { secretKeyRef: { name: balsa, key: cluster-secret } }
          ports:
            - { name: redis, containerPort: 6379 }
            - { name: http, containerPort: 8080 }
            - { name: peers, containerPort: 16379 }
          # A node does not answer while it converts the data of an earlier release.
          startupProbe:
            httpGet: { path: /health, port: http }
            periodSeconds: 2
            failureThreshold: 1800
          readinessProbe:
            httpGet: { path: /ready, port: http }
            periodSeconds: 5
            timeoutSeconds: 3
          livenessProbe:
            httpGet: { path: /health, port: http }
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          resources:
            requests: { cpu: 100m, memory: 256Mi }
            limits: { memory: 512Mi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: data, mountPath: /data }
            # For backup-check, restore --key and the import of a log.
            - { name: tmp, mountPath: /tmp }
      volumes:
        - { name: tmp, emptyDir: {} }
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: { storage: 10Gi }
---
# Applications connect here, and notice no failover.
apiVersion: v1
kind: Service
metadata:
  name: balsa-proxy
  labels: { app: balsa-proxy }
spec:
  selector: { app: balsa-proxy }
  ports:
    - { name: redis, port: 6379 }
    - { name: http, port: 8080 }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: balsa-proxy
spec:
  maxUnavailable: 1
  # No proxy is ready while the nodes are down, which must not block the repair of a machine.
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels: { app: balsa-proxy }
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: balsa-proxy
spec:
  replicas: 2
  strategy:
    rollingUpdate: { maxUnavailable: 0, maxSurge: 1 }
  selector:
    matchLabels: { app: balsa-proxy }
  template:
    metadata:
      labels: { app: balsa-proxy }
    spec:
      enableServiceLinks: false
      terminationGracePeriodSeconds: 30
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        seccompProfile: { type: RuntimeDefault }
      # A proxy cannot hide the loss of its own machine, so it avoids the machines of nodes and of
      # other proxies.
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: { app: balsa-proxy }
            - weight: 50
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: { app: balsa }
      containers:
        - name: proxy
          image: balsa
          command: [balsa]
          args:
            - proxy
            - --nodes=dns:balsa-nodes
            - --host=*
            - --http-port=8080
            - --metrics-port=9121
            - --drain=20
          ports:
            - { name: redis, containerPort: 6379 }
            - { name: http, containerPort: 8080 }
            - { name: metrics, containerPort: 9121 }
          # A failover is shorter than three failures, so new connections wait instead of failing.
          readinessProbe:
            httpGet: { path: /ready, port: metrics }
            periodSeconds: 5
            timeoutSeconds: 3
          # Unlike /health, this page does not depend on the nodes.
          livenessProbe:
            httpGet: { path: /metrics, port: metrics }
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          resources:
            requests: { cpu: 50m, memory: 96Mi }
            limits: { memory: 512Mi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
