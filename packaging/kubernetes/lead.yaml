# Two pods: one runs the service, the other stands by and takes over.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: reminders
spec:
  replicas: 2
  selector:
    matchLabels:
      app: reminders
  template:
    metadata:
      labels:
        app: reminders
    spec:
      # Longer than the lease duration of 15s. The service gets TERM at once, and has at least 9.5s to exit.
      terminationGracePeriodSeconds: 30
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app: reminders
      containers:
        - name: reminders
          # Holds simba and your program.
          image: registry.example/reminders:1
          command: [simba, lead, reminders, --, /usr/local/bin/send-reminders]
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
