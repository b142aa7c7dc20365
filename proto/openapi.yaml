openapi: 3.1.0
info:
  title: SMRCloud gateway
  version: "0.5.0"
  description: >-
    The HTTP interface of `smrcloud gateway`; docs/reference/http.md has the rules. Clients must tolerate further
    fields and codes in responses.
  license: { name: MIT OR Apache-2.0, identifier: MIT OR Apache-2.0 }
servers:
  - url: http://127.0.0.1:8080
security: []
paths:
  /v1/call:
    post:
      operationId: call
      summary: Execute a command at most once, and return the verified answer.
      parameters:
        - name: Idempotency-Key
          in: header
          description: Calls with the same key share one execution, also at other gateways with the same client key.
          schema: { type: string, minLength: 1, maxLength: 255 }
        - $ref: "#/components/parameters/Receipt"
      requestBody:
        required: true
        content:
          application/json:
            schema: { $ref: "#/components/schemas/Call" }
            example: { words: [book, mon 9, Ann] }
      responses:
        "200":
          description: The application has answered.
          headers:
            Idempotency-Receipt: { $ref: "#/components/headers/Receipt" }
          content:
            application/json:
              schema: { $ref: "#/components/schemas/Answer" }
        default: { $ref: "#/components/responses/Failure" }
  /v1/commands/{verb}:
    post:
      operationId: command
      summary: Execute a declared command with named arguments. /v1/openapi.json has the types of each.
      description: A fallback of the program is never called.
      parameters:
        - { name: verb, in: path, required: true, schema: { type: string } }
        - name: deadline_ms
          in: query
          description: The time until the response. The command expires a little earlier.
          schema: { type: integer, minimum: 1, maximum: 3600000, default: 30000 }
        - name: proof
          in: query
          description: The response is then an object with `result`, and a `proof` that names the command. A refusal or fault has `proof` beside its `code`.
          schema: { type: boolean, default: false }
        - name: Idempotency-Key
          in: header
          description: As for /v1/call.
          schema: { type: string, minLength: 1, maxLength: 255 }
        - $ref: "#/components/parameters/Receipt"
      requestBody:
        description: An empty body stands for an empty object.
        content:
          application/json:
            schema: { type: object }
            example: { slot: mon 9, patient: Ann }
      responses:
        "200":
          description: The result. A text reply is a string, and other bytes are an object with the field `base64`.
          headers:
            Idempotency-Receipt: { $ref: "#/components/headers/Receipt" }
          content:
            application/json:
              schema: {}
        default: { $ref: "#/components/responses/Failure" }
  /v1/openapi.json:
    get:
      operationId: openapi
      summary: Describe the declared commands of the program that runs now.
      description: The document follows a release at once. Its `info.version` is a digest of the declarations, which must fit into one reply.
      responses:
        "200":
          description: An OpenAPI 3.1 document.
          content:
            application/json:
              schema: { type: object }
        default: { $ref: "#/components/responses/Failure" }
  /v1/streams/{stream}:
    parameters:
      - { $ref: "#/components/parameters/Stream" }
    get:
      operationId: subscribe
      summary: Follow the events of a readable stream.
      parameters:
        - name: from
          in: query
          description: "`oldest`, `newest`, or the cursor of an event."
          schema: { type: string, default: newest }
        - name: Last-Event-ID
          in: header
          description: A cursor, which takes the place of `from`.
          schema: { type: string }
      responses:
        "200":
          description: >-
            The event `open` with the `cursor`, then a message for each event of the stream. The event `end` has
            the `code` and `error` of a failure, and the `cursor`.
          content:
            text/event-stream:
              schema: { type: string }
        default: { $ref: "#/components/responses/Failure" }
  /v1/streams/{stream}/consumers:
    parameters:
      - { $ref: "#/components/parameters/Stream" }
    get:
      operationId: consumers
      summary: Report how far each consumer has come.
      responses:
        "200":
          description: The consumers, with the fields that `smrcloud status --json` has for them.
          content:
            application/json:
              schema:
                type: object
                required: [consumers]
                properties:
                  consumers: { type: array, items: { type: object } }
        default: { $ref: "#/components/responses/Failure" }
  /v1/streams/{stream}/consumers/{consumer}/claim:
    parameters:
      - { $ref: "#/components/parameters/Stream" }
      - { $ref: "#/components/parameters/Consumer" }
    post:
      operationId: claim
      summary: Take or renew the lease of a consumer, and create the consumer if necessary.
      description: Subscribe from the cursor in the response, unchanged. After `lease_lost` or another epoch, begin again.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              required: [worker, lease_ms]
              properties:
                worker: { type: string, description: A random name of this worker. }
                lease_ms: { type: integer, minimum: 0, maximum: 3600000, description: 0 gives the lease up. }
      responses:
        "200":
          description: The worker has the lease.
          content:
            application/json:
              schema:
                type: object
                required: [epoch, cursor]
                properties:
                  epoch: { type: integer, format: uint64, description: Names this lease in the further requests. }
                  cursor:
                    type: string
                    description: >-
                      Of the last event that was acknowledged. While events wait for their redelivery, a
                      subscription from it gives those first.
                  counts_attempts: { type: boolean, default: false, description: Whether `attempt` is available. }
        default: { $ref: "#/components/responses/Failure" }
  /v1/streams/{stream}/consumers/{consumer}/attempt:
    parameters:
      - { $ref: "#/components/parameters/Stream" }
      - { $ref: "#/components/parameters/Consumer" }
    post:
      operationId: attempt
      summary: Announce an attempt at the next event of a consumer, or report that it has failed.
      description: An announced attempt counts as failed if the lease expires and another worker takes over.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              required: [worker, epoch, cursor]
              properties:
                worker: { type: string, description: As in the claim. }
                epoch: { type: integer, format: uint64, description: From the response to the claim. }
                cursor: { type: string, description: Of the event. }
                failure: { type: string, description: "The reason, if the attempt has failed." }
      responses:
        "200":
          description: The failed attempts of all workers at this event.
          content:
            application/json:
              schema:
                type: object
                required: [failures, reason]
                properties:
                  failures: { type: integer, format: uint32 }
                  reason: { type: string, description: Of the last one. }
        default: { $ref: "#/components/responses/Failure" }
  /v1/streams/{stream}/consumers/{consumer}/acknowledge:
    parameters:
      - { $ref: "#/components/parameters/Stream" }
      - { $ref: "#/components/parameters/Consumer" }
    post:
      operationId: acknowledge
      summary: Note that an event and all earlier ones are handled.
      description: Each redelivered event needs its own acknowledgement.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              required: [worker, epoch, cursor]
              properties:
                worker: { type: string, description: As in the claim. }
                epoch: { type: integer, format: uint64, description: From the response to the claim. }
                cursor: { type: string, description: Of the event. }
                aside: { type: string, description: The reason why this event is set aside instead. }
      responses:
        "200":
          description: The cursor of the consumer is there, or further.
          content:
            application/json:
              schema: { type: object }
        default: { $ref: "#/components/responses/Failure" }
  /v1/descriptor:
    get:
      operationId: describe
      summary: Name the service behind the gateway.
      responses:
        "200":
          description: The descriptor with which the gateway was started, and the last known limit.
          content:
            application/json:
              schema: { $ref: "#/components/schemas/Descriptor" }
        default: { $ref: "#/components/responses/Failure" }
  /v1/health:
    get:
      operationId: health
      summary: Report whether the gateway runs, without asking the service.
      description: It also answers while the gateway is at its limits.
      responses:
        "200":
          description: The gateway runs. HEAD is answered too.
          content:
            application/json:
              schema: { $ref: "#/components/schemas/Health" }
        default: { $ref: "#/components/responses/Failure" }
