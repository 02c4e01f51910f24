openapi: 3.1.0
info:
  title: Futurestore relay API
  version: '1'
  license: { name: Apache-2.0, identifier: Apache-2.0 }
  description: >
    HTTP/1.1 with JSON over a Unix socket: `curl --unix-socket PATH http://relay/v1/status`. Every user who can open the
    socket can use the relay. The servers' policies for the relay's principal decide what is allowed. The relay can have a
    second, read-only socket, which serves only the requests with `x-reads: true`. A body has at most 6 MiB. Unknown fields
    and parameters are refused, and so is a JSON object that has the same field twice.
servers:
  - url: http://relay
paths:
  /v1/status:
    get:
      summary: The state of the relay
      x-reads: true
      responses:
        '200':
          description: >
            The relay answers even if it can reach no server. The answer takes up to 3 s if the servers have just stopped
            answering
          content: { application/json: { schema: { $ref: '#/components/schemas/Status' } } }
  /v1/cluster:
    get:
      summary: The state of all servers, as the connected server sees it (needs the verb cluster.status)
      x-reads: true
      parameters: [{ $ref: '#/components/parameters/timeout_ms' }]
      responses:
        '200':
          description: The same JSON as `futurestore status --json` prints
          content: { application/json: { schema: { type: object } } }
        default: { $ref: '#/components/responses/Error' }
  /v1/futures:
    get:
      summary: One page of the futures whose keys match the pattern, sorted by key
      x-reads: true
      parameters:
        - { name: pattern, in: query, schema: { type: string, default: '**' } }
        - { name: after, in: query, description: The `next` of the previous page, schema: { type: string } }
        - { name: limit, in: query, schema: { type: integer, minimum: 1, maximum: 1000, default: 100 } }
        - name: values
          in: query
          description: Whether to include values. Values of sensitive futures are never included
          schema: { type: boolean, default: false }
        - { $ref: '#/components/parameters/timeout_ms' }
      responses:
        '200':
          description: One page. The last page has no `next`
          content:
            application/json:
              schema:
                type: object
                required: [futures]
                properties:
                  futures: { type: array, items: { $ref: '#/components/schemas/Future' } }
                  next: { type: string }
        default: { $ref: '#/components/responses/Error' }
  /v1/futures/{key}:
    get:
      summary: The key's future, in any state
      description: >
        Returns the latest state. With `stale`, returns what the connected server has, which can be slightly older. Once no
        server has been reachable for 5 s, the relay answers from its cache, but only with a value that is certainly fresh, and that no
        queued write would change. The answer then has `from`.
      x-reads: true
      parameters:
        - name: key
          in: path
          required: true
          description: The key. Its slashes may be percent-encoded, but need not be
          schema: { type: string }
        - { name: stale, in: query, schema: { type: boolean, default: false } }
        - { $ref: '#/components/parameters/timeout_ms' }
      responses:
        '200':
          description: The future with its value, even if it is sensitive
          content:
            application/json:
              schema:
                type: object
                required: [future]
                properties:
                  future: { $ref: '#/components/schemas/Future' }
                  from: { $ref: '#/components/schemas/From' }
        default: { $ref: '#/components/responses/Error' }
  /v1/waits:
    get:
      summary: One page of the awaits that are open in the whole cluster and name a key of the pattern
      x-reads: true
      parameters:
        - { name: pattern, in: query, schema: { type: string, default: '**' } }
        - { name: after, in: query, description: The `next` of the previous page, schema: { type: string } }
        - { name: limit, in: query, schema: { type: integer, minimum: 1, maximum: 1000, default: 100 } }
        - { $ref: '#/components/parameters/timeout_ms' }
      responses:
        '200':
          description: One page. It can be empty although more follow. The last page has no `next`
          content:
            application/json:
              schema:
                type: object
                required: [awaits, silent]
                properties:
                  awaits: { type: array, items: { $ref: '#/components/schemas/OpenAwait' } }
                  next: { type: string }
                  silent:
                    type: array
                    description: The servers that did not report their awaits
                    items:
                      type: object
                      required: [member, name, reason]
                      properties:
                        member: { type: integer }
                        name: { type: string }
                        reason: { type: string }
        default: { $ref: '#/components/responses/Error' }
  /v1/lookup:
    post:
      summary: Reads values with another node's permissions, for a Puppet server that compiles its catalog
      description: >-
        The node is a principal of the relay's own realm. Both need `get`, and for a pattern also `list`. The relay also needs
        `acl.get`, unless it is that node's. A sensitive value is an error. The cache is never used.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [node]
              properties:
                node: { type: string }
                extensions:
                  type: object
                  description: Those of the node's certificate, by OID
                  additionalProperties: { type: string }
                key: { type: string }
                pattern: { type: string, description: Instead of `key` }
                after: { type: string, description: The previous page's `next` }
                timeout_ms: { type: integer }
      responses:
        '200':
          description: One page of the futures that have a value
          content:
            application/json:
              schema:
                type: object
                required: [futures]
                properties:
                  futures: { type: array, items: { $ref: '#/components/schemas/Future' } }
                  next: { type: string }
        default: { $ref: '#/components/responses/Error' }
  /v1/questions:
    post:
      summary: Encrypts the PuppetDB queries that a Puppet server records for reruns
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [secret, texts]
              properties:
                secret: { type: string, minLength: 32 }
                texts: { type: array, items: { type: string } }
      responses:
        '200':
          description: The id and the ciphertext of each text, in their order
          content:
            application/json:
              schema:
                type: object
                required: [questions]
                properties:
                  questions:
                    type: array
                    items:
                      {
                        type: object,
                        properties: { question: { type: string }, encrypted: { type: string } },
                      }
        default: { $ref: '#/components/responses/Error' }
  /v1/await:
    post:
      summary: Waits until all keys of one alternative are resolved and fresh
      description: >
        Fails with FUTURE_REJECTED (424) as soon as a key is rejected. After `timeout_ms` it fails with TIMED_OUT (408), or with
        UNAVAILABLE (503) if no server can be reached at that time. The wait ends when the program closes the connection. If
        the relay follows the keys already (see `/v1/prefetch`), it answers without asking a server. With `at_least` it waits
        for a number of `keys`, of alternatives, or of keys that match `pattern`. The answer then has all that are complete, and
        a rejection is an error only if too few are left.
      x-reads: true
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              description: Exactly one of `keys`, `any_of` and `pattern`
              properties:
                keys: { $ref: '#/components/schemas/Keys' }
                any_of: { $ref: '#/components/schemas/Alternatives' }
                pattern:
                  {
                    type: string,
                    description: 'A key in which * matches one segment, and a final ** matches one or more',
                  }
                at_least:
                  {
                    type: integer,
                    minimum: 1,
                    description: 'How many are enough. With `pattern`, absent means 1',
                  }
                least_generation: { type: integer, description: Ignore futures of earlier generations }
                timeout_ms: { type: integer, description: 'Absent: no limit' }
      responses:
        '200':
          description: >
            The first complete alternative, with its futures in the order of its keys. With `at_least` or `pattern`, the futures
            of all that are complete, each once
          content:
            application/json:
              schema:
                type: object
                required: [futures]
                properties:
                  alternative:
                    {
                      type: integer,
                      description: 'The index of the alternative. The first one is 0. Not with `at_least`',
                    }
                  alternatives:
                    type: array
                    items: { type: integer }
                    description: 'With `at_least`: the indices of the complete alternatives, or of the `keys`'
                  futures: { type: array, items: { $ref: '#/components/schemas/Future' } }
                  from: { $ref: '#/components/schemas/From' }
        default: { $ref: '#/components/responses/Error' }
  /v1/available:
    post:
      summary: Which alternatives can be awaited without waiting
      description: >
        An alternative is available if all its keys are resolved and fresh. It is also available if one of its keys is rejected,
        or if the relay's principal may not await it, or if the servers refuse the relay. The answer comes as soon as an alternative is available. After
        `timeout_ms` the answer is an empty list. From this request on, the relay follows all these keys. With `timeout_ms` 0 it
        only waits for the first state of keys that it did not follow before, for up to 1 s. Whatever the timeout, it waits
        for a lost connection, until no server has been reachable for 5 s.
      x-reads: true
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              required: [alternatives]
              properties:
                alternatives: { $ref: '#/components/schemas/Alternatives' }
                timeout_ms: { type: integer, description: 'Absent: no limit' }
      responses:
        '200':
          description: The indices of the available alternatives (the first one is 0), and the reason for each rejected one
          content:
            application/json:
              schema:
                type: object
                required: [available, rejected]
                properties:
                  available: { type: array, items: { type: integer } }
                  rejected:
                    type: array
                    items:
                      type: object
                      required: [index, key, generation, code, message, producer]
                      properties:
                        index: { type: integer }
                        key: { type: string }
                        generation: { type: integer }
                        code: { type: string }
                        message: { type: string }
                        producer: { type: string }
        default: { $ref: '#/components/responses/Error' }
  /v1/prefetch:
    post:
      summary: Makes the relay follow these keys, so that awaiting them needs no round trip to a server
      description: >
        A request has at most 4,096 keys. The relay follows at most 8,192, and drops the least recently requested ones beyond
        that. Needs the verb subscribe. If the relay's principal may only await a key, the relay awaits it once instead.
      x-reads: true
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              required: [keys]
              properties:
                keys: { type: array, items: { type: string }, maxItems: 4096 }
      responses:
        '202':
          description: The relay has asked the servers for the keys, and does not wait for their answer
          content: { application/json: { schema: { type: object } } }
        default: { $ref: '#/components/responses/Error' }
  /v1/watch:
    get:
      summary: Streams one line of JSON for each change of the matching keys, until the program closes the connection
      description: >
        The kinds of lines are `future` (a future's fields and its revision), `deleted`, `caught_up` (all futures that existed
        at the start have been sent), `reset` (changes were missed, and the current state follows), `progress` (everything up to
        this position has been sent) and `ended` (with an `error`). A slow program gets only the latest state of a key, not
        every state in between. To continue later, give the last `position` as `from`. Sensitive values are omitted.
        A `progress` line with `"current": false` means that changes may be missing, as in an outage, until a line without it
        follows. It has an `error` if the reason is known.
      x-reads: true
      parameters:
        - name: pattern
          in: query
          required: true
          description: A pattern of keys. The parameter can be repeated
          schema: { type: array, items: { type: string } }
          style: form
          explode: true
        - name: from
          in: query
          description: >
            Where to start. `present` sends the current state first, `new` sends only later changes, and a position continues
            after that position
          schema: { type: string, default: present }
      responses:
        '200':
          description: A stream of lines
          content: { application/x-ndjson: { schema: { type: object } } }
        default: { $ref: '#/components/responses/Error' }
  /v1/mirror:
    get:
      summary: Streams the matching keys and their changes, so that a program can keep an exact copy
      description: >
        The lines are those of `/v1/watch`, with two differences. Sensitive values are included, and `caught_up` follows each time
        that the lines so far add up to the exact state of one revision. Collect the changes, and apply them at `caught_up`. After
        `reset`, or on a new connection, they replace the whole copy. Nothing comes from the relay's cache. It counts as a watch.
      x-reads: true
      parameters:
        - name: pattern
          in: query
          required: true
          description: A pattern of keys. The parameter can be repeated
          schema: { type: array, items: { type: string } }
          style: form
          explode: true
      responses:
        '200':
          description: A stream of lines
          content: { application/x-ndjson: { schema: { type: object } } }
        default: { $ref: '#/components/responses/Error' }
  /v1/resolve:
    post:
      summary: Gives a future its value
      requestBody:
        required: true
        content:
          application/json:
            schema: &resolve
              allOf:
                - $ref: '#/components/schemas/Settle'
                - type: object
                  description: Exactly one of `value`, `value_base64` and `json`
                  properties:
                    value: { type: string }
                    value_base64: { type: string }
                    json: { description: Any JSON. Large numbers keep all their digits }
                    content_type: { type: string }
                    sensitive: { type: boolean, default: false }
                    sealed_for:
                      type: array
                      items: { type: string }
                      description: >
                        The readers, as node names or selectors such as role=web. Only they can decrypt the value, not the servers. Such a value
                        is not queued while no server can be reached, and cannot have a `request_id`
      responses: &written
        '200':
          description: The servers have committed the write
          content: { application/json: { schema: { $ref: '#/components/schemas/Written' } } }
        '202':
          description: >
            The servers have not answered yet. The write is on this machine's disk, and the relay will send it, so don't repeat
            the request. This answer comes after `timeout_ms`. With `wait` queued it comes at once if no server can be reached
          content: { application/json: { schema: { $ref: '#/components/schemas/Queued' } } }
        default: { $ref: '#/components/responses/Error' }
  /v1/compare:
    post:
      summary: Reports whether a key already has this value, sealed for these readers
      requestBody:
        required: true
        description: As for `/v1/resolve`, with `sealed_for`
        content: { application/json: { schema: *resolve } }
      responses:
        '200':
          description: Whether `/v1/resolve` would change nothing
          content:
            application/json:
              schema: { type: object, required: [same], properties: { same: { type: boolean } } }
        default: { $ref: '#/components/responses/Error' }
  /v1/reject:
    post:
      summary: Settles a future with an error
      requestBody:
        required: true
        content:
          application/json:
            schema:
              allOf:
                - $ref: '#/components/schemas/Settle'
                - type: object
                  properties:
                    code: { type: string, default: REJECTED }
                    message: { type: string }
      responses: *written
  /v1/declare:
    post:
      summary: Announces that a key will get a value
      requestBody:
        required: true
        content:
          application/json:
            schema:
              allOf:
                - $ref: '#/components/schemas/Write'
                - type: object
                  properties:
                    deadline_ms: { type: integer }
                    renew: { type: boolean, default: false }
                    tied:
                      type: boolean
                      default: true
                      description: Reject the future with PRODUCER_LOST when this relay's session ends
                    lifeline:
                      type: string
                      description: Reject the future with PRODUCER_LOST if this lease ends before the future is settled
      responses: *written
  /v1/touch:
    post:
      summary: Keeps a settled future fresh for `ttl_ms` from now
      requestBody:
        required: true
        content:
          application/json:
            schema:
              allOf:
                - $ref: '#/components/schemas/Write'
                - { type: object, required: [ttl_ms], properties: { ttl_ms: { type: integer } } }
      responses: *written
  /v1/delete:
    post:
      summary: Deletes a key
      requestBody:
        required: true
        content: { application/json: { schema: { $ref: '#/components/schemas/Write' } } }
      responses: *written
  /v1/lifeline:
    post:
      summary: Opens a lease, which is a connection that stays open for as long as the program runs
      description: >
        The response is one line with the lease's id (`lifeline`), and then stays open. The lease ends when the connection closes, or
        when the shell that started `curl` for it exits. Pending futures that were declared with the lease are then rejected with
        PRODUCER_LOST, and its waiting records are deleted
      requestBody: { content: { application/json: { schema: { type: object } } } }
      responses:
        '200':
          description: A stream of one line
          content:
            application/x-ndjson:
              schema: { type: object, required: [lifeline], properties: { lifeline: { type: string } } }
        default: { $ref: '#/components/responses/Error' }
  /v1/release:
    post:
      summary: Leaves the futures declared with a lease pending, because the program is exiting normally
      requestBody:
        required: true
        content:
          application/json:
            schema: { type: object, required: [lifeline], properties: { lifeline: { type: string } } }
      responses: &done
        '200': { description: Done, content: { application/json: { schema: { type: object } } } }
        default: { $ref: '#/components/responses/Error' }
  /v1/waiting:
    post:
      summary: Reports to the cluster that the program can do nothing but wait
      description: >
        This lets the cluster detect deadlocks. If one of these waits can never finish, the future `verdict` gets a value:
        JSON with the index `wait` and a `message`. Until `withdraw` is answered, the program must settle none of the futures that it
        owes
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [lifeline, id, waits]
              properties:
                lifeline: { type: string }
                id: { type: string, description: 'One segment of a key, used once' }
                run: { type: string, description: 'The id of the run, if it is one' }
                waits:
                  type: array
                  items:
                    type: object
                    properties:
                      sets: { type: array, items: { type: array, items: { type: string } } }
                      pattern: { type: string, description: 'Instead of sets' }
                      at_least: { type: integer }
                      least_generation: { type: integer }
                      has_default:
                        type: boolean
                        description: The program continues if this wait fails, so it is failed first in a deadlock
                      what: { type: string, description: 'A human-readable description of what is waiting' }
                      file: { type: string }
                      line: { type: integer }
                owes:
                  type: array
                  items:
                    type: object
                    required: [key]
                    properties:
                      key: { type: string }
                      after:
                        type: array
                        items: { type: integer }
                        description: The indexes of the waits that must end first. All of them if it is absent
                      what: { type: string }
                      file: { type: string }
                      line: { type: integer }
      responses:
        '200':
          description: The cluster has recorded the waits
          content:
            application/json:
              schema:
                type: object
                required: [key, verdict]
                properties: { key: { type: string }, verdict: { type: string } }
        default: { $ref: '#/components/responses/Error' }
  /v1/withdraw:
    post:
      summary: Withdraws a `waiting` report, because the program is resuming
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [lifeline, id]
              properties: { lifeline: { type: string }, id: { type: string } }
      responses: *done
  /v1/claim:
    post:
      summary: Elects one of several clients. The first to claim the key wins, and the others get the winner's name
      description: >
        The key then holds the winner's name, until `ttl_ms` has passed or a client deletes it. All requests with one name are one
        claimant, so give each job its own `as`. The winner may claim it again, which renews the TTL.
        If the servers don't answer in time, the answer is UNAVAILABLE (503), and the claim may still be
        made. Ask again to learn who has won. A claim that may have expired is never reported as won. If `ttl_ms` is too short for
        the servers to confirm the claim in time, the answer is TIMED_OUT (408).
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              required: [key]
              properties:
                key: { type: string }
                as:
                  {
                    type: string,
                    description: "The claimant's name. Absent: the name of the relay's principal",
                  }
                ttl_ms: { type: integer, description: 'Absent: the claim never expires' }
                timeout_ms: { type: integer, default: 30000 }
      responses:
        '200':
          description: Who has the key
          content:
            application/json:
              schema:
                type: object
                required: [won, winner]
                properties:
                  won: { type: boolean }
                  winner: { type: string, description: The name of the one that has the key }
                  generation:
                    type: integer
                    description: Only for the winner. A fencing number, which grows with each new holder
                  valid_for_ms:
                    type: integer
                    description: Only for the winner of a claim with a TTL. It does not expire within this time after the response
                  valid_until:
                    type: string
                    format: date-time
                    description: The end of `valid_for_ms` by this machine's clock
        default: { $ref: '#/components/responses/Error' }
  /v1/turn:
    post:
      summary: Acquires or ends a turn for a local program
      description: >
        Every action can be repeated, also after a restart of the relay. If the program exits without ending its turn, the node keeps the turn
        if the program got `held`, and leaves the queue otherwise. `acquire` fails with FUTURE_REJECTED if an operator has removed the
        request.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              required: [action, turn]
              properties:
                action:
                  enum: [status, acquire, reboot, release, keep, leave]
                  description: >
                    `release`: the work has succeeded. `keep`: it has failed, and the other nodes must wait. `leave`: it was not started.
                    `reboot`: the program is about to reboot the machine. If the machine boots before the program has ended its turn, the turn is
                    released, or kept if there is a `reason`.
                turn: { type: string, description: The name of the turn }
                holder:
                  type: string
                  description: All but `status`. One segment of a key, chosen by the program and never used again
                at_most:
                  { type: integer, default: 1, description: '`acquire`: how many nodes may hold the turn' }
                what: { type: string, description: '`acquire`: a human-readable description of the work' }
                run: { type: string, description: '`acquire`: the id of the Puppet run' }
                pids:
                  type: array
                  items: { type: integer }
                  maxItems: 8
                  description: '`acquire`: the program is running as long as one of these processes is, or its lease is open'
                pid_namespace:
                  type: string
                  description: "`acquire`: the target of the program's /proc/self/ns/pid. If the relay has another one, it ignores `pids`"
                lifeline: { type: string, description: '`acquire`: needed without `pids`' }
                timeout_ms:
                  type: integer
                  description: '`acquire`: when to answer `waiting`. The program keeps its place. Absent: no limit'
                reason:
                  type: string
                  description: '`keep` and `reboot`: why the node keeps the turn. Cut to 1,000 characters'
                after_reboot:
                  type: boolean
                  description: '`release` and `keep`: the turn is in use until the machine has rebooted. A release also waits for that boot to finish'
      responses:
        '200':
          description: >
            `status`: `free`, `kept` (an earlier program has left the turn held) or `busy`. `acquire`: `waiting` or `held`. The others: `done`
          content:
            application/json:
              schema:
                type: object
                required: [state]
                properties:
                  state: { enum: [free, kept, busy, waiting, held, done] }
                  why: { type: string, description: With `waiting` }
                  awaited: { type: string, description: 'With `waiting`: the key for a waiting record' }
                  grant:
                    enum: [new, kept, shared]
                    description: 'With `held`. `kept`: from an earlier program. `shared`: with a plan'
                  owes:
                    { type: string, description: 'With `held`: the key that a waiting record lists as owed' }
        '202':
          description: The request is on disk, and takes effect when a server can be reached, the machine has rebooted, or its boot has finished
          content:
            application/json:
              schema:
                type: object
                required: [state]
                properties:
                  state: { enum: [queued] }
                  rebooting:
                    type: boolean
                    description: '`release`: the machine is going down, so the relay has added `after_reboot`'
        default: { $ref: '#/components/responses/Error' }
  /v1/stream:
    get:
      summary: Opens a stream to the node of an order, such as its output, and sends one line of JSON for each event
      description: >
        The kinds of lines are `accepted` (with the stream's `id` and `header`), `data` (with `offset` and `base64`), and in the end
        `finished` (with `returned`) or `ended` (with an `error`). The relay resumes the stream if a server fails. Closing the
        connection closes the stream.
      parameters:
        - {
            name: order,
            in: query,
            required: true,
            description: The key of the order,
            schema: { type: string },
          }
        - {
            name: kind,
            in: query,
            required: true,
            description: 'Such as `output`, `result` or `sensitive`',
            schema: { type: string },
          }
        - {
            name: private,
            in: query,
            description: Needed for `sensitive` and for input,
            schema: { type: boolean, default: false },
          }
        - {
            name: offset,
            in: query,
            description: The first byte that is wanted,
            schema: { type: integer, default: 0 },
          }
        - { name: parameters, in: query, description: For the node; at most 1 KiB, schema: { type: string } }
        - {
            name: timeout_ms,
            in: query,
            description: How long the node may be unreachable. By default there is no limit,
            schema: { type: integer },
          }
      responses:
        '200':
          description: A stream of lines
          content: { application/x-ndjson: { schema: { type: object } } }
        default: { $ref: '#/components/responses/Error' }
  /v1/stream/{id}:
    post:
      summary: Writes the body to a private stream, and responds when there is room for more
      parameters:
        - { name: id, in: path, required: true, schema: { type: string } }
        - {
            name: end,
            in: query,
            description: Ends the input after this body,
            schema: { type: boolean, default: false },
          }
      requestBody:
        content: { application/octet-stream: { schema: { type: string, format: binary } } }
      responses: *done
  /v1/caller-key:
    get:
      summary: Returns the `key` that an order must carry for this relay to open its private streams
      responses: *done
  /v1/queue:
    get:
      summary: The writes that still wait to be sent to the servers, in the order of sending
      responses:
        '200':
          description: The queued writes, without their values
          content:
            application/json:
              schema:
                type: object
                required: [entries]
                properties:
                  entries:
                    type: array
                    items:
                      type: object
                      required: [id, kind, key, queued_at_ms, attempts]
                      properties:
                        id: { type: integer }
                        kind: { enum: [resolve, reject, declare, touch, delete] }
                        key: { type: string }
                        queued_at_ms:
                          { type: integer, description: "Milliseconds since 1970, by this machine's clock" }
                        attempts: { type: integer }
                        last_error: { $ref: '#/components/schemas/ErrorBody' }
  /v1/queue/{id}:
    get:
      summary: The outcome of a queued write
      parameters: [{ name: id, in: path, required: true, schema: { type: integer } }]
      responses:
        '200':
          description: The write's state. The relay remembers the last 1,000 outcomes
          content:
            application/json:
              schema:
                type: object
                required: [state]
                properties:
                  state: { enum: [queued, committed, failed] }
                  result: { $ref: '#/components/schemas/Result' }
                  error: { $ref: '#/components/schemas/ErrorBody' }
        default: { $ref: '#/components/responses/Error' }
  /metrics:
    get:
      summary: Metrics for Prometheus
      x-reads: true
      responses:
        '200': { description: Prometheus text format, content: { text/plain: { schema: { type: string } } } }
  /v1/openapi.yaml:
    get:
      summary: This description
      x-reads: true
      responses:
        '200': { description: YAML, content: { application/yaml: { schema: { type: string } } } }
components:
  parameters:
    timeout_ms:
      name: timeout_ms
      in: query
      description: How long to wait for the servers' answer
      schema: { type: integer, default: 30000 }
  responses:
    Error:
      description: >
        400 invalid request; 403 not allowed; 404 no such key, value or route; 405 wrong method; 408 timed out (only reads); 409
        already settled, or a precondition did not hold; 413 too large; 424 the future was rejected; 429 the queue is full, or
        there are too many requests at once; 500 a bug, or the outcome cannot be known; 502 the servers do not
        accept this relay; 503 no server can be reached
      content:
        application/json:
          schema:
            {
              type: object,
              required: [error],
              properties: { error: { $ref: '#/components/schemas/ErrorBody' } },
            }
  schemas:
    OpenAwait:
      type: object
      required: [member, server, principal, clientName, since, alternatives]
      properties:
        member: { type: integer, description: The server that the client is connected to }
        server: { type: string }
        principal: { type: string }
        clientName: { type: string }
        since: { type: string, format: date-time, description: When the server got the await }
        alternatives:
          type: array
          items:
            type: object
            required: [keys, hidden]
            properties:
              keys: { type: array, items: { type: string } }
              hidden: { type: integer, description: How many more keys the relay may not see }
        pattern: { type: string, description: Instead of alternatives }
        atLeast: { type: integer }
        leastGeneration: { type: integer }
    From:
      const: cache
      description: The answer comes from the relay's cache. Absent if it comes from the servers
    Keys: { type: array, items: { type: string }, minItems: 1, maxItems: 256 }
    Alternatives: { type: array, items: { $ref: '#/components/schemas/Keys' }, minItems: 1, maxItems: 64 }
    Future:
      type: object
      description: The same fields as `futurestore get --json` prints
      required: [key, state, generation, revision, sensitive, producer, changedAt]
      properties:
        key: { type: string }
        state: { enum: [pending, resolved, rejected, expired] }
        generation: { type: integer }
        revision: { type: integer }
        value: { type: string, description: 'The value, if it is valid UTF-8' }
        valueBase64: { type: string, description: 'The value in Base64, if it is not valid UTF-8' }
        contentType: { type: string }
        sensitive: { type: boolean }
        sealedFor:
          { type: array, items: { type: string }, description: 'The readers, if the value was sealed' }
        sealedProblem:
          type: string
          description: Why this relay cannot decrypt the value. `value` is then the sealed form. An await fails with SEALED instead
        rejection: { type: object, properties: { code: { type: string }, message: { type: string } } }
        producer: { type: string }
        changedAt: { type: string, format: date-time }
        expiresAt: { type: string, format: date-time }
        deadlineAt: { type: string, format: date-time }
        producerGoneSince:
          type: string
          format: date-time
          description: Pending, and its producer has had no connection since then.
        producerLostAt:
          type: string
          format: date-time
          description: The future is then rejected with PRODUCER_LOST, unless its producer reconnects.
    Write:
      type: object
      required: [key]
      properties:
        key: { type: string }
        if_revision: { type: integer }
        if_generation: { type: integer }
        if_absent: { type: boolean }
        wait:
          enum: [queued, committed]
          default: committed
          description: >
            When the answer comes. `committed` waits until the servers have answered. `queued` waits for them only if a server
            can be reached. In both cases the relay first stores the write on disk. The write then takes effect once, in the
            order of the queue.
        timeout_ms: { type: integer, default: 30000, description: 'After this time, the answer is 202' }
        request_id:
          type: string
          maxLength: 256
          description: >
            The program's own id for this write, such as a UUID. If the program repeats the write with the same id, the write is
            still done only once, and each repetition gets the same answer. A different write with the same id is refused. The
            relay remembers an id as long as the write's outcome, which is for the last 1,000 writes.
    Settle:
      allOf:
        - $ref: '#/components/schemas/Write'
        - type: object
          properties:
            ttl_ms:
              {
                type: integer,
                description: 'How long the future stays fresh, from when the relay accepted the write. Absent: no limit',
              }
            supersede: { type: boolean, default: false, description: Replace the future even if it is fresh }
    Result:
      type: object
      required: [key, generation, revision, unchanged, state]
      properties:
        key: { type: string }
        generation: { type: integer }
        revision: { type: integer }
        unchanged:
          {
            type: boolean,
            description: The write changed nothing because the future was already in this state,
          }
        state: { enum: [pending, resolved, rejected, expired] }
        sealedFor:
          { type: array, items: { type: string }, description: 'The readers, if the value was sealed' }
    Written:
      { type: object, required: [result], properties: { result: { $ref: '#/components/schemas/Result' } } }
    Queued:
      type: object
      required: [queued]
      properties:
        queued: { type: object, required: [id], properties: { id: { type: integer } } }
        message: { type: string, description: Why the servers have not answered }
    ErrorBody:
      type: object
      required: [code, message, retryable, details]
      properties:
        code: { type: string, description: One of the codes in src/protocol/errors.ts }
        message: { type: string }
        retryable: { type: boolean, description: The same request may succeed later }
        details:
          type: object
          description: >-
            For FUTURE_REJECTED: key, generation, code, message and producer of the rejected future. For TIMED_OUT: expired, if the cause is a
            TTL or deadline, and not the request's timeout
    Status:
      type: object
      required: [connected, server, cluster_id, principal, revision, since, queue, cache, prefetched, version]
      properties:
        connected: { type: boolean, description: Whether a server answers the relay }
        server: { type: [string, 'null'] }
        cluster_id: { type: [string, 'null'] }
        cluster_formed:
          { type: boolean, description: Whether the relay has ever seen this cluster with a leader }
        servers:
          {
            type: array,
            items: { type: string },
            description: The addresses that the cluster last advertised,
          }
        principal: { type: [string, 'null'] }
        revision: { type: [integer, 'null'], description: The latest revision that the relay has seen }
        since: { type: string, format: date-time, description: When `connected` last changed }
        queue:
          type: object
          properties: { entries: { type: integer }, bytes: { type: integer }, oldest_ms: { type: integer } }
        cache: { type: object, properties: { entries: { type: integer }, bytes: { type: integer } } }
        prefetched: { type: integer, description: The number of followed keys }
        version: { type: string }
        damage:
          type: object
          description: Present after the relay has found its directory damaged, until an operator removes the report
          required: [lost_writes, message]
          properties:
            lost_writes:
              { type: [integer, 'null'], description: Accepted writes that are lost; null if unknown }
            message: { type: string }
        last_error: { type: object, properties: { code: { type: string }, message: { type: string } } }
