/** The text of the files that `init` and `cert` write, with comments for administrators who edit them. */

/** A name, path or URL, such as `../ca/servers.pem` or `wss://host:7400`. It neither starts with a digit nor ends with a colon. */
const plainWord = /^[A-Za-z./][A-Za-z0-9_./-]*(:[A-Za-z0-9_./-]+)*$/;
const yamlKeyword = /^(true|false|null|yes|no|on|off|y|n)$/i;

/** A YAML scalar, quoted if YAML could read it as something other than this text. */
const scalar = (text: string): string =>
  plainWord.test(text) && !yamlKeyword.test(text) ? text : JSON.stringify(text);

/** A client's profile. Its paths are relative to the file. */
export const profileText = (profile: {
  readonly endpoints: readonly string[];
  readonly ca: string;
  readonly cert: string;
  readonly key: string;
  readonly owner: string;
}): string => `# The profile of ${profile.owner}: the servers, and the certificate to connect with. Paths are relative to this file.
endpoints:
${profile.endpoints.map((endpoint) => `  - ${scalar(endpoint)}\n`).join('')}# The CA of the servers, and this client's own certificate and private key.
ca: ${scalar(profile.ca)}
cert: ${scalar(profile.cert)}
key: ${scalar(profile.key)}
`;

export interface PlannedMember {
  readonly id: number;
  readonly name: string;
  /** host:port */
  readonly peers: string;
  /** wss://host:port */
  readonly agentsUrl: string;
}

export interface PlannedServer extends PlannedMember {
  readonly agentsListen: string;
  readonly peersListen: string;
  readonly adminListen: string;
}

/** One line of cluster.members. */
export const memberLine = ({ id, name, peers, agentsUrl }: PlannedMember): string =>
  `    - { id: ${id}, name: ${scalar(name)}, peers: ${scalar(peers)}, agents: ${scalar(agentsUrl)} }\n`;

const joinLines = `# The server was added to a running cluster: while its data directory is empty, it fetches the data from the other servers.
join: true
`;

const hostOf = (peers: string): string => peers.slice(0, peers.lastIndexOf(':'));

const sharesMachine = (self: PlannedMember, members: readonly PlannedMember[]): boolean =>
  members.some(({ id, peers }) => id !== self.id && hostOf(peers) === hostOf(self.peers));

const sharedMachineLines = `# Several servers share this machine's processors, so none of them starts extra threads for agents.
gateway: { workers: 0 }
`;

/** The server.yaml of one server. `join`: it is added to a running cluster. */
export const serverText = (
  clusterId: string,
  members: readonly PlannedMember[],
  self: PlannedServer,
  join: boolean,
): string => `# One server of the cluster. Paths are relative to this file.
# All settings and their meaning: futurestore server --print-settings
cluster:
  # This section is the same on all servers.
  id: ${JSON.stringify(clusterId)}
  members:
${members.map(memberLine).join('')}
# The id of this server in cluster.members.
member: ${self.id}
data: data
${join ? joinLines : ''}
# Where agents connect.
agents: { listen: ${scalar(self.agentsListen)}, cert: server.pem, key: server.key }
# Where the other servers connect.
peers: { listen: ${scalar(self.peersListen)}, ca: ../ca/servers.pem, cert: peer.pem, key: peer.key }
# /livez, /readyz and /metrics, without TLS.
admin: { listen: ${scalar(self.adminListen)} }

policy: ../policy.yaml

election_timeout: 1s
log: { level: info }
${sharesMachine(self, members) ? sharedMachineLines : ''}`;

/** How the nodes of a Puppet CA get in. */
export interface PuppetRealm {
  /** Whether there is a revocation list. */
  readonly hasList: boolean;
  /** The certname of the Puppet server, if it is known. */
  readonly server: string | undefined;
}

const puppetRealmLines = ({
  hasList,
}: PuppetRealm): string => `  # Nodes, identified by their Puppet certificates.
  puppet:
    tls: { issuer: ca/puppet.pem, identity: cn${hasList ? ', crl: ca/puppet-crl.pem' : ''} }
    vars: { node: cn, role: "extension:pp_role" }
`;

const puppetServerLines = `  # The Puppet server reads the orders for which it compiles catalogs, and values for Hiera.
  puppet-server:
    - allow: [get, await, list, subscribe]
      on: ["nodes/*/orders/**", "nodes/*/out/**"]
`;

const puppetBindingLines = ({ server }: PuppetRealm): string => {
  const nodesLine = '  - { realm: puppet, policies: [agent] }\n';
  if (server === undefined) return nodesLine;
  return `${nodesLine}  - { realm: puppet, principal: ${scalar(server)}, policies: [puppet-server] }\n`;
};

/** With Puppet, nodes may also read each other's certificates and values. */
const puppetReadPatterns = '"nodes/*/relay/certificate", ';
const puppetReadLines = `    # To read another node's sensitive value, a node must be in its sealed_for, or have a rule without sensitive: false.
    - { allow: [get, await, list, subscribe], on: "nodes/*/out/**", sensitive: false }
`;

/** The policies of a new cluster. */
export const policyText = (
  puppet?: PuppetRealm,
): string => `# Access policies. Everything is denied unless a policy allows it; deny overrides allow.
# In a pattern, * matches one segment, and a final ** matches one or more. \${node} is the agent's own name.
realms:
  # Agents with a certificate issued by ca/agents.pem. The CN is the agent's name.
  agents:
    tls: { issuer: ca/agents.pem, identity: cn }
    vars: { node: cn }
${puppet === undefined ? '' : puppetRealmLines(puppet)}
policies:
  agent:
    - allow: [get, await, list, subscribe]
      on: ["nodes/\${node}/**", ${puppet === undefined ? '' : puppetReadPatterns}"shared/**"]
${puppet === undefined ? '' : puppetReadLines}    - allow: [declare, resolve, reject, touch, delete]
      on:
        - "nodes/\${node}/out/**"
        # The node's Puppet runs, waits, turns, node record and order results.
        - "nodes/\${node}/run"
        - "nodes/\${node}/runs/*"
        - "nodes/\${node}/waiting/**"
        - "nodes/\${node}/turns/**"
        - "nodes/\${node}/classes"
        - "nodes/\${node}/relay"
        - "nodes/\${node}/relay/connection"
        - "nodes/\${node}/relay/certificate"
        - "nodes/\${node}/orders/*/*/result"
${puppet?.server === undefined ? '' : puppetServerLines}  admin:
    - allow: ["*"]
      on: "**"
    # No wildcard includes these verbs.
    - allow: [cluster.status, cluster.drain, cluster.rebalance, member.list, member.change, snapshot.save]
    - allow: [acl.get, acl.change]

bindings:
  - { realm: agents, policies: [agent] }
  - { realm: agents, principal: admin, policies: [admin] }
${puppet === undefined ? '' : puppetBindingLines(puppet)}`;