components:
  headers:
    Receipt:
      description: For a call with an Idempotency-Key. A refusal has it, too.
      schema: { type: string }
  parameters:
    Receipt:
      name: Idempotency-Receipt
      in: header
      description: That header of the answer to a call whose key will never be used again. It shortens the time of that call's key.
      schema: { type: string }
    Stream: { name: stream, in: path, required: true, schema: { type: string, maxLength: 64 } }
    Consumer: { name: consumer, in: path, required: true, schema: { type: string, pattern: "^[A-Za-z0-9][A-Za-z0-9_.-]{0,63}$" } }
  responses:
    Failure:
      description: |
        | status | code | the command |
        | --- | --- | --- |
        | 400 | invalid | did not run |
        | 401 | unauthorized | did not run; another user or machine needs the bearer token of --token-file |
        | 403 | forbidden | did not run |
        | 404 | not_found | did not run |
        | 404 | no_stream | names no readable stream |
        | 405 | method_not_allowed | did not run |
        | 409 | refused | was refused by the application; only for /v1/commands, where `--refusal-status` can set another status |
        | 409 | held | did not run; another worker has the lease |
        | 409 | lease_lost | did not run; another worker has taken over, or an operator has changed the consumer |
        | 410 | trimmed | names a cursor whose next events are gone |
        | 410 | diverged | names a cursor of another stream or history |
        | 413 | too_large | did not run |
        | 422 | key_reused | did not run; the key belongs to another command |
        | 500 | fault | made the application fail |
        | 503 | busy | did not run; may be sent again |
        | 504 | expired | did not run; may be sent again |
        | 504 | unknown | may have run; repeat it with the same Idempotency-Key |
      headers:
        Retry-After:
          description: With `busy`, the seconds to wait before the next attempt.
          schema: { type: integer, minimum: 1 }
      content:
        application/json:
          schema: { $ref: "#/components/schemas/Failure" }
  schemas:
    Call:
      type: object
      description: It has exactly one of `words`, `command` and `command_base64`.
      additionalProperties: false
      oneOf:
        - required: [command]
        - required: [words]
        - required: [command_base64]
      properties:
        command: { type: string, description: The application gets this text unchanged. }
        words: { type: array, minItems: 1, items: { type: string }, description: The gateway quotes them as necessary. Use this for text from users. }
        command_base64: { type: string, contentEncoding: base64, description: The command as any bytes. }
        deadline_ms:
          type: integer
          minimum: 1
          maximum: 3600000
          default: 30000
          description: The time until the response. The command expires a little earlier.
        proof: { type: boolean, default: false, description: Asks for the proof of the answer. }
    Answer:
      type: object
      required: [reply, reply_base64, refused]
      properties:
        reply: { type: [string, "null"], description: Null if the reply is not UTF-8. }
        reply_base64: { type: string, contentEncoding: base64, description: The reply as any bytes. }
        refused: { type: boolean, description: "Whether the application has refused the command. The reply is then `error: ` and the reason." }
        refusal_code: { type: string, description: "The program's own code of the refusal, if it gave one." }
        proof: { $ref: "#/components/schemas/Proof", description: If the call has asked for it. }
    Proof:
      type: object
      description: >-
        The document that examples/verify_reply.py defines. The proof of /v1/commands has the `envelope` of the
        command in place of `client`, `session` and `number`.
      required:
        [service, service_key, client, session, number, outcome, slot, index, count, siblings, signature]
      properties:
        service: { $ref: "#/components/schemas/Hex", description: Compare it with a descriptor that you trust. }
        service_key: { $ref: "#/components/schemas/Hex", description: Compare it with a descriptor that you trust. }
        client: { $ref: "#/components/schemas/Hex", description: The public key of the gateway. }
        session: { type: integer, format: uint64, description: The session of the command. }
        number: { type: integer, format: uint64, description: The number of the command in its session. }
        outcome: { $ref: "#/components/schemas/Hex", description: The encoded answer. }
        slot: { type: integer, format: uint64, description: The position in the history of the service. }
        index: { type: integer, format: uint32, description: The position of the reply in its Merkle tree. }
        count: { type: integer, format: uint32, description: The leaves of that tree. }
        siblings: { type: array, items: { $ref: "#/components/schemas/Hex" }, description: The path to its root. }
        signature: { $ref: "#/components/schemas/Hex", description: The signature of the service. }
    Descriptor:
      type: object
      required: [name, service, service_key, endpoints, proofs, client, command_bytes_max]
      properties:
        name: { type: string, description: The name of the service. }
        service: { $ref: "#/components/schemas/Hex", description: The id of the service. }
        service_key: { $ref: "#/components/schemas/Hex", description: The key that verifies its replies. }
        endpoints: { type: array, items: { type: string }, description: The addresses of its replicas. }
        proofs:
          type: array
          items: { type: string, examples: [certified, channel] }
          description: The kinds of proof that a client accepts, such as `certified` and `channel`.
        client: { $ref: "#/components/schemas/Hex", description: The public key of the gateway. }
        command_bytes_max: { type: integer, description: The largest command that the service takes. }
    Health:
      type: object
      required: [calls, keys_bytes]
      properties:
        calls: { type: integer, description: "Commands in progress, without repeats." }
        keys_bytes: { type: integer, description: The room that idempotency keys take. }
        bodies_bytes: { type: integer, description: The room that requests and unread responses take. }
    Failure:
      type: object
      required: [code, error]
      properties:
        code: { type: string, description: The kind of the failure. }
        error: { type: string, description: A sentence for people. }
        refusal_code: { type: string, description: "With `refused`, the code that the program gave." }
        proof: { type: object, description: "With `?proof=true`, if the service has given this outcome." }
    Hex: { type: string, pattern: "^([0-9a-f]{2})*$" }
