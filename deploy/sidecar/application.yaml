# An application with balsa proxy as a sidecar, which starts before it and stops after it.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: application
spec:
  selector:
    matchLabels: { app: application }
  template:
    metadata:
      labels: { app: application }
    spec:
      initContainers:
        - name: balsa-proxy
          image: balsa
          imagePullPolicy: IfNotPresent
          restartPolicy: Always
          # The headless Service of the nodes. The drain serves other sidecars that are still at work.
          command: [balsa, proxy, --nodes, "dns:balsa-nodes", --drain, "20"]
          startupProbe:
            exec: { command: [bash, -c, "</dev/tcp/127.0.0.1/6379"] }
            periodSeconds: 1
            failureThreshold: 30
          resources:
            requests: { cpu: 50m, memory: 96Mi }
          securityContext:
            runAsUser: 10001
            runAsNonRoot: true
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
            capabilities: { drop: [ALL] }
      containers:
        - name: application
          image: application
          env:
            - { name: REDIS_URL, value: "redis://127.0.0.1:6379" }
