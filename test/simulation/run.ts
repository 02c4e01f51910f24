/**
 * One run. First there are faults and load, with checks after every event. Then all faults are healed, and every client
 * must be served.
 */
import type { SnapshotReadPart } from '../../src/protocol/index.ts';
import type { History, Rule } from '../history/index.ts';
import type { Agent } from './agent.ts';
import { agentRealm, nameOf } from './agent-policies.ts';
import { trackCombinedSignals } from './combined-signals.ts';
import { nobodyOverstays, oneConnectionEach } from './connection-phases.ts';
import type { Fleet } from './fleet/fleet.ts';
import { LivenessRun } from './liveness/run.ts';
import { runLocks } from './locks/run.ts';
import { inOwnTurn } from './microtasks.ts';
import { textOf, type Machine } from './machine.ts';
import type { Plan, Restore } from './plan.ts';
import { runProbes } from './probes.ts';
import { drawProducersPlan } from './producers/plan.ts';
import { producerRules } from './producers/producers.ts';
import { runProducers, startDyingProducer } from './producers/run.ts';
import { hold } from './programs.ts';
import { drawReadersPlan } from './readers/plan.ts';
import { runReaders } from './readers/run.ts';
import { unrestOf } from './rest.ts';
import { withSequel, type Statistics } from './statistics.ts';
import { World, type Failure } from './world.ts';
import { drawClocksPlan, runClockTroubles } from './wrong-clocks.ts';

export interface RunOptions {
  /** Gets each line of the trace as it is made. */
  readonly sink?: (line: string) => void;
}

export interface RunResult {
  readonly seed: number;
  readonly ok: boolean;
  readonly failure: Failure | undefined;
  readonly statistics: Statistics;
  readonly simulatedMs: number;
  /** The last lines of the trace. */
  readonly trace: readonly string[];
  readonly history: History;
}

/** Time for open requests to end after the healing. Noticing a dead connection takes up to 45 s, and sessions may be lost. */
const settleWithinMs = 180_000;
const drillsWithinMs = 1_800_000;
const convergeWithinMs = 60_000;
const afterRestoreMs = 15_000;
const stepMs = 200;
/** How many lines of the trace a result keeps. */
const tracedLines = 400;

export const run = async (plan: Plan, options: RunOptions = {}): Promise<RunResult> => {
  const first = await inOwnTurn(() => runNow(plan, options));
  const drawSequel =
    (plan.hasReadersSequel && drawReadersPlan) ??
    (plan.hasProducersSequel && drawProducersPlan) ??
    (plan.hasClocksSequel && drawClocksPlan);
  if (!first.ok || drawSequel === undefined) return first;
  const sequel = await inOwnTurn(() => runNow(drawSequel(plan.seed), options));
  return { ...(sequel.ok ? first : sequel), statistics: withSequel(first.statistics, sequel.statistics) };
};

const runNow = (plan: Plan, options: RunOptions): RunResult => {
  const started = process.cpuUsage();
  const world = new World(plan, options.sink);
  const rejected = (error: unknown): void => {
    world.fail('unhandled rejection', textOf(error));
  };
  const warned = ({ name, message }: Error): void => {
    // A relay would print it into its log.
    if (name === 'MaxListenersExceededWarning' && plan.fleet !== undefined) world.fail('warning', message);
  };
  process.on('warning', warned);
  process.on('unhandledRejection', rejected);
  const releaseSignals = trackCombinedSignals();
  let loaded = { simulatedMs: 0, processorMs: 0 };
  try {
    phases(world, () => {
      loaded = { simulatedMs: world.time.nowMs, processorMs: processorMs(started) };
    });
  } catch (error) {
    world.failWith(error);
  } finally {
    process.off('unhandledRejection', rejected);
    process.off('warning', warned);
    releaseSignals();
  }
  const { failure, time } = world;
  return {
    seed: plan.seed,
    ok: failure === undefined,
    failure,
    simulatedMs: time.nowMs,
    trace: world.trace.last(tracedLines),
    history: world.history,
    statistics: {
      seeds: 1,
      simulatedMs: time.nowMs,
      processorMs: processorMs(started),
      loaded,
      events: time.events,
      faults: world.faultCounts.toObject(),
      operations: world.operations.toObject(),
      happenings: world.happenings.toObject(),
      rules: world.rules,
    },
  };
};

