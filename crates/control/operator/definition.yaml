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
                  description: >-
                    Has smrcloud at /program, and the command in its working directory. Another image is a release.
                    Without it, the service keeps its image, and a new one gets that of the operator.
                  type: string
                application:
                  description: Either `builtin`, or `command` with `files`, `env`, `transport` and `fuzz`.
                  type: object
                  x-kubernetes-validations:
                    - rule: has(self.builtin) != has(self.command)
                      message: name either `builtin` or `command`
                  properties:
                    # cargo xtask reference, application: begin
                    builtin: {"description":"Runs an application that comes with SMRCloud.","type":"string"}
                    command: {"description":"Runs an application in any language, given as the words of its command line.","items":{"type":"string"},"type":"array"}
                    files: {"description":"Further files and folders that the command needs.","items":{"type":"string"},"type":"array"}
                    env: {"additionalProperties":{"type":"string"},"description":"Environment variables of the command.","type":"object"}
                    transport: {"description":"How the command reaches its replica. Default: \"unix\".","enum":["unix","tcp"],"type":"string"}
                    fuzz: {"description":"Whether a mistake that fuzzing finds in a new program gives a warning or refuses the program. Default: \"warn\".","enum":["warn","required","off"],"type":"string"}
                    # cargo xtask reference, application: end
                    # Kubernetes would drop an unknown field in silence, and the operator could not name the step.
                    deterministic: {"description":"Removed. Only true is accepted.","type":"boolean"}
                    strict: {"description":"Removed. Only true is accepted.","type":"boolean"}
                    confirm: {"description":"Removed. Only true is accepted.","type":"boolean"}
                wish:
                  description: What the service must survive and deliver, as in a description, but without `lose_at_most` and TPMs.
                  type: object
                  properties:
                    # cargo xtask reference, wish: begin
                    survives: {"description":"The events that the service survives, one at a time: `machine`, `zone`, `region`, `bit-flips` and `intruder`.","x-kubernetes-preserve-unknown-fields":true}
                    availability: {"description":"The least share of time in which the service answers, from 50 % to below 100 %.","x-kubernetes-preserve-unknown-fields":true}
                    answers_within: {"description":"The median time from a command to its answer, for the farthest clients.","type":"string"}
                    clients_in: {"description":"Up to 16 zones or regions in which the clients are.","x-kubernetes-preserve-unknown-fields":true}
                    load: {"description":"The commands at the busiest time, which the service also carries while f replicas are down.","x-kubernetes-preserve-unknown-fields":true}
                    command_takes: {"description":"The processor time of your program for one command.","type":"string"}
                    data: {"description":"The size of the state.","x-kubernetes-preserve-unknown-fields":true}
                    back_within: {"description":"The longest time without answers after a failure that the service survives.","type":"string"}
                    faults: {"description":"How many replicas may fail at the same time (f).","maximum":5,"minimum":0,"type":"integer"}
                    against: {"description":"What a failed replica may do: stop, or anything.","enum":["crash","byzantine"],"type":"string"}
                    durability: {"description":"Where acknowledged commands are stored. Default: \"disk\".","enum":["disk","memory"],"type":"string"}
                    checkpoints: {"description":"Whether commands run (rolling) or wait (quiescent) while a checkpoint is hashed. Default: \"rolling\".","enum":["rolling","quiescent"],"type":"string"}
                    # cargo xtask reference, wish: end
                    trusted_hardware: {type: string, enum: [software], description: Adds a trusted core to each replica.}
                protocol:
                  description: Chooses the protocol in place of the planner, as in a description.
                  type: object
                  properties:
                    # cargo xtask reference, protocol: begin
                    name: {"description":"The consensus protocol.","type":"string"}
                    # cargo xtask reference, protocol: end
                scheduler:
                  description: How commands run in parallel, as in a description.
                  type: object
                  properties:
                    # cargo xtask reference, scheduler: begin
                    preset: {"description":"Which commands run in parallel.","type":"string"}
                    order: {"description":"Names the preset `rounds`, `blocks` or `kendo` by its order, in place of `preset`.","type":"string"}
                    primaries: {"description":"The commands that take locks in one round.","type":"integer"}
                    steps: {"description":"The locks that each command may take in a round of `rounds` or `blocks`. Default: 1.","type":"integer"}
                    # cargo xtask reference, scheduler: end
                access:
                  description: The clients that are let in, as in a description.
                  type: object
                  properties:
                    # cargo xtask reference, access: begin
                    clients: {"description":"The clients that are let in: a key and its rights for each name, a list of public keys, `\"owner\"` or `\"all\"`.","x-kubernetes-preserve-unknown-fields":true}
                    # cargo xtask reference, access: end
                settings:
                  description: Timeouts and limits, as in a description.
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                  properties:
                    # cargo xtask reference, settings: begin
                    blocks_bytes_max: {"description":"Most bytes of these blocks. Default: 268435456.","x-kubernetes-preserve-unknown-fields":true}
                    blocks_kept: {"description":"Most blocks of replies that a replica stores for repeated requests. Default: 2048.","x-kubernetes-preserve-unknown-fields":true}
                    cache_bytes: {"description":"Most bytes of the state's pages that a replica keeps in memory. Default: 0.","x-kubernetes-preserve-unknown-fields":true}
                    ceremony_ms: {"description":"Time for which key generation waits for late participants once enough have confirmed. Default: 2000.","x-kubernetes-preserve-unknown-fields":true}
                    certified_replies: {"description":"1 if clients need signatures on each reply, even if the protocol assumes that machines only crash. Default: 0.","x-kubernetes-preserve-unknown-fields":true}
                    checkpoint_bytes: {"description":"Most bytes of batches between two checkpoints (M), so that the log stays short with large batches. Default: 33554432.","x-kubernetes-preserve-unknown-fields":true}
                    checkpoint_slots: {"description":"Most slots between two checkpoints (K). Default: 512.","x-kubernetes-preserve-unknown-fields":true}
                    client_sessions_max: {"description":"Most sessions of one client. Default: 16.","x-kubernetes-preserve-unknown-fields":true}
                    command_bytes_max: {"description":"Most bytes of a command. Default: 262144.","x-kubernetes-preserve-unknown-fields":true}
                    command_ms: {"description":"Time for which a command may compute or sleep under `confirm`. Default: 0.","x-kubernetes-preserve-unknown-fields":true}
                    endpoints_valid_ms: {"description":"Time for which an endpoint certificate is valid. Default: 7776000000.","x-kubernetes-preserve-unknown-fields":true}
                    erasure_ms: {"description":"Time after which a deleted value is in no file of a replica and in no new backup. Default: 2592000000.","x-kubernetes-preserve-unknown-fields":true}
                    idempotency_bytes_max: {"description":"Room for idempotency keys. Default: 268435456.","x-kubernetes-preserve-unknown-fields":true}
                    idempotency_ms: {"description":"Time for which an idempotency key is kept after its command has ended, unless the call names another one. Default: 300000.","x-kubernetes-preserve-unknown-fields":true}
                    image_pin_ms: {"description":"Longest time for which a replica keeps an older snapshot because a peer fetches it. Default: 300000.","x-kubernetes-preserve-unknown-fields":true}
                    new_view_ms: {"description":"First deadline for the primary of a new view. Default: 1000.","x-kubernetes-preserve-unknown-fields":true}
                    ordered_reads: {"description":"1 if the reads of an atomic application go through the log, so that replicas compare their replies. Default: 0.","x-kubernetes-preserve-unknown-fields":true}
                    patience_ms: {"description":"The request timeout: the length of a period. Default: 500.","x-kubernetes-preserve-unknown-fields":true}
                    pipeline_slots: {"description":"Open slots beyond which a primary lets the next batch grow. Default: 2.","x-kubernetes-preserve-unknown-fields":true}
                    pool_bytes_max: {"description":"Most bytes that wait at a replica, divided in the same way. Default: 67108864.","x-kubernetes-preserve-unknown-fields":true}
                    pool_entries_max: {"description":"Most entries that wait at a replica. Default: 16384.","x-kubernetes-preserve-unknown-fields":true}
                    primary_moves: {"description":"1 if the primary of distant replicas moves toward the load. Default: 1.","x-kubernetes-preserve-unknown-fields":true}
                    processes: {"description":"Number of processes that execute the commands of an atomic application in another language, 1 to 64. Default: 1.","x-kubernetes-preserve-unknown-fields":true}
                    session_idle_ms: {"description":"Time after its last command for which a session counts as in use. Default: 30000.","x-kubernetes-preserve-unknown-fields":true}
                    session_reply_bytes_max: {"description":"Most bytes of replies that a session stores for repeated requests. Default: 65536.","x-kubernetes-preserve-unknown-fields":true}
                    slow_turn_ms: {"description":"If replicas propose in turn, a proposal that took no longer than this is never slow, however quick the others are. Default: 100.","x-kubernetes-preserve-unknown-fields":true}
                    state_bytes_max: {"description":"Most bytes of the application's state, or 0 for no limit. Default: 0.","x-kubernetes-preserve-unknown-fields":true}
                    transfer_ms: {"description":"Period of a state transfer. Default: 1000.","x-kubernetes-preserve-unknown-fields":true}
                    waiting_max: {"description":"Most commands of clients that wait for a reply at one contact. Default: 16384.","x-kubernetes-preserve-unknown-fields":true}
                    # cargo xtask reference, settings: end
                web:
                  description: The pages that may call the service, and the OpenID provider of their users, as in a description.
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                  properties:
                    # cargo xtask reference, web: begin
                    origins: {"description":"The pages that may call the service, without paths or wildcards.","x-kubernetes-preserve-unknown-fields":true}
                    issuer: {"description":"The OpenID provider, exactly as in the claim `iss`.","x-kubernetes-preserve-unknown-fields":true}
                    client_id: {"description":"The audiences of ID tokens.","x-kubernetes-preserve-unknown-fields":true}
                    roles_claim: {"description":"The claim with the roles of a user. Default: \"roles\".","x-kubernetes-preserve-unknown-fields":true}
                    claims: {"description":"The claims that handlers get.","x-kubernetes-preserve-unknown-fields":true}
                    login: {"description":"How long a page stays signed in, at most 1 day. Default: \"1 h\".","x-kubernetes-preserve-unknown-fields":true}
                    bearer_audience: {"description":"The audiences of bearer tokens.","x-kubernetes-preserve-unknown-fields":true}
                    bearer_despite_byzantine: {"description":"Accepts that one faulty replica can use a bearer token. Default: false.","x-kubernetes-preserve-unknown-fields":true}
                    keys: {"description":"The provider's JWKS document, as a text.","x-kubernetes-preserve-unknown-fields":true}
                    gateways: {"description":"The public keys of further public gateways, which may only relay.","x-kubernetes-preserve-unknown-fields":true}
                    # cargo xtask reference, web: end
                gateway:
                  description: Two pods of a public gateway, behind the Service NAME-gateway. It needs `web`.
                  type: object
                  required: [tls_secret]
                  properties:
                    tls_secret: {type: string, minLength: 1, description: A Secret with tls.crt and tls.key. A renewal needs no restart.}
                    service_type:
                      description: The type of the Service.
                      type: string
                      enum: [ClusterIP, NodePort, LoadBalancer]
                      default: ClusterIP
                    proxies:
                      description: The addresses or networks of an ingress, whose forwarded addresses count for the limits.
                      type: array
                      items: {type: string}
                zones:
                  description: Values of topology.kubernetes.io/zone. Without them, all zones with a worker node.
                  type: array
                  maxItems: 16
                  items: {type: string}
                # cargo xtask reference, place: begin
                cores: {"description":"The processor cores of each replica, such as `2`, `\"500m\"` or the range `\"1-4\"`.","x-kubernetes-preserve-unknown-fields":true}
                memory: {"description":"The memory of each replica, at least 64 MiB.","x-kubernetes-int-or-string":true}
                storage: {"description":"The size of each new claim in Kubernetes, at least 1 GiB. Default: \"10 GiB\".","x-kubernetes-int-or-string":true}
                storage_class: {"description":"The storage class of each new claim in Kubernetes.","type":"string"}
                # cargo xtask reference, place: end
                pod:
                  description: >-
                    A strategic merge patch for the pods, with labels, annotations, `affinity`, `imagePullSecrets`, `nodeSelector`,
                    `priorityClassName`, `tolerations` and `topologySpreadConstraints`. Other keys could reach the keys of other services.
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                accept_data_loss: {type: boolean, description: Releases a program although its rehearsal or fuzzing shows that it loses data.}
                may_survive_less: {type: boolean, description: Allows a change after which the service survives less.}
                backups:
                  description: An encrypted archive in a bucket, with `to`, `keep_for`, `every`, `endpoint` and `region` as in a description.
                  type: object
                  required: [to, secret]
                  properties:
                    # cargo xtask reference, backups: begin
                    every: {"description":"The time between two scheduled backups, or the longest time between two bases of an archive.","type":"string"}
                    to: {"description":"The place of the archive, as in `s3://bucket/prefix`.","type":"string"}
                    keep_for: {"description":"How far back a restore from the archive reaches. Default: \"7 days\".","type":"string"}
                    endpoint: {"description":"The URL of the S3 server, if it is not Amazon's.","type":"string"}
                    region: {"description":"The region of the bucket.","type":"string"}
                    # cargo xtask reference, backups: end
                    secret:
                      description: A Secret of the type smrcloud.com/archive, with passphrase, AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY.
                      type: string
                restore:
                  description: A service that does not exist yet begins with the state of an archive, or waits for an uploaded backup.
                  type: object
                  properties:
                    key: {type: string, enum: [new, same], default: new, description: 'The service key. `same` needs the passphrase.'}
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
