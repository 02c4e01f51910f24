# The database and the web servers can read each other's values. Only the web servers can read the password.
realms:
  agents: { tls: { issuer: ca/agents.pem, identity: cn }, vars: { node: cn } }
policies:
  agent:
    - allow: [get, await, subscribe]
      on: ['nodes/${node}/**', 'nodes/*/run']
    - allow: [declare, resolve, reject, touch, delete]
      on: ['nodes/${node}/out/**', 'nodes/${node}/run']
  database:
    - allow: [get, await, subscribe]
      on: nodes/*/out/web/address
  web:
    - allow: [get, await, subscribe]
      on: nodes/db1/out/database/*
  admin:
    - allow: ['*']
      on: '**'
    - allow: [cluster.status]
bindings:
  - { realm: agents, policies: [agent] }
  - { realm: agents, principal: db1, policies: [database] }
  - { realm: agents, principal: web1, policies: [web] }
  - { realm: agents, principal: web2, policies: [web] }
  - { realm: agents, principal: admin, policies: [admin] }