const processorMs = (since: NodeJS.CpuUsage): number => {
  const { user, system } = process.cpuUsage(since);
  return (user + system) / 1000;
};

const phases = (world: World, healing: () => void): void => {
  world.begin();
  if (world.plan.readers !== undefined) return runReaders(world, world.plan.readers);
  if (world.plan.locks !== undefined) return runLocks(world, world.plan.locks);
  if (world.plan.clockTroubles !== undefined) return runClockTroubles(world, world.plan.clockTroubles);
  const { outages, producerDiesAtMs } = world.plan;
  if (outages !== undefined) return runProducers(world, outages);
  const awaitLostProducer =
    producerDiesAtMs === undefined ? undefined : startDyingProducer(world, producerDiesAtMs);
  const liveness = world.plan.liveness && new LivenessRun(world, world.plan.liveness);
  if (!world.runUntil(world.plan.durationMs)) return;
  healing();
  if (liveness === undefined) healAll(world, awaitLostProducer);
  else if (liveness.finish()) explain(world, producerRules);
};

const healAll = (world: World, awaitLostProducer = (): boolean => true): void => {
  world.faults.heal();
  if (world.plan.limits !== undefined) liftLimits(world);
  for (const agent of world.agents) agent.quiet = true;
  world.dependents.rest();
  world.turnTakers.rest();
  world.transfers.rest();
  world.moves?.rest();
  const { fleet, plan, time } = world;
  if (plan.fleet !== undefined && !world.runUntil(time.nowMs + plan.fleet.aloneMs)) return;
  fleet?.rest();
  if (!settle(world)) return;
  fleet?.plannedRuns.proveNodes();
  if (!settle(world)) return;
  if (!oneConnectionEach(world) || !nobodyOverstays(world)) return;
  if (!serveAll(world)) return;
  if (!finishChanges(world)) return;
  if (!awaitLostProducer()) return;
  if (!interruptStreams(world)) return;
  if (!revokeOne(world)) return;
  if (!converge(world, 'after the healing')) return;
  const convergedMs = time.nowMs;
  // After a restart of all servers, the state on disk must be the state that was in memory.
  const present = membersOfWorld(world);
  for (const machine of present) machine.crash({ silent: false, keepSome: false });
  for (const machine of present) machine.start();
  if (!converge(world, 'after a restart of all')) return;
  if (!staysRevoked(world)) return;
  if (!everyWaitIsKnown(world)) return;
  if (fleet === undefined && !passesProbes(world)) return;
  world.history.push({ kind: 'rest', sinceMs: convergedMs });
  explain(world);
  if (fleet !== undefined && !passesRerunDrills(world, fleet)) return;
  if (plan.fleet?.restore !== undefined && fleet !== undefined) restore(world, fleet, plan.fleet.restore);
};

/** A server that starts after the healing has no limits. */
const liftLimits = ({ machines }: World): void => {
  for (const machine of machines.filter(({ on }) => on)) {
    machine.crash({ silent: false, keepSome: false });
    machine.start();
  }
};

const passesRerunDrills = (world: World, fleet: Fleet): boolean => {
  fleet.drillReruns();
  return until(
    world,
    drillsWithinMs,
    () => fleet.unrest === undefined,
    () => ['reruns', `after ${drillsWithinMs} ms of drills ${fleet.unrest ?? ''}`],
  );
};

