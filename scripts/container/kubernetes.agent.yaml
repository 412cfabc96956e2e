# An application with the agent as its sidecar, for the Helm release `hamok`: see docs/start/agent.md.
# Set both images, and replace the container `app` with your own. Needs Kubernetes 1.29 or later.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: app
spec:
  selector:
    matchLabels: {app: app}
  template:
    metadata:
      labels: {app: app}
    spec:
      initContainers:
        # With this restart policy, it starts before the application and stops after it.
        - name: agent
          restartPolicy: Always
          image: localhost/hamok
          # With TLS, use rediss:// and the names in the certificate, and mount the files for --cacert, --cert and
          # --key. Add --shared if the application runs as another user.
          command: ["hamok", "agent", "--url",
                    "redis://hamok-0.hamok-headless,hamok-1.hamok-headless,hamok-2.hamok-headless"]
          # The kubelet's own probes cannot reach loopback.
          startupProbe:
            exec: {command: ["bash", "-c", ": </dev/tcp/127.0.0.1/6379"]}
            periodSeconds: 1
            failureThreshold: 30
          resources:
            requests: {cpu: 50m, memory: 16Mi}
          securityContext:
            runAsUser: 999
            runAsNonRoot: true
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
            seccompProfile: {type: RuntimeDefault}
      containers:
        - name: app
          image: localhost/hamok
          command: ["redis-cli", "-h", "127.0.0.1", "-p", "6379", "-r", "-1", "-i", "1", "INCR", "n"]
          env:
            - name: REDISCLI_AUTH
              valueFrom:
                secretKeyRef: {name: hamok, key: password}
