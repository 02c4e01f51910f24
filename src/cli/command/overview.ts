/** The text of `futurestore --help`. It is plain data, so printing it loads no command. */

interface ListedCommand {
  readonly name: string;
  readonly summary: string;
  /** Command lines, without the program's name. */
  readonly examples?: readonly string[];
}

interface HelpGroup {
  readonly heading: string;
  readonly commands: readonly ListedCommand[];
}

/** Groups and commands are ordered by how often they are used. */
export const helpGroups: readonly HelpGroup[] = [
  {
    heading: 'Read and write futures',
    commands: [
      { name: 'get', summary: 'print the current value of a key', examples: ['get db/url'] },
      {
        name: 'await',
        summary: 'wait until keys have values, then print them',
        examples: ['await db/url --timeout 5m'],
      },
      {
        name: 'resolve',
        summary: 'set the value of a key',
        examples: ['resolve db/url postgres://db1/shop'],
      },
      { name: 'list', summary: 'list the keys that match a pattern', examples: ["list 'db/*' --values"] },
      { name: 'watch', summary: 'print changes to keys as they happen', examples: ["watch 'db/*'"] },
      {
        name: 'sync',
        summary: 'keep files in step with keys, and run a command on changes',
        examples: ["sync 'db/*' --file db.json -- systemctl reload shop"],
      },
      { name: 'declare', summary: 'announce that a key will get a value' },
      { name: 'reject', summary: 'mark a key as failed, so that clients stop waiting for it' },
      { name: 'delete', summary: 'delete a key, or all keys that match a pattern' },
      { name: 'claim', summary: 'elect one of several clients: the first to claim a key wins' },
      { name: 'touch', summary: 'reset the time to live of a key' },
    ],
  },
  {
    heading: 'Run work on nodes',
    commands: [
      { name: 'run', summary: 'run the Puppet agent, or apply a class', examples: ["run 'web*' --noop"] },
      { name: 'command', summary: 'run a shell command', examples: ["command run uptime --nodes 'web*'"] },
      {
        name: 'task',
        summary: 'run or list the tasks of Puppet modules',
        examples: ['task run package action=status name=nginx --nodes web1'],
      },
      { name: 'script', summary: 'upload a local script and run it' },
      { name: 'file', summary: 'copy files to and from nodes' },
      { name: 'restart', summary: 'restart a service or the relay' },
      { name: 'reboot', summary: 'reboot nodes one at a time', examples: ["reboot 'web*' --if-required"] },
      { name: 'output', summary: 'print the full output of a run' },
      { name: 'rerun', summary: "execute each node's most recent work again (see also: reruns)" },
      { name: 'cancel', summary: 'cancel plan runs, or the orders of individual nodes' },
    ],
  },
  {
    heading: 'Orchestrate changes',
    commands: [
      {
        name: 'plan',
        summary: 'check, run, approve and resume plans',
        examples: ['plan run release version=2.4', 'plan status release --follow'],
      },
      {
        name: 'schedule',
        summary: 'run plans at a set time, once or repeatedly',
        examples: ["schedule add nightly release --every '0 3 * * *'"],
      },
      {
        name: 'turn',
        summary: 'run a command on only a few nodes at a time',
        examples: ['turn galera -- systemctl restart mysql'],
      },
      { name: 'group', summary: 'manage named groups of nodes' },
      { name: 'bolt', summary: 'let Bolt or OpenBolt use relays instead of SSH', examples: ['bolt setup'] },
    ],
  },
  {
    heading: 'Monitor and troubleshoot',
    commands: [
      {
        name: 'status',
        summary: 'show the servers, the leader and replication progress',
        examples: ['status'],
      },
      {
        name: 'nodes',
        summary: 'list nodes with their connection status and last Puppet run',
        examples: ['nodes role=web'],
      },
      {
        name: 'waits',
        summary: 'show which clients wait for which keys, and why',
        examples: ['waits --stuck'],
      },
      { name: 'dashboard', summary: 'open the web dashboard' },
      { name: 'runs', summary: 'list Puppet runs, and the nodes that use outdated values' },
      { name: 'reruns', summary: 'show, pause or resume automatic Puppet reruns' },
      { name: 'events', summary: 'list who started, approved, refused or cancelled runs' },
      { name: 'turns', summary: 'show which nodes hold a turn or wait for one' },
      { name: 'check-config', summary: 'validate a configuration, policy or certificate file' },
      { name: 'doctor', summary: 'check a node or server end to end, and print what to fix' },
      { name: 'bench', summary: 'measure whether the cluster is fast enough' },
    ],
  },
  {
    heading: 'Set up a cluster',
    commands: [
      { name: 'dev', summary: 'run a development cluster on this machine', examples: ['dev'] },
      {
        name: 'init',
        summary: "create a cluster's certificates and configuration",
        examples: ['init cluster --host fs1 fs2 fs3'],
      },
      { name: 'host-files', summary: 'print the files that a server or node needs, for tar' },
      { name: 'server', summary: 'run a server', examples: ['server --config cluster/server-1/server.yaml'] },
      { name: 'relay', summary: "run a node's relay" },
      { name: 'console', summary: 'serve the dashboard and an API to a team, with logins' },
      { name: 'puppetdb', summary: 'include nodes that have no relay, using PuppetDB' },
    ],
  },
  {
    heading: 'Manage access',
    commands: [
      {
        name: 'user',
        summary: 'add and remove administrators and viewers',
        examples: ['user add alice --role admin'],
      },
      { name: 'cert', summary: 'issue, list and renew certificates', examples: ['cert renew --dir cluster'] },
      { name: 'whoami', summary: 'show your identity and what you may do' },
      { name: 'login', summary: 'use the identity that you have in a console' },
      { name: 'logout', summary: 'end that session' },
      { name: 'acl', summary: 'manage access policies and revocations' },
    ],
  },
  {
    heading: 'Maintain a cluster',
    commands: [
      {
        name: 'snapshot',
        summary: 'back up and restore the store',
        examples: ['snapshot save backup.snapshot'],
      },
      { name: 'export', summary: 'print keys as JSON, from the cluster or a snapshot' },
      { name: 'import', summary: 'write the keys of an export' },
      { name: 'sizes', summary: 'show the largest prefixes and keys' },
      { name: 'member', summary: 'list, add, remove and replace servers', examples: ['member list'] },
      { name: 'drain', summary: 'move clients and leadership off a server' },
      { name: 'rebalance', summary: 'spread clients evenly over the servers' },
      { name: 'transfer-leader', summary: 'make another server the leader' },
      { name: 'update', summary: 'update relays to the version of this command' },
    ],
  },
  {
    heading: 'Other commands',
    commands: [
      { name: 'net', summary: 'check, simulate and convert Petri nets' },
      { name: 'completion', summary: 'print a shell completion script' },
      { name: 'help', summary: 'print the options of a command', examples: ['help plan'] },
    ],
  },
];

const entry = (name: string, text: string): string => `  ${name.padEnd(17)}${text}\n`;

const groupText = ({ heading, commands }: HelpGroup): string => {
  const entries = commands.map(({ name, summary }) => entry(name, summary));
  const lines = commands.flatMap(({ examples = [] }) =>
    examples.map((line) => `    $ futurestore ${line}\n`),
  );
  return `${heading}:\n${entries.join('')}\n${lines.join('')}\n`;
};

export const overview = (): string => `Usage: futurestore <command> [options]

A replicated store of futures (keys that will get a value), and an orchestrator
for the nodes that use them.

${helpGroups.map(groupText).join('')}Options:
${entry('-h, --help', 'print this help')}${entry('--version', 'print the version')}
Exit codes:
  0  success                           6  cluster unavailable
  1  any other error                   7  conflict, or membership change refused
  2  usage or configuration error      8  no such key, or no value yet
  3  future rejected, or run failed    9  data is unsafe to use
  4  timed out                        10  run cancelled
  5  permission denied
`;