/** Plans run before and after the restore. No order may run a second time, and in the end nobody may be stuck. */
const restore = (world: World, fleet: Fleet, { saveAfterMs, loseAfterMs }: Restore): void => {
  const runFor = (ms: number): boolean => world.runUntil(world.time.nowMs + ms);
  const atRest = (): boolean =>
    until(
      world,
      settleWithinMs,
      () => fleet.unrest === undefined,
      () => ['every request ends', `${settleWithinMs} ms after the restore ${fleet.unrest ?? ''}`],
    );
  let snapshot: readonly SnapshotReadPart[] = [];
  fleet.resume();
  if (!runFor(saveAfterMs)) return;
  void fleet.plannedRuns.saveSnapshot().then((parts) => (snapshot = parts));
  const isSaved = until(
    world,
    convergeWithinMs,
    () => snapshot.length > 0,
    () => ['restore', 'no snapshot is saved'],
  );
  if (!isSaved || !runFor(loseAfterMs)) return;
  world.restore(snapshot);
  if (!runFor(afterRestoreMs)) return;
  fleet.rest();
  if (!atRest()) return;
  fleet.plannedRuns.proveNodes();
  atRest();
};

/** How old a server's idea of cluster time may be, because of stalled links and bad networks. */
const oldWordsMs = 8000;

/**
 * By how much cluster time may run ahead of simulated time. A cluster that was completely down starts again at its leader's
 * wall clock, which may be wrong. And a leader that only knows an old cluster time starts behind, and the next leader may be
 * ahead of it.
 */
const earlySlackMs = ({ servers, faults, durationMs, fleet }: Plan): number => {
  let slackMs = 100 + 0.03 * (durationMs + (fleet?.aloneMs ?? 0) + settleWithinMs);
  for (const { wallOffsetMs } of servers) slackMs = Math.max(slackMs, 2 * Math.abs(wallOffsetMs));
  for (const fault of faults) if (fault.kind === 'clock_jump') slackMs += 2 * Math.abs(fault.byMs);
  return faults.length === 0 && fleet === undefined ? slackMs : slackMs + oldWordsMs;
};

const mayFill = ({ limits, servers }: Plan): boolean =>
  limits?.storeBytes !== undefined || servers.some(({ storeBytesMax }) => storeBytesMax !== undefined);

/** Cluster time stands still while a majority is down, so no bound says how late a value may expire. */
const explain = (world: World, tested: readonly Rule[] = []): void =>
  world.checkHistory(
    {
      earlySlackMs: earlySlackMs(world.plan),
      lateSlackMs: Infinity,
      deliveryMs: Infinity,
      mayEvict: mayFill(world.plan),
    },
    tested,
  );

/** Runs until `holds` returns true. Fails the run after `withinMs`. */
const until = (
  world: World,
  withinMs: number,
  holds: () => boolean,
  otherwise: () => readonly [check: string, problem: string],
): boolean => {
  const endMs = world.time.nowMs + withinMs;
  while (!holds()) {
    if (world.time.nowMs >= endMs) {
      world.fail(...otherwise());
      return false;
    }
    if (!world.runUntil(world.time.nowMs + stepMs)) return false;
  }
  return world.failure === undefined;
};

const replaceLostServers = ({ plan, operator }: World): void => {
  if (plan.replacesLost === true) operator.cleanUp();
};

/** Runs until every request has ended. Keys that somebody awaits are settled, so that the awaits end too. */
const settle = (world: World): boolean => {
  const { agents } = world;
  let nextMs = world.time.nowMs + 2000;
  return until(
    world,
    settleWithinMs,
    () => {
      if (world.time.nowMs >= nextMs) {
        nextMs += 2000;
        const keys = new Set(agents.flatMap((agent) => [...agent.awaits].flatMap((open) => open.keys)));
        agents[0]?.settle([...keys]);
      }
      replaceLostServers(world);
      return unrestOf(world) === undefined;
    },
    () => ['every request ends', `${settleWithinMs} ms after the healing ${unrestOf(world) ?? ''}`],
  );
};

