# All jobs of a file. Each run happens in one pod. After changing the file: kubectl rollout restart deployment/cron
apiVersion: v1
kind: ConfigMap
metadata:
  name: cron
data:
  jobs.toml: |
    # Running jobs survive a store outage of 90 s. After a crash, another pod takes over within 2 minutes.
    lease = "2m"
    renew = "5s"

    [jobs.backup]
    cron = "0 3 * * *"
    tz = "Europe/Berlin"
    command = ["/usr/local/bin/backup"]
    retries = 2
    latest_only = true
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: cron
spec:
  replicas: 2
  selector:
    matchLabels:
      app: cron
  template:
    metadata:
      labels:
        app: cron
    spec:
      # Longer than --grace, a lease duration and a hook timeout together.
      terminationGracePeriodSeconds: 270
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app: cron
      containers:
        - name: cron
          # Holds simba and your programs.
          image: registry.example/backup:1
          command: [simba, cron, /etc/simba-jobs/jobs.toml, --grace=60s]
          envFrom:
            - secretRef:
                name: simba-store
          # A pod that stands by is ready too. As a liveness probe it would restart pods while the store is down.
          readinessProbe:
            exec:
              command: [simba, health]
            timeoutSeconds: 6
          securityContext:
            runAsNonRoot: true
            runAsUser: 10001
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
            seccompProfile: { type: RuntimeDefault }
          # `simba health`, `step-down` and `drain` find the process there.
          volumeMounts:
            - name: tmp
              mountPath: /tmp
            - name: jobs
              mountPath: /etc/simba-jobs
              readOnly: true
      volumes:
        - name: jobs
          configMap:
            name: cron
        - name: tmp
          emptyDir: {}
