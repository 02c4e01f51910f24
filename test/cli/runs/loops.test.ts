import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { FollowedRun } from '../../../src/orchestration/operations/index.ts';
import type { StoreClient } from '../../../src/orchestration/operations/index.ts';
import { outputSources } from '../../../src/orchestration/operations/index.ts';
import { writePlanResult } from '../../../src/orchestration/plans/records/index.ts';
import { runCommand, temporaryDirectory, type Outcome } from '../support/command.ts';
import { FakeCluster, nodeRecordOf, type Worker } from './support.ts';

const files = {
  'profile.yaml': '',
  'roll.yaml': 'steps: [{ name: web, plan: one, for_each: { node: web* }, concurrency: 2 }]',
  'one.yaml': `
parameters: { node: { type: String } }
steps:
  - { name: drain, command: drain $node, targets: lb }
  - { name: update, command: update, targets: $node }
  - { name: enable, command: enable $node, targets: lb, always: true }`,
  'careful.yaml': 'steps: [{ name: web, plan: asking, for_each: { node: web* } }]',
  'asking.yaml': `
parameters: { node: { type: String } }
steps:
  - { name: sure, approve: Update $node? }
  - { name: update, command: update, targets: $node }`,
};

const directory = temporaryDirectory();
beforeAll(() => {
  for (const [name, text] of Object.entries(files)) writeFileSync(join(directory.path, name), text);
});
afterAll(() => directory.remove());

const record = nodeRecordOf({ takes: ['command'], knows: ['command'] });
const nodes = Object.fromEntries(
  ['lb', 'web1', 'web2', 'web3', 'web4', 'web5'].map((node) => [node, record]),
);

/** `outcomes` is by 'NODE COMMAND'. All other work succeeds, and prints 'done'. */
const clusterWhere = (outcomes: Readonly<Record<string, 'fails' | 'hangs'>> = {}): FakeCluster => {
  const worker: Worker = (node, { work }) => {
    const command = work.kind === 'command' ? work.command.replaceAll("'", '') : '';
    const outcome = outcomes[`${node} ${command}`];
    if (outcome === 'hangs') return undefined;
    if (outcome === 'fails') return { outcome: 'failed', cause: 'exited with code 1', exitCode: 1, runs: [] };
    return { outcome: 'changed', output: { text: 'done', bytes: 4 }, runs: [] };
  };
  return new FakeCluster(nodes, worker);
};

/** The run's id is replaced by ID. */
const command = async (cluster: FakeCluster, line: string): Promise<Outcome> => {
  const outcome = await runCommand(line.split(' '), {
    client: cluster.client,
    workingDirectory: directory.path,
    variables: { FUTURESTORE_PROFILE: join(directory.path, 'profile.yaml') },
  });
  return { ...outcome, stdout: outcome.stdout.replaceAll(/\d{8}-\d{4}-\w{6}/g, 'ID') };
};

const inProgress = async (): Promise<FakeCluster> => {
  const cluster = clusterWhere({ 'web2 update': 'hangs', 'lb drain web3': 'hangs' });
  expect(await command(cluster, 'plan run roll.yaml --no-wait')).toMatchObject({ code: 0, stderr: '' });
  return cluster;
};

