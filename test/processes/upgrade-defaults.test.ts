/** Runs, schedules, and published and signed plans keep their defaults across an upgrade from the last release, and a rollback to it. */
import { writeFileSync } from 'node:fs';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { makeOperatorKey } from '../../src/orchestration/work/index.ts';
import { buildOf, previousRelease, type OtherBuild } from '../support/other-build.ts';
import { playNode } from '../support/played-node.ts';
import { command, eventually, ProcessCluster, run } from '../support/process-cluster.ts';
import { PuppetAgents } from '../support/puppet-agents.ts';

const step = (name: string, targets: string, more = ''): string =>
  `{ name: ${name}, apply: shop, targets: [${targets}]${more} }`;
const backup = step('first', 'web1, broken', ', max_failures: 1');

/** The work of the node `broken` always fails, and `signing` demands signatures. */
const plans = {
  plain: `steps: [${step('first', 'web1, broken')}, ${step('second', 'web1')}]`,
  signed: JSON.stringify({ steps: [{ name: 'sub', plan: 'sub' }] }),
  sub: `steps: [${step('first', 'signing, broken')}, ${step('second', 'signing')}]`,
  tolerant: `lockstep: true\nsteps: [${backup}, ${step('second', 'web1, broken')}]`,
  asking: `steps: [{ name: ask, approve: Continue? }, ${step('first', 'web1, broken')}, ${step('second', 'web1')}]`,
  sparing: `steps: [{ name: ask, approve: Continue? }, ${backup}, ${step('second', 'web1, broken')}]`,
};

let build: OtherBuild | string = 'not looked for';
let cluster: ProcessCluster | undefined;
let agents: PuppetAgents | undefined;

beforeAll(async () => {
  build = await buildOf(previousRelease);
}, 1_200_000);

afterAll(async () => {
  await agents?.close();
  await cluster?.close();
  if (typeof build !== 'string') build.close();
});

interface ShownRun {
  readonly outcome?: string;
  readonly steps: readonly { readonly targets: readonly { readonly status: string }[] }[];
}

/** The statuses of the nodes in the last step. */
const lastStepOf = (json: string): string =>
  (JSON.parse(json) as ShownRun).steps
    .at(-1)
    ?.targets.map(({ status }) => status)
    .join() ?? '';

// Promise: mixed-versions
test('stored plans keep their meaning after an upgrade, and new ones after a rollback', async ({ skip }) => {
  const old = typeof build === 'string' ? skip(build) : build.command;
  const site = (cluster = await ProcessCluster.create({ servers: 1, command: old }));
  const relays = (agents = new PuppetAgents(site));
  let program = old;
  const cli = (...words: readonly string[]): ReturnType<typeof run> =>
    run([...words, '--profile', site.path('admin.yaml')], { command: program });
  const succeeding = async (...words: readonly string[]): Promise<string> => {
    const result = await cli(...words);
    expect(result, result.stderr).toMatchObject({ code: 0 });
    return result.stdout.trim();
  };
  const file = (plan: string): string => site.path(`${plan}.yaml`);
  const signing = ['--key', site.path('ops.key')];
  const switchTo = async (next: string): Promise<void> => {
    program = next;
    await site.signal(1, 'SIGTERM');
    site.startServer(1, { command: next });
    await site.ready();
    await relays.stopRelay('signing', 'SIGTERM');
    relays.startRelay('signing', undefined, [], next);
    await relays.connected('signing');
  };
  const ended = async (id: string): Promise<string> => {
    let json = '';
    await eventually(`run ${id} has ended`, async () => {
      json = (await cli('plan', 'status', id, '--json')).stdout;
      return json !== '' && (JSON.parse(json) as ShownRun).outcome !== undefined;
    });
    return lastStepOf(json);
  };
  const requested = async (plan: string): Promise<string> =>
    ended(await succeeding('plan', 'start', plan, '--no-wait'));
  /** The schedule comes last, so that the next server starts its run. Returns the id of a run that waits for an approval. */
  const storeAll = async (schedule: string): Promise<string> => {
    for (const plan of ['plain', 'tolerant']) await succeeding('plan', 'publish', file(plan));
    await succeeding('plan', 'publish', file('signed'), ...signing);
    const id = await succeeding('plan', 'run', file('asking'), '--no-wait');
    writeFileSync(file(schedule), plans.plain);
    let leadMs = 2000;
    await eventually('the schedule is added', async () => {
      const at = new Date(Date.now() + (leadMs *= 2)).toISOString().slice(0, 19).replace('T', ' ');
      const added = await cli('schedule', 'add', schedule, file(schedule), '--at', at, '--zone', 'UTC');
      if (!added.stderr.includes('in the past')) expect(added).toMatchObject({ code: 0 });
      return added.code === 0;
    });
    return id;
  };
  const outcomes = async (schedule: string, asking: string): Promise<readonly string[]> => {
    await succeeding('plan', 'approve', asking);
    return [await ended(asking), await ended(schedule), await requested('plain'), await requested('signed')];
  };

  site.startServer(1, { command: old });
  await site.ready();
  for (const [name, text] of Object.entries(plans)) writeFileSync(file(name), text);
  for (const node of ['web1', 'broken']) {
    await run(['cert', node, '--dir', site.path()], { command: old });
    (await playNode(site, node)).fails = node === 'broken' ? 'it broke' : undefined;
  }
  const { privateKey, publicKey } = makeOperatorKey();
  writeFileSync(site.path('ops.key'), privateKey);
  writeFileSync(site.path('agents', 'ops.pub'), publicKey);
  const puppet = site.path('puppet');
  writeFileSync(puppet, `#!/bin/sh\n[ "$1" = config ] && echo '${puppet}.lock' && exit\nexit 2\n`, {
    mode: 0o755,
  });
  await relays.add(
    'signing',
    '',
    `orders: { take: [apply], signed: [apply], keys: { ops: ops.pub }, puppet: '${puppet}' }\n`,
    old,
  );
  await (await site.connect()).await('nodes/signing/relay');

  const oldRun = await storeAll('before');
  await switchTo(command);
  expect(await outcomes('before', oldRun)).toEqual(['changed', 'changed', 'changed', 'changed']);
  expect(await requested('tolerant')).toBe('changed,failed');
  expect(await cli('plan', 'diff', file('plain'))).toMatchObject({
    code: 7,
    stdout: expect.stringContaining('+ lockstep: true') as string,
  });

  const sparing = await succeeding('plan', 'run', file('sparing'), '--no-wait');
  await succeeding('plan', 'publish', file('tolerant'));
  expect(await requested('tolerant')).toBe('changed,skipped');
  await succeeding('plan', 'publish', file('signed'), ...signing);
  await succeeding('plan', 'diff', file('signed'), ...signing);
  expect(await requested('signed')).toBe('skipped');
  const newRun = await storeAll('after');
  await switchTo(old);
  expect(await outcomes('after', newRun)).toEqual(['skipped', 'skipped', 'skipped', 'skipped']);
  // The last release cannot leave out a node. It runs such a plan as before, but waits with a run that has been promised this.
  expect(await requested('tolerant')).toBe('changed,failed');
  expect(await succeeding('plan', 'status', sparing)).toContain('when a newer server becomes leader');

  await switchTo(command);
  await succeeding('plan', 'approve', sparing);
  expect(await ended(sparing)).toBe('changed,skipped');
  expect(JSON.parse(await succeeding('schedule', 'show', 'after', '--json'))).toMatchObject({
    files: { after: { text: plans.plain } },
  });
}, 600_000);
