# A job each night, like a CronJob. One pod runs it, and the other takes over if that one dies.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: nightly
spec:
  replicas: 2
  selector:
    matchLabels:
      app: nightly
  template:
    metadata:
      labels:
        app: nightly
    spec:
      # Longer than --grace, a lease duration and a hook timeout together.
      terminationGracePeriodSeconds: 210
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app: nightly
      containers:
        - name: nightly
          # Holds simba and your program.
          image: registry.example/backup:1
          command:
            - simba
            - every
            - nightly
            - --cron=0 3 * * *
            - --tz=Europe/Berlin
            # Runs again what was cut off. Leave it out for work that must not run twice.
            - --at-least-once
            # When its pod is terminated, a run has this long to finish.
            - --grace=60s
            - --lease=60s
            - --renew=5s
            - --
            - /usr/local/bin/backup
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
      volumes:
        - name: tmp
          emptyDir: {}
