# All nodes can read addresses. Only the application servers can read the password.
realms:
  agents: { tls: { issuer: ca/agents.pem, identity: cn }, vars: { node: cn } }
policies:
  agent:
    - allow: [get, await, subscribe]
      on: ['nodes/${node}/**', 'nodes/*/run', 'nodes/*/out/address', 'nodes/*/out/serving']
    - allow: [list, declare, resolve, reject, touch, delete]
      on: 'nodes/${node}/**'
  application:
    - allow: [get, await, subscribe]
      on: nodes/db1/out/password
  admin:
    - allow: ['*']
      on: '**'
    - allow: [cluster.status]
bindings:
  - { realm: agents, policies: [agent] }
  - { realm: agents, principal: app1, policies: [application] }
  - { realm: agents, principal: app2, policies: [application] }
  - { realm: agents, principal: admin, policies: [admin] }