describe('a run with a loop', () => {
  test('has one row for the loop, and shows the step that each node is at', async () => {
    const { stdout } = await command(await inProgress(), 'plan status');
    expect(stdout).toMatchInlineSnapshot(`
      "roll ID running for 0s

      STEP  STATUS   NODES
      web   working  2 ordered, 2 to come, 1 changed

      NODE  STEP        STATUS   SINCE  DETAIL
      web2  web.update  ordered  0s     the node has not started yet (time limit: 10m)
      web3  web.drain   ordered  0s     on lb; the node has not started yet (time limit: 10m)
      web4  web         to come         queued: 2 at a time
      web5  web         to come         queued: 2 at a time
      web1  web         changed  0s
      "
    `);
  });

  test('says in JSON which loop and node a step belongs to', async () => {
    const { stdout } = await command(await inProgress(), 'plan status --json');
    const { steps } = JSON.parse(stdout) as { readonly steps: readonly object[] };
    expect(steps).toHaveLength(16);
    expect(steps.slice(0, 2)).toMatchObject([
      {
        name: 'web',
        isLoop: true,
        targets: [{ status: 'changed' }, { step: 'web.update@web2' }, {}, {}, {}],
      },
      { name: 'web.drain@web1', iteration: { loop: 'web', node: 'web1' }, targets: [{ node: 'lb' }] },
    ]);
  });

  test('names the missed cleanups and the nodes left half-way when it is cancelled', async () => {
    const cluster = await inProgress();
    expect((await command(cluster, 'plan cancel roll')).stdout).toBe(
      'run ID was cancelled; the cleanups web.enable@web2, web.enable@web3 did not run to the end\n',
    );
    expect((await command(cluster, 'plan status')).stdout).toMatchInlineSnapshot(`
      "roll ID was cancelled after 0s: cancelled; the cleanups web.enable@web2, web.enable@web3 did not run to the end

      STEP  OUTCOME    OK
      web   cancelled  1 of 5

      Failed or skipped:
        web: web2: cancelled: left half-way at step web.update
        web: web3: cancelled: left half-way at step web.drain
        web: web4, web5: cancelled: cancelled; the cleanups web.enable@web2, web.enable@web3 did not run to the end

      Printed:
      web.drain: lb for web1, web2: done
      web.update: web1: done
      web.enable: lb for web1: done

      To resume: futurestore plan resume ID
      "
    `);
  });

  test.each([
    ['advises no resume if it has stopped for a newer run', { newerRun: 'r2' }, false],
    ['prints a cause that has advice', { hasAdvice: true }, true],
  ])('%s', async (_, fields, isPrinted) => {
    const cluster = await inProgress();
    const key = `${cluster.matching('plans/roll/runs/*')[0]?.key}/result`;
    cluster.resolve(key, writePlanResult({ outcome: 'failed', cause: 'repair web2', ...fields, steps: [] }));
    const { stdout } = await command(cluster, 'plan status');
    expect(stdout).toContain(`roll ID failed after 0s${isPrinted ? ': repair web2' : ''}\n`);
    expect(stdout.includes('To resume')).toBe(isPrinted);
  });

  test('reports where a node failed, and a cleanup that failed too, but no steps of nodes that never started', async () => {
    const cluster = clusterWhere({ 'web2 update': 'fails', 'lb enable web2': 'fails' });
    expect((await command(cluster, 'plan run roll.yaml')).stdout).toMatchInlineSnapshot(`
      "roll ID started
      web.drain@web1: lb changed
      web.update@web1: web1 changed
      web.enable@web1: lb changed
      web.drain@web2: lb changed
      web.update@web2: web2 failed: exited with code 1
      web.enable@web2: lb failed: exited with code 1
      web: web1 changed
      web: web2 failed: step web.update failed on web2 (exit 1)
      web: web3 skipped: not started, because another node failed
      web: web4 skipped: not started, because another node failed
      web: web5 skipped: not started, because another node failed
      web: failed (1 failed, 3 skipped, 1 changed)
      roll ID failed after 0s

      STEP  OUTCOME  OK
      web   failed   1 of 5

      Failed or skipped:
        web: web2: failed: step web.update failed on web2 (exit 1)
        web: web3, web4, web5: skipped: not started, because another node failed
        web.enable@web2: lb: failed: exited with code 1

      Printed:
      web.drain: lb for web1, web2: done
      web.update: web1: done
      web.enable: lb for web1: done

      To resume: futurestore plan resume ID
      "
    `);
  });

  test('shows an approval inside the loop, which can be answered', async () => {
    const cluster = clusterWhere();
    await command(cluster, 'plan run careful.yaml --no-wait');
    expect((await command(cluster, 'plan approve careful web.sure@web1')).code).toBe(0);
    expect((await command(cluster, 'plan status')).stdout).toMatchInlineSnapshot(`
      "careful ID running for 0s

      STEP           STATUS    NODES
      web            working   1 working, 3 to come, 1 changed
      web.sure@web2  asks you  Update web2? To approve: futurestore plan approve ID web.sure@web2 (or plan refuse)

      NODE  STEP      STATUS   SINCE  DETAIL
      web2  web.sure  working         waiting for approval
      web3  web       to come         queued: one at a time
      web4  web       to come         queued: one at a time
      web5  web       to come         queued: one at a time
      web1  web       changed  0s
      "
    `);
  });

  test('is not repeated in part by rerun, which would ignore its drain and its concurrency', async () => {
    const cluster = clusterWhere();
    await command(cluster, 'plan run roll.yaml');
    const { code, stderr } = await command(cluster, 'rerun web1 web2 --yes');
    expect(stderr).toContain('is part of the loop web, so it cannot be repeated alone');
    expect(code).not.toBe(0);
  });

  test('is parsed once while it is followed, and has output only from steps with orders', async () => {
    const cluster = clusterWhere();
    await command(cluster, 'plan run roll.yaml');
    const run = cluster.matching('plans/roll/runs/*')[0]?.key.split('/')[3] ?? '';
    const followed = new FollowedRun(cluster.client as StoreClient, { plan: 'roll', run });
    await followed.load(1000);
    const { facts } = followed;
    if (facts === undefined) throw new Error('the run is missing');
    expect(followed.facts?.run).toBe(facts.run);
    expect(outputSources(facts, new Set(['web1'])).map(({ origin }) => origin.step)).toEqual([
      'web.update@web1',
    ]);
  });
});
