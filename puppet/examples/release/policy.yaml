# The default policies. All nodes can read the shop's addresses, but only those that use the database can read its connection details.
realms:
  agents: { tls: { issuer: ca/agents.pem, identity: cn }, vars: { node: cn } }
policies:
  agent:
    - allow: [get, await, list, subscribe]
      on: ['nodes/${node}/**', 'nodes/*/out/shop/**']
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
  database:
    - allow: [get, await, subscribe]
      on: nodes/db1/out/database/service
  admin:
    - allow: ['*']
      on: '**'
    - allow: [cluster.status]
bindings:
  - { realm: agents, policies: [agent] }
  - { realm: agents, principal: db2, policies: [database] }
  - { realm: agents, principal: web1, policies: [database] }
  - { realm: agents, principal: web2, policies: [database] }
  - { realm: agents, principal: web3, policies: [database] }
  - { realm: agents, principal: admin, policies: [admin] }
