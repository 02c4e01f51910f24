/** Every command that accepts --json prints JSON, and nothing else, on standard output. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { initCluster } from '../../src/cli/cluster/cluster-directory.ts';
import type { OutlinedCommand } from '../../src/cli/command/completion/outline.ts';
import type { CommandClient } from '../../src/cli/index.ts';
import { outputIsGone } from '../../src/orchestration/plans/model/index.ts';
import type { OutputClient } from '../../src/orchestration/outputs/index.ts';
import { printedStream } from '../support/printed-stream.ts';
import { nodeRecordOf, catalogKey, FakeCluster } from './runs/support.ts';
import { nowMs, runCommand, temporaryDirectory } from './support/command.ts';
import { clientWith, three } from './support/members.ts';

const directory = temporaryDirectory();
const files = {
  'ask.yaml': 'steps: [{ name: ask, approve: Go on? }]',
  'id.yaml': 'steps: [{ name: id, command: id, targets: web1 }]',
  's.sh': 'true',
};
beforeAll(async () => {
  for (const [name, text] of Object.entries(files)) writeFileSync(join(directory.path, name), text);
  await initCluster({ directory: join(directory.path, 'c'), servers: 1, hosts: [], basePort: 7421, nowMs });
});
afterAll(() => directory.remove());

const asking = 'plan run ./ask.yaml --no-wait';
const done = 'plan run ./id.yaml';
const scheduled = 'schedule add s ./id.yaml --every @daily --zone UTC';
const grouped = 'group set g web1';

/** The command lines that prepare each one come before it. */
const examples: readonly (readonly string[])[] = [
  [done],
  ['plan check ./id.yaml'],
  ['plan graph ./id.yaml'],
  [done, 'plan list'],
  [done, 'plan status'],
  [asking, 'plan cancel ask'],
  [asking, 'plan cancel ask', 'plan resume ask --yes --no-wait'],
  [asking, 'plan approve ask'],
  [asking, 'plan refuse ask'],
  [scheduled],
  ...['list', 'show s', 'run s', 'pause s', 'resume s', 'remove s'].map((verb) => [
    scheduled,
    `schedule ${verb}`,
  ]),
  [grouped],
  ...['show g', 'list', 'delete g'].map((verb) => [grouped, `group ${verb}`]),
  ['run web1'],
  [done, 'rerun web1 --yes'],
  ['restart web1'],
  ['reboot web1'],
  ['cancel web1'],
  ['command run id --nodes web1'],
  ['script run s.sh --nodes web1'],
  ['task run futurestore::patch --nodes web1'],
  ['task show --modulepath .'],
  [done, 'output id'],
  ['runs'],
  ['nodes'],
  ['waits'],
  ['declare k'],
  ['resolve k v'],
  ['reject k --message no'],
  ['resolve k v', 'delete k'],
  ['resolve k v', 'get k'],
  ['resolve k v', 'await k'],
  ['list **'],
  ['member list'],
  ['status'],
  [`acl apply ${join(directory.path, 'c', 'policy.yaml')}`],
  ['acl get'],
  ['acl revoke agents:web1'],
  ['acl restore agents:web1'],
  ['member remove 3 --no-wait'],
  ['touch k --ttl 1h'],
  [`cert issue web9 --dir ${join(directory.path, 'c')}`],
  ['acl revocations'],
];

/** These need a cluster or files of their own, so their own test files run them with --json. */
const testedElsewhere = new Set([
  'init',
  'server',
  'cert list',
  'cert renew',
  'check-config',
  'doctor',
  'bench',
  'net check',
  'drain',
  'rebalance',
  'transfer-leader',
  'member promote',
  'member replace',
  'acl check',
  'acl diff',
  'acl upgrade',
  'snapshot verify',
  'snapshot restore',
  'snapshot new-key',
  'watch',
  'claim',
  'turns',
]);

const policies = { realms: { agents: { tls: { issuer: '', identity: 'cn' } } }, policies: {}, bindings: [] };

const clientOf = (cluster: FakeCluster): Partial<CommandClient> & OutputClient => ({
  ...cluster.client,
  ...clientWith([three]),
  openStream: async (request) =>
    request.order.endsWith('.1')
      ? printedStream(request, ['root\n'], '')
      : printedStream(request, [], outputIsGone),
  waits: () => Promise.resolve({ awaits: [], silent: [], next: undefined }),
  access: () =>
    Promise.resolve({ revision: 1, document: Buffer.from(JSON.stringify(policies)), revocations: [] }),
  batch: (operations, options) =>
    operations[0]?.kind === 'touch'
      ? Promise.resolve({
          revision: 1,
          results: [{ state: 'resolved', generation: 1, revision: 1, unchanged: false }],
        })
      : (cluster.client.batch?.(operations, options) ?? Promise.reject(new Error('no batch'))),
  removeMember: () => Promise.resolve(),
  revoke: () => Promise.resolve({ revision: 1, unchanged: false }),
  restore: () => Promise.resolve({ revision: 1, unchanged: false }),
  applyPolicies: () => Promise.resolve({ revision: 1, unchanged: false }),
});

const newCluster = (): Partial<CommandClient> => {
  const takes = ['agent', 'restart', 'reboot', 'command', 'script', 'task'] as const;
  return clientOf(new FakeCluster({ web1: nodeRecordOf({ takes, knows: takes, catalogKey }) }));
};

const run = (line: string, client: Partial<CommandClient>) =>
  runCommand(line.split(' '), { client, workingDirectory: directory.path });

test.each(examples.map((lines) => [lines.at(-1) ?? '', lines.slice(0, -1)] as const))(
  '%s',
  async (line, before) => {
    const client = newCluster();
    for (const one of before) expect(await run(one, client)).toMatchObject({ code: 0 });
    const { code, stdout, stderr } = await run(`${line} --json`, client);
    expect(code, stderr).toBe(0);
    expect(JSON.parse(stdout)).toBeTypeOf('object');
  },
);

const withJson = ({ commands }: OutlinedCommand, above = ''): readonly string[] =>
  commands.flatMap((command) => [
    ...(command.options.some(({ names }) => names.includes('--json')) ? [above + command.name] : []),
    ...withJson(command, `${above}${command.name} `),
  ]);

test('any other command prints JSON or nothing, also when it fails', async () => {
  const all = withJson(JSON.parse((await runCommand(['outline'])).stdout) as OutlinedCommand);
  const others = all.filter(
    (name) =>
      !testedElsewhere.has(name) && !examples.some((lines) => `${lines.at(-1)} `.startsWith(`${name} `)),
  );
  expect(all).toContain('schedule add');
  for (const name of others) {
    const { stdout } = await run(`${name} --json`, newCluster());
    expect(JSON.parse(stdout === '' ? '{}' : stdout), name).toBeTypeOf('object');
  }
});
