import { expect, onTestFinished, test } from 'vitest';
import { issueAgentCertificate } from '../../src/cli/cluster/cluster-directory.ts';
import { deleteOperation, resolveOperation, type Operation } from '../../src/client/index.ts';
import { checkHistory, countsText, problemsOf } from '../history/index.ts';
import { eventually, ProcessCluster } from '../support/process-cluster.ts';
import { restoreCluster } from '../support/restore-cluster.ts';
import {
  followMirror,
  realStage,
  realTolerances,
  Recorder,
  rest,
  type Follower,
} from '../workloads/index.ts';

const names = Array.from({ length: 100 }, (_, at) => `web${at + 1}`);
const shared = 'shared/tls';
const configOf = (name: string): string => `nodes/${name}/config`;

// Promise: mirrors
test('100 scoped agents never hold a state that the store never had, through batches, a rolling restart and a restore', async () => {
  const cluster = await ProcessCluster.start();
  onTestFinished(() => cluster.close());
  let isOver = false;
  const stage = realStage(1, () => isOver);
  const below = (bound: number): number => Math.floor(stage.random() * bound);
  const failures: unknown[] = [];

  // Under the default policy, each agent may read only its own node's keys and the shared ones.
  const followers: Follower[] = [];
  for (const [at, name] of names.entries()) {
    const { profile } = await issueAgentCertificate({
      directory: cluster.path(),
      name,
      reissue: false,
      nowMs: Date.now(),
    });
    const agent = new Recorder(stage, await cluster.connect({ profile }), at + 1);
    const consumer = [{}, {}, { pauseMs: 500 }, { pollMs: 200 }][at % 4];
    const follower = followMirror(agent, [`${configOf(name)}/**`, `${shared}/**`], consumer);
    follower.done.catch((error: unknown) => failures.push(error));
    followers.push(follower);
  }

  const operator = new Recorder(stage, await cluster.connect(), 0);
  let round = 0;
  const set = (key: string, ttlMs?: number): Operation =>
    resolveOperation(key, `round ${round}`, { supersede: true, ...(ttlMs !== undefined && { ttlMs }) });
  const pair = (directory: string): Operation[] => [set(`${directory}/certificate`), set(`${directory}/key`)];
  const change = async (): Promise<void> => {
    round += 1;
    const some = [...new Set(Array.from({ length: 10 }, () => configOf(`web${1 + below(names.length)}`)))];
    const ofNodes = some.flatMap((directory) => [...pair(directory), set(`${directory}/lease`, 3000)]);
    await operator.write([...pair(shared), ...ofNodes, set(`${shared}/next`)]);
    if (round % 3 === 0) await operator.write([deleteOperation(`${shared}/next`), ...pair(shared)]);
    await stage.sleep(100);
  };
  const changing = (async (): Promise<void> => {
    while (!stage.isOver()) await change();
  })();
  onTestFinished(() => void (isOver = true));
  /** Waits until every mirror has followed some more batches, so that each fault meets all of them connected. */
  const allFollow = async (phase: string): Promise<void> => {
    const [key, lastRound] = [`${shared}/${phase}`, round + 10];
    await eventually('the batches continue', async () => round > lastRound);
    await operator.write([resolveOperation(key, phase)]);
    await eventually(`all mirrors have ${key}`, async () => followers.every(({ has }) => has(key)));
  };

  await allFollow('started');
  for (const id of cluster.ids) {
    await cluster.signal(id, 'SIGTERM');
    cluster.startServer(id);
    await cluster.ready();
  }
  await allFollow('restarted');
  const restore = await restoreCluster(cluster, {
    beforeLoss: () => allFollow('lost'),
    kill: (id) => cluster.kill(id),
    start: (id) => cluster.startServer(id),
  });
  stage.history.push(restore);
  await allFollow('restored');
  isOver = true;
  await changing;
  await rest(operator, [shared, 'nodes'], followers);

  const report = checkHistory(stage.history, realTolerances);
  console.log(countsText(report.counts).join('\n'));
  expect(failures).toEqual([]);
  expect(
    problemsOf(report, [
      'mirror states',
      'mirrors never go back',
      'mirrors drop expired values',
      'numbers survive restores',
    ]),
  ).toEqual([]);
  expect(report.counts['mirrors converge']).toEqual({ judged: names.length, undecided: 0 });
  expect(followers.filter(({ has }) => has(`${shared}/lost`))).toEqual([]);
});