/** `settle` alone would lift the restriction of the opener as soon as it applies. */
const interruptStreams = (world: World): boolean => {
  const { transfers } = world;
  if (world.plan.hasTransfers !== true) return true;
  transfers.interrupt(world.accessOperator);
  const hasEnded = until(
    world,
    settleWithinMs,
    () => {
      replaceLostServers(world);
      return transfers.unrest === undefined;
    },
    () => ['interrupted streams end', `after ${settleWithinMs} ms ${transfers.unrest ?? ''}`],
  );
  return hasEnded && settle(world);
};

const serveAll = (world: World): boolean => {
  const unserved = new Set(world.agents);
  for (const agent of unserved) agent.ask(() => unserved.delete(agent));
  return until(
    world,
    convergeWithinMs,
    () => unserved.size === 0,
    () => [
      'every client is served',
      `not served: ${[...unserved].map((agent) => `agent ${agent.id} (${agent.client?.state.kind})`).join(', ')}`,
    ],
  );
};

/** The members that should be running. A server that the others refuse for its lost data is not one of them. */
const membersOfWorld = (world: World): readonly Machine[] =>
  world.machines.filter(({ id, refused }) => !refused && world.members.includes(id));

/** The first change of members that was asked for and is not finished, in words; undefined if all are. */
const unfinishedChange = (world: World): string | undefined => {
  const { operator, leader, machines, consensus } = world;
  replaceLostServers(world);
  if (!operator.idle) return 'the operator waits for an answer';
  const { configuration } = consensus;
  const server = machines.find(({ id }) => id === leader)?.process?.server;
  if (configuration === undefined || server === undefined) return 'there is no leader';
  const { raft, store } = server.inspect();
  if (raft.status().changePending || !raft.status().changeSettled) return 'a change is pending';
  const lost = new Set<number>(machines.filter(({ damage }) => damage !== undefined).map(({ id }) => id));
  const { voters, learners } = configuration;
  for (const { member, wanted } of store.members) {
    if (wanted === 'removed') return `member ${member} is still there`;
    const isVoter = voters.some((id) => id === member);
    if (lost.has(member) || isVoter) continue;
    if (wanted === 'voter') return `member ${member} does not vote`;
    if (!learners.some((id) => id === member)) return `member ${member} is not there`;
  }
  const nonVoter = world.lists.expectedVoters.find((id) => !voters.some((voter) => voter === id));
  if (nonVoter !== undefined) return `server ${nonVoter} is in every list, but does not vote`;
  const untold = machines.find(({ id, on }) => on && !world.members.includes(id));
  if (untold !== undefined) return `server ${untold.id} has not been told that it was removed`;
  return operator.problem(configuration);
};

/** Every change of members that the operator asked for, and that was not refused, must be finished. */
const finishChanges = (world: World): boolean =>
  until(
    world,
    settleWithinMs,
    () => unfinishedChange(world) === undefined,
    () => [
      'wishes are carried out',
      `${settleWithinMs} ms after all clients were served: ${unfinishedChange(world) ?? ''}`,
    ],
  );

/** The agent that is revoked at the end of the run. Only in runs in which access has changed before. */
const agentToRevoke = ({ state, agents, plan }: World): Agent | undefined =>
  state.access.active ? agents[plan.seed % agents.length] : undefined;

/** Revokes an agent: its connection must be closed, and no server may serve it again. */
const revokeOne = (world: World): boolean => {
  const agent = agentToRevoke(world);
  if (agent === undefined) return true;
  const { accessOperator } = world;
  accessOperator.begin({ kind: 'revoke', agent: agent.id });
  if (!isToldAgain(world, agent)) return false;
  agent.ask(() =>
    world.fail('the revoked are closed', `agent ${agent.id} is served, although it was revoked`),
  );
  return isToldAgain(world, agent);
};

