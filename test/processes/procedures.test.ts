/**
 * The plans of examples/procedures, with a real server and real relays. Their programs are the stand-ins in `procedures/`, which record each
 * violation of the procedure's safety rule. Six nodes play all roles. They accept only commands, so no plan can reboot this machine.
 */
import {
  copyFileSync,
  cpSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { join, resolve } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { isLong, onlyInLongRuns } from '../support/length.ts';
import { OrderNodes } from '../support/order-nodes.ts';
import { ProcessCluster, run, type CommandResult } from '../support/process-cluster.ts';

const plans = resolve('examples', 'procedures');
const standIns = resolve('test', 'processes', 'procedures');
const programs =
  `mute-alerts unmute-alerts drain-server enable-server install-version shop-is-healthy patroni-role patroni-reads
  patroni-wait-for patronictl ceph ceph-wait-for vm-snapshot install-updates kubeadm kubectl es-allocation es-wait-for`.split(
    /\s+/,
  );

const web = ['web1', 'web2', 'web3'];
const five = ['lb1', 'lb2', ...web];
const each = (fact: string, nodes: readonly string[]): string[] => nodes.map((node) => `${fact}.${node}`);

interface Procedure {
  readonly name: string;
  readonly parameters: readonly string[];
  /** The stand-ins' facts at the start. */
  readonly before?: readonly string[];
  /** Their facts after a complete run. */
  readonly after: readonly string[];
  /** Their facts after a run in which the update of web2 has failed. */
  readonly halfWay: readonly string[];
  /** The call that disrupts a node, and that a resumed run must not repeat where it has succeeded. */
  readonly update: RegExp;
  /** A plausible mistake in one file, and what the stand-ins record for it when web2 fails. */
  readonly mistake: {
    readonly file: string;
    readonly from: string;
    readonly to: string;
    readonly is: string;
  };
}

const patroni: Procedure = {
  name: 'patroni',
  parameters: ['version=2', 'members=web*'],
  before: ['leader.web3'],
  after: ['leader.web2', ...each('updated', web)],
  halfWay: ['leader.web3', 'updated.web1', 'down.web2', 'no-reads.web2'],
  update: /install-version/,
  mistake: {
    file: 'patroni',
    from: 'when: role.output == replica',
    to: 'max_failures: 1',
    is: 'web3: switched over while a member was down',
  },
};

const patching: Procedure = {
  name: 'os_patching',
  parameters: ['first=web*', 'second=lb*', 'reboot=false', 'failures=0'],
  after: [...each('tried', five), ...each('updated', five)],
  halfWay: [...each('tried', web), ...each('updated', ['web1', 'web3']), 'snapshot.web2'],
  update: /install-updates/,
  mistake: {
    file: 'os_patching_node',
    from: 'reboot: $reboot',
    to: 'catch_errors: true',
    is: 'web2: lost its snapshot after a failed update',
  },
};

const kubeadmFacts = [...each('kubeadm', five), ...each('configured', five)];

const procedures: readonly Procedure[] = [
  {
    name: 'web',
    parameters: ['version=2'],
    after: each('updated', web),
    halfWay: ['updated.web1', 'down.web2', 'drained-lb1.web2', 'drained-lb2.web2'],
    update: /install-version/,
    mistake: {
      file: 'web_server',
      from: 'targets: lb*',
      to: 'targets: lb1',
      is: 'web1: restarted while it got requests',
    },
  },
  patroni,
  {
    name: 'ceph',
    parameters: ['version=2', 'monitors=lb*', 'osds=web*', 'admin=lb1'],
    after: [...each('updated', five), 'release-required'],
    halfWay: [...each('updated', ['lb1', 'lb2', 'web1']), 'down.web2'],
    update: /install-version/,
    mistake: {
      file: 'ceph',
      from: 'parameters:',
      to: 'lockstep: false\nparameters:',
      is: 'web3: went down while another node was down',
    },
  },
  patching,
  {
    name: 'kubeadm',
    parameters: ['version=2', 'first=lb1', 'control_plane=lb*', 'workers=web*'],
    after: [...kubeadmFacts, ...each('updated', five)],
    halfWay: [...kubeadmFacts, ...each('updated', ['lb1', 'lb2', 'web1']), 'down.web2', 'drained.web2'],
    update: /install-version kubelet/,
    mistake: {
      file: 'kubeadm',
      from: '{ node: $workers }',
      to: '{ node: $workers }\n    max_failures: 1',
      is: 'lb1: drained web3 while another node was drained',
    },
  },
  {
    name: 'elasticsearch',
    parameters: ['version=2', 'nodes=web*'],
    after: each('updated', web),
    halfWay: ['updated.web1', 'down.web2', 'recovering.web2'],
    update: /install-version/,
    mistake: {
      file: 'elasticsearch_node',
      from: 'es-wait-for green',
      to: 'es-wait-for joined',
      is: 'web2: restarted before the cluster was green',
    },
  },
];

let cluster: ProcessCluster;
let nodes: OrderNodes;

const site = (...parts: readonly string[]): string => cluster.path('site', ...parts);
const linesOf = (file: string): string[] => readFileSync(site(file), 'utf8').split('\n').filter(Boolean);
const add = (fact: string): void => writeFileSync(site(fact), '');
const futurestore = (...words: readonly string[]): Promise<CommandResult> =>
  run([...words, '--profile', cluster.path('admin.yaml')]);

beforeAll(async () => {
  cluster = await ProcessCluster.start({ servers: 1 });
  nodes = new OrderNodes(cluster);
  const bin = cluster.path('bin');
  mkdirSync(bin);
  for (const program of programs) symlinkSync(join(standIns, 'stand-in.sh'), join(bin, program));
  const client = await cluster.connect();
  const environment = [`PATH=${bin}:${process.env['PATH'] ?? ''}`, `SITE=${site()}`];
  await Promise.all(
    [...five, 'mon1'].map((node) =>
      nodes.add(node, client, { orders: { take: ['command'] } }, ['env', ...environment, `NODE=${node}`]),
    ),
  );
  // This machine may have a real kubectl or ceph.
  const findsStandIns = programs.map((name) => `[ "$(command -v ${name})" = '${join(bin, name)}' ]`);
  const { code, stdout } = await futurestore('command', 'run', findsStandIns.join(' && '), '--nodes', 'web1');
  if (code !== 0) throw new Error(`the nodes do not find the stand-ins first: ${stdout}`);
});

afterAll(async () => {
  await nodes?.close();
  await cluster?.close();
});

const start = (
  { name, parameters, before = [] }: Procedure,
  broken: readonly string[],
  directory = plans,
): Promise<CommandResult> => {
  rmSync(site(), { recursive: true, force: true });
  mkdirSync(site());
  copyFileSync(join(standIns, `${name}.sh`), site('rules'));
  for (const fact of ['calls', 'violations', ...before, ...each('broken', broken)]) add(fact);
  return futurestore('plan', 'run', join(directory, `${name}.yaml`), ...parameters);
};

const repairAndResume = (runOrPlan: string, node: string): Promise<CommandResult> => {
  rmSync(site(`broken.${node}`));
  add('calls');
  return futurestore('plan', 'resume', runOrPlan);
};

const expectEnd = (result: CommandResult, code: number, facts: readonly string[]): void => {
  const found = readdirSync(site()).filter((file) => !/^(rules|calls|violations|broken\..*)$/.test(file));
  expect(
    { code: result.code, violations: linesOf('violations'), facts: found.toSorted() },
    [result.stdout, result.stderr, ...linesOf('calls')].join('\n'),
  ).toEqual({ code, violations: [], facts: facts.toSorted() });
};

const updatedNodes = ({ update }: Procedure): string[] =>
  linesOf('calls').flatMap((call) => (update.test(call) ? call.split(':', 1) : []));

describe.each(procedures)('$name', (procedure) => {
  const { after, halfWay, mistake } = procedure;

  test('updates each node once, safely and without a warning', async ({ skip }) => {
    skip(!isLong, onlyInLongRuns);
    const result = await start(procedure, []);
    expectEnd(result, 0, after);
    expect(result.stderr).toBe('');
    expect(each('updated', updatedNodes(procedure)).toSorted()).toEqual(
      after.filter((fact) => fact.startsWith('updated.')),
    );
  });

  test('is safe and cleans up if a node fails half-way, and a resumed run does only the rest', async () => {
    expectEnd(await start(procedure, ['web2']), 3, halfWay);
    expectEnd(await repairAndResume(procedure.name, 'web2'), 0, after);
    expect(each('updated', updatedNodes(procedure)).toSorted()).toEqual(
      after.filter((fact) => fact.startsWith('updated.') && !halfWay.includes(fact)),
    );
  });

  test('has stand-ins that catch a wrong plan', async ({ skip }) => {
    skip(!isLong, onlyInLongRuns);
    const directory = cluster.path('wrong', procedure.name);
    cpSync(plans, directory, { recursive: true });
    const file = join(directory, `${mistake.file}.yaml`);
    writeFileSync(
      file,
      readFileSync(file, 'utf8').replace(mistake.from, () => mistake.to),
    );
    const { stdout, stderr } = await start(procedure, ['web2'], directory);
    expect(linesOf('violations'), stdout + stderr).toContain(mistake.is);
  });
});

test('os_patching continues after a tolerated failure, and that machine is unmuted but keeps its snapshot', async ({
  skip,
}) => {
  skip(!isLong, onlyInLongRuns);
  const parameters = patching.parameters.filter((parameter) => parameter !== 'failures=0');
  const facts = [...patching.after.filter((fact) => fact !== 'updated.web2'), 'snapshot.web2'];
  expectEnd(await start({ ...patching, parameters }, ['web2']), 0, facts);
});

describe('patroni, resumed with other roles', () => {
  const updated = each('updated', web);

  /** The plan's name may also fit the failed runs of other tests. */
  const idToResume = ({ stdout, stderr }: CommandResult): string =>
    /To resume: .* (\d{8}-\d{4}-\w+)/.exec(stdout + stderr)?.[1] ?? 'no ID';

  const failHalfWay = async (procedure: Procedure, node: string): Promise<string> => {
    const result = await start(procedure, [node]);
    expectEnd(result, 3, procedure.halfWay);
    return idToResume(result);
  };

  test('after a failover, the former leader is updated too', async ({ skip }) => {
    skip(!isLong, onlyInLongRuns);
    const id = await failHalfWay(patroni, 'web2');
    rmSync(site('leader.web3'));
    add('leader.web1');
    expectEnd(await repairAndResume(id, 'web2'), 0, [...updated, 'leader.web2']);
  });

  test('if the failed member has become the leader, the run stops before a second one loses its reads', async ({
    skip,
  }) => {
    skip(!isLong, onlyInLongRuns);
    const id = await failHalfWay(patroni, 'web2');
    for (const fact of ['leader.web3', 'down.web2']) rmSync(site(fact));
    add('leader.web2');
    const resumed = await repairAndResume(id, 'web2');
    expectEnd(resumed, 3, ['leader.web2', 'updated.web1', 'no-reads.web2']);
    expect(resumed.stdout + resumed.stderr).toContain(
      'put it back in service, and start a new run; resume that one if it stops for the node',
    );
    rmSync(site('no-reads.web2'));
    const again = await start({ ...patroni, before: ['leader.web2', 'updated.web1'] }, []);
    expectEnd(again, 3, ['leader.web2', 'updated.web1']);
    expect(again.stdout).toContain('has left web2 half-way');
    expectEnd(await futurestore('plan', 'resume', idToResume(again)), 0, [...updated, 'leader.web1']);
  });

  test('after the old leader has failed, no leader is restarted', async ({ skip }) => {
    skip(!isLong, onlyInLongRuns);
    const halfWay = ['leader.web2', 'updated.web2', 'updated.web3', 'down.web1', 'no-reads.web1'];
    const id = await failHalfWay({ ...patroni, before: ['leader.web1'], halfWay }, 'web1');
    expectEnd(await repairAndResume(id, 'web1'), 0, [...updated, 'leader.web1']);
  });
});
