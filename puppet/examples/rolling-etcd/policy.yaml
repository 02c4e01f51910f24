# The default policies. The members can read each other's peer URLs.
realms:
  agents: { tls: { issuer: ca/agents.pem, identity: cn }, vars: { node: cn } }
policies:
  agent:
    - allow: [get, await, list, subscribe]
      on: ['nodes/${node}/**', 'nodes/*/out/etcd/**']
    - allow: [declare, resolve, reject, touch, delete]
      on:
        - 'nodes/${node}/out/**'
        - 'nodes/${node}/run'
        - 'nodes/${node}/runs/*'
        - 'nodes/${node}/waiting/**'
        - 'nodes/${node}/classes'
        - 'nodes/${node}/relay'
        - 'nodes/${node}/relay/connection'
        - 'nodes/${node}/relay/certificate'
        - 'nodes/${node}/orders/*/*/result'
  admin:
    - allow: ['*']
      on: '**'
    - allow: [cluster.status]
bindings:
  - { realm: agents, policies: [agent] }
  - { realm: agents, principal: admin, policies: [admin] }
