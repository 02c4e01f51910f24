# Only workers can read the join details that the control plane publishes.
realms:
  agents: { tls: { issuer: ca/agents.pem, identity: cn }, vars: { node: cn } }
policies:
  agent:
    - allow: [get, await, subscribe]
      on: ['nodes/${node}/**', 'nodes/*/run']
    - allow: [declare, resolve, reject, touch, delete]
      on: ['nodes/${node}/out/**', 'nodes/${node}/run']
  worker:
    - allow: [get, await, subscribe]
      on: nodes/cp1/out/join/*
  admin:
    - allow: ['*']
      on: '**'
    - allow: [cluster.status]
bindings:
  - { realm: agents, policies: [agent] }
  - { realm: agents, principal: worker1, policies: [worker] }
  - { realm: agents, principal: worker2, policies: [worker] }
  - { realm: agents, principal: admin, policies: [admin] }
