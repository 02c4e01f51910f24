# The members can read each other's peer URLs, and the settings that the first member publishes for the fourth.
realms:
  agents: { tls: { issuer: ca/agents.pem, identity: cn }, vars: { node: cn } }
policies:
  agent:
    - allow: [get, await, subscribe]
      on: ['nodes/${node}/**', 'nodes/*/run', 'nodes/*/out/etcd/**']
    - allow: [declare, resolve, reject, touch, delete]
      on: ['nodes/${node}/out/**', 'nodes/${node}/run']
  admin:
    - allow: ['*']
      on: '**'
    - allow: [cluster.status]
bindings:
  - { realm: agents, policies: [agent] }
  - { realm: agents, principal: admin, policies: [admin] }
