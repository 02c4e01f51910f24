/** A run for the readers: the programs of `test/workloads` on a simulated cluster, judged only by their history. */
import type { Client } from '../../../src/client/index.ts';
import type { Rule, Tolerances } from '../../history/index.ts';
import { Recorder, rest, Site, siteRules, type RelayPort, type Stage } from '../../workloads/index.ts';
import { AgentNetwork } from '../agent-network.ts';
import { request } from '../fleet/local-requests.ts';
import { FleetNode, longGraceMs, usualRebootMs } from '../fleet/node.ts';
import { textOf } from '../machine.ts';
import { hold, pause, startProgram, type Program } from '../programs.ts';
import type { World } from '../world.ts';
import { Episodes } from './episodes.ts';
import type { ReadersPlan } from './plan.ts';

/** The clocks of these servers are nearly right. A message waits longest for an election. */
const tolerances: Tolerances = { earlySlackMs: 100, lateSlackMs: 500, deliveryMs: 3000, lagMs: 200 };
/** The registry changes faster than the visitor can receive it. */
const visitorBytesPerSecond = 35_000;
/** What a server has sent can wait behind this much on a narrow link. */
const linkBytes = 256 * 1024;
/** By then, the checker has lost patience with a visitor that does not catch up. */
const calmMsMax = 60_000;
const withinMs = 400_000;
const stepMs = 200;

const portOf = (node: FleetNode): RelayPort => ({
  name: node.name,
  request: async (path, body) => {
    const answer = await request(node.process, path, body, new AbortController().signal);
    return answer !== undefined && 'error' in answer ? { error: { code: answer.error.code } } : answer?.body;
  },
});

const startNode = ({ programs }: World): FleetNode => {
  const wallOffsetMs = programs.random('readers/node').pick([0, -3_600_000, 3_600_000]);
  const plan = {
    wallOffsetMs,
    sessionGraceMs: longGraceMs,
    queueEntriesMax: 1000,
    meanRebootMs: usualRebootMs,
  };
  const node = new FleetNode(programs, 0, plan, { started: () => undefined, finished: () => undefined });
  node.powerOn();
  return node;
};

const play = async (world: World, plan: ReadersPlan): Promise<void> => {
  const { time, programs, history, machines } = world;
  let count = 0;
  const start = (name: string, endpoints = programs.endpoints, number = (count += 1)): Program =>
    startProgram({ ...programs, endpoints }, name, number, {
      random: programs.random(`readers/${name}`),
      sessionGraceMs: longGraceMs,
    });
  const clientsOf = (some: readonly Program[]): Client[] => some.map(({ client }) => client);
  let isOver = false;
  const stage: Stage = {
    history,
    nowMs: () => time.nowMs,
    sleep: (ms) => pause(time, time.world, ms),
    random: programs.random('readers/programs').next,
    isOver: () => isOver,
  };
  const node = startNode(world);
  const [writer, distant, visitor] = [start('writer'), start('distant'), start('visitor')];
  const claimants = [start('claimant 1'), start('claimant 2')];
  // These have the number of the last claimant, and so its principal and its faults.
  const replicas = ['replica 1', 'replica 2'].map((name) => start(name, programs.endpoints, count));
  const narrow = ({ agent, client }: Program, bytesPerSecond: number): [Client, number] => {
    world.agentNetwork.bytesPerSecond.set(agent, bytesPerSecond);
    return [client, (1000 * linkBytes) / bytesPerSecond];
  };
  const linksMs = new Map([
    narrow(distant, plan.distantBytesPerSecond),
    narrow(visitor, visitorBytesPerSecond),
  ]);
  const site = new Site(stage, {
    name: 'site',
    services: 120,
    serviceBytes: 2000,
    renewals: 3,
    slowReaderMs: 40,
    writer: writer.client,
    reader: start('reader').client,
    distant: distant.client,
    visitor: visitor.client,
    linksMs,
    claimants: clientsOf(claimants),
    replicas: clientsOf(replicas),
    pinned: clientsOf(machines.map(({ id }) => start(`pinned ${id}`, [AgentNetwork.endpointOf(id)]))),
    relay: portOf(node),
    onError: (error) => world.fail('readers', `a program has failed: ${textOf(error)}`),
  });
  await site.start();
  const random = programs.random('readers/episodes');
  const episodes = new Episodes(
    world,
    { node, operator: writer, distant, claimants, claimedKey: site.claimedKey },
    random,
  );
  for (const episode of plan.episodes) {
    await stage.sleep(random.whole(2000, 4000));
    await episodes.play(episode);
  }
  await stage.sleep(2000);
  if (plan.hasCalm) {
    const [visits, endMs] = [site.visits, time.nowMs + calmMsMax];
    while (site.visits === visits && time.nowMs < endMs) await stage.sleep(stepMs);
  }
  isOver = true;
  await site.finish();
  await rest(
    new Recorder(stage, writer.client, 0),
    site.directories,
    site.followers,
    () => site.hasLastAddress,
  );
};

export const runReaders = (world: World, plan: ReadersPlan): void => {
  let hasEnded = false;
  hold(
    world.programs,
    'readers',
    play(world, plan).then(() => (hasEnded = true)),
  );
  const isRunning = (): boolean => !hasEnded && world.time.nowMs < withinMs;
  while (isRunning()) if (!world.runUntil(world.time.nowMs + stepMs)) return;
  const tested: Rule[] = [...siteRules, 'linearizable', 'cache only in outages'];
  if (plan.episodes.includes('restore')) tested.push('numbers survive restores');
  if (plan.episodes.includes('outage')) tested.push('expired queued writes');
  // The history comes first, because it may tell why the programs are stuck.
  world.checkHistory(tolerances, hasEnded ? tested : []);
  if (!hasEnded) world.fail('every request ends', `the programs have not finished after ${withinMs} ms`);
};
