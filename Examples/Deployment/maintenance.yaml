# A patch for the StatefulSet in kubernetes.yaml. The pods keep their volumes and variables, but run no node, so that
# commands can change their data directories. See "Stop the nodes" in docs/deployment.md.
spec:
  template:
    spec:
      terminationGracePeriodSeconds: 1
      containers:
        - name: dqlite
          command: [sleep, infinity]
          startupProbe: null
          livenessProbe: null
          readinessProbe: null
