# The fields of the released StatefulSet that Kubernetes refuses to change. With other values in the manifest, existing
# clusters could not apply it.
serviceName: dqlite-nodes
podManagementPolicy: Parallel
selector:
  matchLabels: { app: dqlite }
volumeClaimTemplates:
  - metadata: { name: data }
    spec: { accessModes: [ReadWriteOnce], resources: { requests: { storage: 10Gi } } }
  - metadata: { name: backups }
    spec: { accessModes: [ReadWriteOnce], resources: { requests: { storage: 20Gi } } }
