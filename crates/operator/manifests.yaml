# The operator of SMRCloud for one namespace. Create the namespace first.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: replicatedservices.smrcloud.com
spec:
  group: smrcloud.com
  scope: Namespaced
  names:
    kind: ReplicatedService
    plural: replicatedservices
    singular: replicatedservice
    shortNames: [smr]
  versions:
    - name: v1alpha1
      served: true
      storage: true
      subresources:
        status: {}
      additionalPrinterColumns:
        - {name: Ready, type: string, jsonPath: '.status.conditions[?(@.type=="Ready")].status'}
        - {name: State, type: string, jsonPath: '.status.conditions[?(@.type=="Ready")].reason'}
        - {name: Up, type: string, jsonPath: .status.up}
        - {name: Tolerates, type: integer, jsonPath: .status.tolerates}
        - {name: Protocol, type: string, jsonPath: .status.protocol}
        - {name: Age, type: date, jsonPath: .metadata.creationTimestamp}
        - {name: Message, type: string, priority: 1, jsonPath: '.status.conditions[?(@.type=="Ready")].message'}
      schema:
        openAPIV3Schema:
          description: A replicated service. Its keys are those of a description.
          type: object
          required: [spec]
          x-kubernetes-validations:
            - rule: self.metadata.name.matches('^[a-z][a-z0-9-]{0,39}$')
              message: a name has 1 to 40 characters, only a-z, 0-9 and `-`, and begins with a letter
          properties:
            spec:
              type: object
              required: [application]
              properties:
                image:
                  description: Has smrcloud at /program, and the command in its working directory. Another image is a release.
                  type: string
                  default: %image%
                application:
                  type: object
                  x-kubernetes-validations:
                    - rule: has(self.builtin) != has(self.command)
                      message: name either `builtin` or `command`
                  properties:
                    builtin: {type: string, description: 'An application that comes along, such as kv.'}
                    command: {type: array, items: {type: string}, description: Its files are named by relative paths.}
                    files: {type: array, items: {type: string}, description: Further files and folders of the command.}
                    env: {type: object, additionalProperties: {type: string}}
                    transport: {type: string, enum: [unix, tcp]}
                    confirm: {type: boolean}
                    fuzz: {type: string, enum: [warn, required, 'off']}
                wish:
                  description: What the service must survive and deliver.
                  type: object
                  properties:
                    survives: {type: array, items: {type: string}, description: 'Such as machine, zone and intruder.'}
                    availability: {type: string}
                    answers_within: {type: string}
                    clients_in: {type: array, items: {type: string}}
                    load: {x-kubernetes-int-or-string: true}
                    command_takes: {type: string}
                    data: {x-kubernetes-int-or-string: true}
                    back_within: {type: string}
                    faults: {type: integer, minimum: 0, maximum: 5}
                    against: {type: string, enum: [crash, byzantine]}
                    durability: {type: string, enum: [disk, memory]}
                    checkpoints: {type: string, enum: [rolling, quiescent]}
                    trusted_hardware: {type: string, enum: [software]}
                protocol:
                  type: object
                  properties:
                    name: {type: string}
                scheduler:
                  type: object
                  properties:
                    preset: {type: string}
                    primaries: {type: integer}
                    steps: {type: integer}
                    order: {type: string}
                access:
                  type: object
                  properties:
                    clients:
                      description: A list of public keys, `all`, or a key and its rights for each name.
                      x-kubernetes-preserve-unknown-fields: true
                settings:
                  type: object
                  additionalProperties: {x-kubernetes-preserve-unknown-fields: true}
                zones:
                  description: Values of topology.kubernetes.io/zone. Without them, all zones with a worker node.
                  type: array
                  maxItems: 16
                  items: {type: string}
                cores:
                  description: For each replica, such as 2, 500m or the range 1-4.
                  x-kubernetes-preserve-unknown-fields: true
                memory: {x-kubernetes-int-or-string: true, description: 'For each replica, such as 2Gi.'}
                storage: {x-kubernetes-int-or-string: true, description: 'For each new claim. Without it, 10Gi.'}
                storage_class: {type: string, description: For each new claim.}
                pod:
                  description: A strategic merge patch for the metadata, scheduling and imagePullSecrets of the pods.
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                may_survive_less: {type: boolean, description: Allows a change after which the service survives less.}
                on_delete:
                  description: Whether the data and keys stay when the resource is deleted.
                  type: string
                  enum: [keep, erase]
                  default: keep
            status:
              type: object
              properties:
                observedGeneration: {type: integer}
                serviceKey: {type: string}
                verdict: {type: string}
                summary: {type: string}
                protocol: {type: string}
                up: {type: string}
                tolerates: {type: integer}
                advice: {type: array, items: {type: string}}
                warnings: {type: array, items: {type: string}}
                replicas:
                  type: array
                  items:
                    type: object
                    properties:
                      id: {type: integer}
                      address: {type: string}
                      state: {type: string}
                      trouble: {type: string}
                conditions:
                  type: array
                  x-kubernetes-list-type: map
                  x-kubernetes-list-map-keys: [type]
                  items:
                    type: object
                    required: [type, status]
                    properties:
                      type: {type: string}
                      status: {type: string}
                      reason: {type: string}
                      message: {type: string}
                      observedGeneration: {type: integer}
                      lastTransitionTime: {type: string, format: date-time}
---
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
  - {apiGroups: [apps], resources: [statefulsets], verbs: [get, list, create, patch, delete]}
  - {apiGroups: [policy], resources: [poddisruptionbudgets], verbs: [get, create, patch, delete]}
  - {apiGroups: [''], resources: [services], verbs: [get, create, patch, delete]}
  - {apiGroups: [''], resources: [persistentvolumeclaims], verbs: [list, create, delete]}
  - {apiGroups: [''], resources: [configmaps], verbs: [get, create, patch]}
  # The one-time tokens of agents. The operator reads no Secret.
  - {apiGroups: [''], resources: [secrets], verbs: [create, delete]}
  - {apiGroups: [''], resources: [pods], verbs: [get, list, delete]}
  - {apiGroups: [''], resources: [pods/resize], verbs: [get, patch]}
  # Why a pod does not start.
  - {apiGroups: [''], resources: [pods/log], verbs: [get]}
  - {apiGroups: [''], resources: [events], verbs: [list]}
  # The short-lived pods that hand over a program, and try it.
  - {apiGroups: [batch], resources: [jobs], verbs: [create, delete]}
  - {apiGroups: [''], resources: [pods/exec], verbs: [get, create]}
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
          command: [/program, operate, --context, this-cluster, --namespace, %namespace%]
          env:
            - {name: SMRCLOUD_HOME, value: /data/home}
            - {name: KUBECONFIG, value: /config/kubeconfig}
            - {name: KUBECACHEDIR, value: /tmp/kubectl}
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