/** Runs until the agent is notified once more that it is revoked. */
const isToldAgain = (world: World, agent: Agent): boolean => {
  const before = agent.timesToldRevoked;
  return until(
    world,
    convergeWithinMs,
    () => agent.timesToldRevoked > before && world.accessOperator.idle,
    () => [
      'the revoked are closed',
      `agent ${agent.id} (${agent.client?.state.kind}) is not told that it is revoked`,
    ],
  );
};

/** The revocation must survive the restart of all servers. */
const staysRevoked = (world: World): boolean => {
  const agent = agentToRevoke(world);
  return agent === undefined || isToldAgain(world, agent);
};

/** Each agent waits for a key of its own. Whoever asks who waits must get all of them, and each one once. */
const everyWaitIsKnown = (world: World): boolean => {
  const revoked = agentToRevoke(world);
  const agents = world.agents.filter((agent) => agent !== revoked);
  const [asker] = agents;
  if (asker === undefined) return true;
  const describe = (waits: readonly (readonly [principal: string, key: string])[]): string =>
    waits
      .map((wait) => wait.join(' awaits '))
      .toSorted()
      .join(', ');
  const expected = describe(agents.map(({ id }) => [`${agentRealm}:${nameOf(id)}`, `waits/${id}`] as const));
  for (const agent of agents) agent.waitForever(`waits/${agent.id}`);
  const present = new Set<number>(membersOfWorld(world).map(({ id }) => id));
  let told = '';
  const ask = (): void =>
    asker.askWhoWaits('waits/*', (page) => {
      const isMissing = page?.silent.some(({ member }) => present.has(member)) ?? true;
      const awaits = isMissing ? [] : (page?.awaits ?? []);
      told = describe(
        awaits.map(({ principal, alternatives }) => [principal, alternatives[0]?.keys[0] ?? ''] as const),
      );
      if (told !== expected) world.time.after(stepMs, world.time.world, 'input', ask);
    });
  ask();
  return until(
    world,
    convergeWithinMs,
    () => told === expected,
    () => ['every wait is known', `expected "${expected}", and agent ${asker.id} was told "${told}"`],
  );
};

const passesProbes = (world: World): boolean => {
  let hasPassed = false;
  const fail = (check: string, problem: string): void => world.fail(check, problem);
  hold(
    { fail },
    'probes',
    runProbes(world).then(() => (hasPassed = true)),
  );
  return until(
    world,
    convergeWithinMs,
    () => hasPassed,
    () => ['probes', `a probe has not finished after ${convergeWithinMs} ms`],
  );
};

/** Runs until all members have applied the same index, and then compares their states. */
const converge = (world: World, when: string): boolean => {
  const processes = () => membersOfWorld(world).map(({ id, process }) => ({ id, process }));
  const applied = (): string =>
    processes()
      .map(({ id, process }) => `${id}: ${process?.server.status().appliedIndex ?? 'down'}`)
      .join(', ');
  const same = (): boolean => {
    const places = new Set(processes().map(({ process }) => process?.server.status().appliedIndex ?? -1));
    const idle = processes().every(({ process }) => process?.server.status().pendingCommands === 0);
    return (
      places.size === 1 &&
      !places.has(-1) &&
      idle &&
      world.agents.every(({ subscriptions }) => subscriptions.areCurrent)
    );
  };
  const reached = until(world, convergeWithinMs, same, () => [
    'convergence',
    `${when}, a subscription is not current, or the applied indexes differ: ${applied()}`,
  ]);
  if (!reached) return false;
  world.judge(() => {
    // Only members are compared: a removed server that was started again learns nothing more from the cluster.
    world.state.access.converged(world.toldTo(membersOfWorld(world)));
    world.state.converged();
    for (const { id, process } of processes()) {
      if (process === undefined) continue;
      world.state.digest(id, process.server.status().appliedIndex, process.server.stateDigest());
    }
  });
  return world.failure === undefined;
};
