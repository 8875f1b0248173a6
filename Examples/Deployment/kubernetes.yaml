# Three nodes. docs/deployment.md explains the entries.
apiVersion: v1
kind: Service
metadata:
  name: dqlite-nodes
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: { app: dqlite }
  ports:
    - { name: dqlite, port: 9001 }
---
apiVersion: v1
kind: Service
metadata:
  name: dqlite
spec:
  selector: { app: dqlite }
  ports:
    - { name: dqlite, port: 9001 }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: dqlite
spec:
  serviceName: dqlite-nodes
  replicas: 3
  podManagementPolicy: Parallel
  selector:
    matchLabels: { app: dqlite }
  template:
    metadata:
      labels: { app: dqlite }
      annotations: { prometheus.io/scrape: "true", prometheus.io/port: "8080" }
    spec:
      enableServiceLinks: false
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: { app: dqlite }
      containers:
        - name: dqlite
          image: registry.example.com/dqlite:1.0
          ports:
            - { name: dqlite, containerPort: 9001 }
            - { name: http, containerPort: 8080 }
          env:
            - { name: POD_IP, valueFrom: { fieldRef: { fieldPath: status.podIP } } }
            - { name: DQLITE_ADDRESS, value: "[::]:9001" }
            - { name: DQLITE_ADVERTISE, value: "[$(POD_IP)]:9001" }
            - { name: DQLITE_HTTP, value: "[::]:8080" }
            - { name: DQLITE_MEMBERS, value: "dqlite-nodes:9001" }
            - { name: DQLITE_MEMBER_COUNT, value: "3" }
            - { name: DQLITE_DATA, value: "/var/lib/dqlite/data" }
            - { name: DQLITE_BACKUP_DIR, value: "/var/backups/dqlite" }
            - { name: DQLITE_BACKUP_TO, value: "s3://my-bucket/dqlite" }
            - { name: DQLITE_S3_REGION, value: "eu-central-1" }
            - { name: DQLITE_S3_KEYS_FILE, value: "/etc/dqlite-s3/keys" }
            - { name: DQLITE_TLS_CERTIFICATE, value: "/etc/dqlite/tls.crt" }
            - { name: DQLITE_TLS_KEY, value: "/etc/dqlite/tls.key" }
            - { name: DQLITE_TLS_CA, value: "/etc/dqlite/ca.crt" }
          startupProbe:
            httpGet: { path: /livez, port: http }
            periodSeconds: 2
            failureThreshold: 300
          livenessProbe:
            httpGet: { path: /livez, port: http }
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: { path: /readyz, port: http }
            periodSeconds: 2
            timeoutSeconds: 2
          resources:
            requests: { cpu: 500m, memory: 1Gi }
            limits: { memory: 1Gi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: data, mountPath: /var/lib/dqlite }
            - { name: backups, mountPath: /var/backups/dqlite }
            - { name: tls, mountPath: /etc/dqlite, readOnly: true }
            - { name: s3, mountPath: /etc/dqlite-s3, readOnly: true }
            - { name: tmp, mountPath: /tmp }
      volumes:
        - { name: tmp, emptyDir: {} }
        - { name: s3, secret: { secretName: dqlite-s3, defaultMode: 0440 } }
        - { name: tls, secret: { secretName: dqlite, defaultMode: 0440 } }
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: { storage: 10Gi }
    - metadata:
        name: backups
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: { storage: 20Gi }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: dqlite
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app: dqlite }
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: dqlite
spec:
  podSelector:
    matchLabels: { app: dqlite }
  ingress:
    - ports: [{ port: 8080 }]
    - ports: [{ port: 9001 }]
      from:
        - podSelector:
            matchLabels: { app: dqlite }
        - podSelector:
            matchLabels: { dqlite-client: "true" }
