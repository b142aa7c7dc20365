# For the whole cluster. Deleting this definition deletes the resources of all namespaces.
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
        - {name: Lag, type: integer, priority: 1, jsonPath: .status.archive.lagSeconds}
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
              x-kubernetes-validations:
                - rule: '!has(self.gateway) || has(self.web)'
                  message: a `gateway` needs `web`
              properties:
                image:
                  description: Has smrcloud at /program, and the command in its working directory. Another image is a release.
                  type: string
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
                web:
                  description: The pages that may call the service, and the OpenID provider of their users.
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                gateway:
                  description: Two pods of a public gateway, behind the Service NAME-gateway.
                  type: object
                  required: [tls_secret]
                  properties:
                    tls_secret: {type: string, minLength: 1, description: A Secret with tls.crt and tls.key.}
                    service_type: {type: string, enum: [ClusterIP, NodePort, LoadBalancer], default: ClusterIP}
                    proxies: {type: array, items: {type: string}, description: The addresses or networks of an ingress.}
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
                backups:
                  description: An encrypted archive of the state and the log, in a bucket.
                  type: object
                  required: [to, secret]
                  properties:
                    to: {type: string, description: 'As in s3://bucket/prefix.'}
                    secret:
                      description: Of the type smrcloud.com/archive, with passphrase, AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY.
                      type: string
                    keep_for: {type: string, description: 'How far back a restore reaches. Without it, 7 days.'}
                    every: {type: string, description: The longest time between two bases.}
                    endpoint: {type: string, description: The URL of the server. Without it that of Amazon.}
                    region: {type: string}
                restore:
                  description: A service that does not exist yet begins with the state of an archive, or waits for an uploaded backup.
                  type: object
                  properties:
                    key: {type: string, enum: [new, same], default: new, description: '`same` needs the passphrase.'}
                    archive: {type: string, description: 'As in status.archive.location. `backups` has its server and its Secret.'}
                    until: {type: string, description: 'A time or a slot. Without it, the end of the archive.'}
                on_delete:
                  description: Whether the data and keys stay when the resource is deleted.
                  type: string
                  enum: [keep, erase]
                  default: keep
            status:
              type: object
              # Flux takes a resource without a status as ready.
              default: {observedGeneration: 0}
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
                archive:
                  type: object
                  properties:
                    location: {type: string}
                    lagSeconds: {type: integer, description: Rounded up to 30.}
                    restoresFrom: {type: string, format: date-time}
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
