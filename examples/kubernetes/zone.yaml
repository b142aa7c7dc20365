# The supervisor of a zone of the service `kv`. See docs/operating/kubernetes.md.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: kv-zone
spec:
  serviceName: kv-zone
  selector:
    matchLabels: {app: kv-zone}
  template:
    metadata:
      labels: {app: kv-zone}
    spec:
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      initContainers:
        # Prints the public key, for `smrcloud zone grant`.
        - &container
          name: key
          image: registry.example.org/smrcloud:1
          command: [/program, zone, key]
          env:
            - {name: SMRCLOUD_HOME, value: /data/home}
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: grant, mountPath: /grant}
      containers:
        - <<: *container
          name: supervisor
          command: [/program, zone, supervise, /grant/grant.json]
      volumes:
        - {name: grant, configMap: {name: kv-zone, optional: true}}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 1Gi}
