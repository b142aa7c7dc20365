---
# The operator of SMRCloud for one namespace. Create the namespace first.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: smrcloud-operator
  namespace: %namespace%
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: smrcloud-operator
  namespace: %namespace%
rules:
  - {apiGroups: [smrcloud.com], resources: [replicatedservices, replicatedservices/status], verbs: [get, list, patch]}
  - {apiGroups: [apps], resources: [statefulsets, deployments], verbs: [get, list, create, patch, delete]}
  - {apiGroups: [policy], resources: [poddisruptionbudgets], verbs: [get, list, create, patch, delete]}
  - {apiGroups: [''], resources: [services], verbs: [get, list, create, patch, delete]}
  - {apiGroups: [''], resources: [persistentvolumeclaims], verbs: [list, create, delete]}
  - {apiGroups: [''], resources: [configmaps], verbs: [get, list, create, patch]}
  # The one-time tokens of agents, and the keys of gateways.
  - {apiGroups: [''], resources: [secrets], verbs: [create, delete]}
  # The Secrets that `backups` name. `resourceNames` may limit this rule to those.
  - {apiGroups: [''], resources: [secrets], verbs: [get]}
  - {apiGroups: [''], resources: [pods], verbs: [get, list, delete]}
  - {apiGroups: [''], resources: [pods/resize], verbs: [get, patch]}
  # Why a pod does not start, and the events of resources.
  - {apiGroups: [''], resources: [pods/log], verbs: [get]}
  - {apiGroups: [''], resources: [events], verbs: [list, get, create, patch]}
  # The short-lived pods that hand over a program, and try it.
  - {apiGroups: [batch], resources: [jobs], verbs: [list, create, delete]}
  - {apiGroups: [''], resources: [pods/exec], verbs: [get, create]}
  - {apiGroups: [''], resources: [limitranges], verbs: [list]}
  # Whether this namespace is being deleted.
  - {apiGroups: [''], resources: [namespaces], verbs: [get]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: smrcloud-operator
  namespace: %namespace%
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: smrcloud-operator}
subjects:
  - {kind: ServiceAccount, name: smrcloud-operator, namespace: %namespace%}
---
# The zones of the cluster, and whether the node of a volume is deleted.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: %cluster_role%
rules:
  - {apiGroups: [''], resources: [nodes], verbs: [list]}
  - {apiGroups: [''], resources: [persistentvolumes], verbs: [get]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: %cluster_role%
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: %cluster_role%}
subjects:
  - {kind: ServiceAccount, name: smrcloud-operator, namespace: %namespace%}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: smrcloud-operator
  namespace: %namespace%
data:
  kubeconfig: |
    apiVersion: v1
    kind: Config
    contexts:
      - {name: this-cluster, context: {cluster: this-cluster, user: operator}}
    clusters:
      - name: this-cluster
        cluster:
          server: https://kubernetes.default.svc
          certificate-authority: /var/run/secrets/kubernetes.io/serviceaccount/ca.crt
    users:
      - name: operator
        user: {tokenFile: /var/run/secrets/kubernetes.io/serviceaccount/token}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: smrcloud-operator
  namespace: %namespace%
spec:
  replicas: 1
  serviceName: smrcloud-operator
  selector:
    matchLabels: {app.kubernetes.io/name: smrcloud-operator}
  template:
    metadata:
      labels: {app.kubernetes.io/name: smrcloud-operator}
    spec:
      serviceAccountName: smrcloud-operator
      enableServiceLinks: false
      # One local disk should not have both a replica and the key that replaces it.
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {app.kubernetes.io/managed-by: smrcloud}
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        # Otherwise each mount would open the keys to the group.
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: operator
          image: %image%
          command: [/program, operate, --context, this-cluster, --namespace, %namespace%, --metrics, '0.0.0.0:9464']
          ports:
            - {name: metrics, containerPort: 9464}
          livenessProbe:
            httpGet: {path: /healthz, port: metrics}
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /readyz, port: metrics}
            timeoutSeconds: 5
          env:
            - {name: SMRCLOUD_HOME, value: /data/home}
            - {name: KUBECONFIG, value: /config/kubeconfig}
            - {name: KUBECACHEDIR, value: /tmp/kubectl}
            # Each supervisor takes a free port, to which a Service leads.
            - {name: SMRCLOUD_METRICS, value: '0.0.0.0:0'}
          resources:
            requests: {cpu: 100m, memory: 128Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: data, mountPath: /tmp, subPath: tmp}
            - {name: config, mountPath: /config}
      volumes:
        - {name: config, configMap: {name: smrcloud-operator}}
  # This volume has the administrator's key of each service. It stays when the operator is deleted.
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        storageClassName: %storage_class%
        resources:
          requests: {storage: 10Gi}
