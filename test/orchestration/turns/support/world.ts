/**
 * A small world around one turn with `at_most: 1`, as an immutable value. Programs, the orchestrator and a plan act with the code that
 * ships; the model only says what they want and what their work does to the nodes.
 */
import {
  turnStartOperations,
  turnMoveOperations,
} from '../../../../src/orchestration/orchestrator/runs/turn-writes.ts';
import { decide, type OrderFacts, type RunFacts } from '../../../../src/orchestration/plans/engine/index.ts';
import { orderKey } from '../../../../src/protocol/keys/index.ts';
import type { PlanResult } from '../../../../src/orchestration/plans/model/index.ts';
import {
  holdersAndWaiters,
  nextToGrant,
  turnQueuesIn,
  type TurnParticipant,
} from '../../../../src/orchestration/waits/index.ts';
import type { Operation } from '../../../../src/protocol/index.ts';
import {
  detachRestored,
  grantTurn,
  holderExitedRejection,
  holderOf,
  dequeueDisconnectedNode,
  reclaimTurn,
  turnAtWorkKey,
  turnFailure,
  turnGrantedKey,
  turnKey,
  turnPlanKey,
  turnStep,
} from '../../../../src/protocol/waiting/index.ts';
import type { NodeTurn, TurnIntent, TurnStep } from '../../../../src/protocol/waiting/index.ts';
import { FutureMap, type Writer } from '../../../support/future-map.ts';
import { planOf, runOf, stepOf as planStep } from '../../plans/engine/support/plans.ts';
import { finishedOrder, unclaimedOrder } from '../../../support/order-facts.ts';

type Fault = 'late write' | 'lost session' | 'kill' | 'failure' | 'give up' | 'restore' | 'cancel';

/** 'orphaned': the program was killed, and its child continues the work. */
type Phase = 'start' | 'working' | 'orphaned' | 'release' | 'keep' | 'leave' | 'done' | 'killed';

/** 'cancelled' and 'never begun' are ended by the run. 'leftover': it is cancelled or lost in the store, and still running. */
type OrderState = 'ordered' | 'working' | 'ok' | 'failed' | 'leftover' | 'cancelled' | 'never begun';

interface Write {
  readonly operations: readonly Operation[];
  readonly writer: Writer;
  /** The node that gets its order with this write. */
  readonly orders?: string;
  /** The write fails if the run has ended. */
  readonly needsRun?: boolean;
}

export interface World {
  readonly store: FutureMap;
  /** By 'NODE.PROGRAM', which is also the holder's id and the name of its session. 'NODE.nested' is part of the node's order. */
  readonly programs: Readonly<Record<string, Phase>>;
  readonly targets: readonly string[];
  readonly orders: Readonly<Record<string, OrderState>>;
  readonly result?: PlanResult['outcome'];
  /** Nodes whose work has failed, with the work that was running then: its success repairs nothing. */
  readonly broken: Readonly<Record<string, readonly string[]>>;
  /** Nodes that may keep the turn at the end, because nobody can know that their work is done. */
  readonly suspect: readonly string[];
  /** Sent, and not yet applied. Its sender got no answer. */
  readonly late: readonly Write[];
  readonly faultsLeft: number;
}

export interface Move {
  readonly name: string;
  readonly world: World;
  readonly fault?: Fault;
}

export const beginning = (
  programs: readonly string[],
  targets: readonly string[],
  faults: number,
): World => ({
  store: new FutureMap(),
  programs: Object.fromEntries(programs.map((program) => [program, 'start'])),
  targets,
  orders: {},
  broken: {},
  suspect: [],
  late: [],
  faultsLeft: faults,
});

const turn = 't';
const orchestrator: Writer = { principal: 'orchestrator' };
export const nodeOf = (program: string): string => program.slice(0, program.indexOf('.'));

export const viewOf = ({ store }: World, node: string): NodeTurn => {
  const [request, granted, atWork, plan] = [turnKey, turnGrantedKey, turnAtWorkKey, turnPlanKey].map(
    (keyOf) => store.get(keyOf(node, turn)),
  );
  return { node, turn, request, granted, atWork, plan };
};

/** As 'NODE.PROGRAM' or 'NODE.plan'. */
export const working = ({ programs, orders }: World): readonly string[] => [
  ...Object.keys(programs).filter((program) => ['working', 'orphaned'].includes(programs[program] ?? '')),
  ...Object.keys(orders).flatMap((node) =>
    ['working', 'leftover'].includes(orders[node] ?? '') ? [`${node}.plan`] : [],
  ),
];

const inPhase = (world: World, program: string, phase: Phase): World => ({
  ...world,
  programs: { ...world.programs, [program]: phase },
});

const withOrder = (world: World, node: string, state: OrderState): World => ({
  ...world,
  orders: { ...world.orders, [node]: state },
});

const suspected = (world: World, node: string): World =>
  world.suspect.includes(node) ? world : { ...world, suspect: [...world.suspect, node].sort() };

const failed = (world: World, node: string): World => ({
  ...suspected(world, node),
  broken: { ...world.broken, [node]: working(world).filter((work) => nodeOf(work) === node) },
});

const succeeded = (world: World, work: string): World => {
  const { [nodeOf(work)]: earlier, ...others } = world.broken;
  return earlier === undefined || earlier.includes(work) ? world : { ...world, broken: others };
};

const applied = (world: World, { operations, writer, orders, needsRun }: Write): World => {
  if (needsRun === true && world.result !== undefined) return world;
  if (orders !== undefined && world.orders[orders] !== undefined) return world;
  const store = world.store.write(operations, writer);
  if (!(store instanceof FutureMap)) return world;
  return orders === undefined ? { ...world, store } : withOrder({ ...world, store }, orders, 'ordered');
};

/** A write is applied at once, or at any later time. Its sender reads the store again either way. */
const writing = (world: World, name: string, write: Write): readonly Move[] => [
  { name, world: applied(world, write) },
  ...(world.faultsLeft === 0
    ? []
    : [
        {
          name: `${name} (no answer)`,
          world: { ...world, late: [...world.late, write] },
          fault: 'late write' as const,
        },
      ]),
];

const withoutSession = (world: World, session: string): World => ({
  ...world,
  store: world.store.withoutSession(session),
  late: world.late.filter(({ writer }) => writer.session !== session),
});

const hasTied = ({ store, late }: World, session: string): boolean =>
  store.futures.some(({ key }) => store.sessionOf(key) === session) ||
  late.some(({ writer }) => writer.session === session);

const intents: Readonly<Record<Exclude<Phase, 'done' | 'killed'>, TurnIntent>> = {
  start: { kind: 'start' },
  working: { kind: 'hold' },
  orphaned: { kind: 'hold' },
  release: { kind: 'release' },
  keep: { kind: 'keep', rejection: turnFailure('failed') },
  leave: { kind: 'leave' },
};

const stepOf = (world: World, id: string): TurnStep | undefined => {
  const phase = world.programs[id] ?? 'done';
  if (phase === 'done' || phase === 'killed') return undefined;
  const isRunning = (holder: { readonly id: string }): boolean =>
    !['done', 'killed'].includes(world.programs[holder.id] ?? 'done');
  const leftovers =
    world.orders[nodeOf(id)] === 'leftover' ? [{ order: 's.1', isOwn: id.endsWith('.nested') }] : [];
  return turnStep(
    viewOf(world, nodeOf(id)),
    { id, request: { atMost: 1 } },
    intents[phase],
    isRunning,
    leftovers,
  );
};

/** Work starts as early as it may, and a program exits as soon as it is done. Waiting with either would only add harmless states. */
const eagerly = (world: World, id: string): World => {
  const [step, phase] = [stepOf(world, id), world.programs[id]];
  if (step?.kind === 'held' && phase === 'start') return inPhase(world, id, 'working');
  return step?.kind === 'ended' && phase !== 'working' && phase !== 'orphaned'
    ? inPhase(world, id, 'done')
    : world;
};

const nextSteps = (world: World, id: string, name: string): readonly Move[] => {
  const step = stepOf(world, id);
  const writer = { principal: nodeOf(id), session: id };
  const moves = step?.kind === 'write' ? writing(world, name, { ...step, writer }) : [{ name, world }];
  return moves.map((move) => (move.fault === undefined ? { name, world: eagerly(move.world, id) } : move));
};

/** What a relay writes for a program whose processes have exited. It can come arbitrarily late, so programs without a relay are covered too. */
const exitReports = (world: World, id: string): readonly Move[] => {
  const view = viewOf(world, nodeOf(id));
  if (holderOf(view)?.phase !== 'started') return [];
  const ending = { kind: 'keep', rejection: holderExitedRejection, lingers: true } as const;
  const step = turnStep(view, { id, request: { atMost: 1 } }, ending, () => false);
  if (step.kind !== 'write') return [];
  const write = { operations: step.operations, writer: { principal: nodeOf(id) } };
  return [{ name: `the exit of ${id} is reported`, world: applied(world, write) }];
};

const programMoves = (world: World, id: string, phase: Phase): readonly Move[] => {
  if (phase === 'done' || phase === 'killed')
    return [
      ...(hasTied(world, id)
        ? [{ name: `the session of ${id} expires`, world: withoutSession(world, id) }]
        : []),
      ...(phase === 'killed' ? exitReports(world, id) : []),
    ];
  return [
    ...nextSteps(world, id, `${id} makes a step for '${phase}'`),
    ...(phase === 'working'
      ? nextSteps(inPhase(succeeded(world, id), id, 'release'), id, `${id} succeeds`)
      : []),
    ...(phase === 'orphaned'
      ? [{ name: `the child of ${id} exits`, world: inPhase(failed(world, nodeOf(id)), id, 'killed') }]
      : []),
    ...(world.faultsLeft > 0 ? programFaults(world, id, phase) : []),
  ];
};

const programFaults = (world: World, id: string, phase: Phase): readonly Move[] => {
  if (phase === 'start' && !hasTied(world, id)) return [];
  const node = nodeOf(id);
  const holder = holderOf(viewOf(world, node));
  const mayHaveStarted = (holder?.id === id && holder.phase === 'started') || world.late.length > 0;
  const gone = mayHaveStarted ? suspected(world, node) : world;
  const move = (fault: Fault, name: string, next: World): Move => ({
    name: `${id} ${name}`,
    world: next,
    fault,
  });
  return [
    ...(phase === 'start' || phase === 'working'
      ? [move('give up', 'does not start its work', inPhase(world, id, 'leave'))]
      : []),
    ...(phase === 'working' ? [move('failure', 'fails', inPhase(failed(world, node), id, 'keep'))] : []),
    ...(phase === 'working'
      ? [move('kill', 'is killed before its child', inPhase(failed(world, node), id, 'orphaned'))]
      : []),
    move('lost session', 'loses its session', withoutSession(world, id)),
    move('kill', 'is killed', inPhase(phase === 'working' ? failed(world, node) : gone, id, 'killed')),
    // Its relay's session continues, so nothing but the restore ends what the program has left.
    move('restore', 'has exited since the snapshot that is restored', restored(inPhase(gone, id, 'done'))),
  ];
};

export const nodesOf = ({ programs, targets }: World): readonly string[] => [
  ...new Set([...Object.keys(programs).map(nodeOf), ...targets]),
];

const restored = (world: World): World =>
  nodesOf(world).reduce<World>(
    (next, node) => applied(next, { operations: detachRestored(viewOf(next, node)), writer: orchestrator }),
    { ...world, late: [] },
  );

const lines = new WeakMap<FutureMap, readonly TurnParticipant[]>();

const lineOf = ({ store }: World): readonly TurnParticipant[] => {
  const line = lines.get(store) ?? turnQueuesIn(store.futures).get(turn) ?? [];
  lines.set(store, line);
  return line;
};

const orchestratorMoves = (world: World): readonly Move[] => {
  const line = lineOf(world);
  const write = (name: string, operations: readonly Operation[]): readonly Move[] =>
    operations.length === 0 ? [] : writing(world, name, { operations, writer: orchestrator });
  return [
    ...line.flatMap(({ node, futures }) => write(`the turn of ${node} is reclaimed`, reclaimTurn(futures))),
    ...nextToGrant(holdersAndWaiters(line)).flatMap(({ node, futures }): readonly Move[] => [
      ...write(`${node} is granted the turn`, grantTurn(futures)),
      {
        name: `${node} misses its turn`,
        world: applied(world, { operations: dequeueDisconnectedNode(futures), writer: orchestrator }),
        fault: 'lost session',
      },
    ]),
  ];
};

const orderFacts: Readonly<Record<OrderState, OrderFacts>> = {
  ordered: { kind: 'offered', orderedAtMs: 0 },
  working: { kind: 'started', orderedAtMs: 0, begunAtMs: 0 },
  ok: finishedOrder({ orderedAtMs: 0 }, { outcome: 'changed', runs: [] }),
  failed: finishedOrder({ orderedAtMs: 0 }, { outcome: 'failed', runs: [] }),
  cancelled: finishedOrder({ orderedAtMs: 0 }, { outcome: 'cancelled', runs: [] }),
  leftover: finishedOrder({ orderedAtMs: 0 }, { outcome: 'cancelled', runs: [] }),
  'never begun': unclaimedOrder({ orderedAtMs: 0 }, { outcome: 'cancelled', runs: [] }),
};

const runs = new Map<string, RunFacts['run']>();

const factsOf = (world: World): RunFacts => {
  const { targets, orders, result } = world;
  const run =
    runs.get(targets.join()) ?? runOf(planOf(planStep('s', { targets, turn: { name: turn, atMost: 1 } })));
  runs.set(targets.join(), run);
  return {
    run,
    plan: run.plan.name,
    id: 'r',
    startedAtMs: 0,
    ...(result !== undefined && { result: { outcome: result, steps: [] } }),
    orders: new Map(
      Object.entries(orders).map(([node, state]) => [orderKey(node, 'r', 's.1'), orderFacts[state]]),
    ),
    approvals: new Map(),
    turns: { get: () => lineOf(world) },
  };
};

const planMoves = (world: World): readonly Move[] => {
  if (world.targets.length === 0) return [];
  const facts = factsOf(world);
  const taker = { plan: facts.run.plan, id: facts.id };
  const decision = decide(facts, 0);
  const moves: Move[] = [];
  for (const move of decision.turns) {
    const write = {
      operations: turnMoveOperations(taker, move),
      writer: orchestrator,
      needsRun: move.kind === 'ask',
    };
    moves.push(...writing(world, `the plan writes '${move.kind}'`, write));
  }
  for (const { key, turn: begun } of decision.orders) {
    const [, node = ''] = key.split('/');
    const operations = begun === undefined ? [] : turnStartOperations(taker, begun);
    moves.push(
      ...writing(world, `the plan orders ${node}`, {
        operations,
        writer: orchestrator,
        orders: node,
        needsRun: true,
      }),
    );
  }
  for (const { key } of decision.ordersToEnd) {
    const [, node = ''] = key.split('/');
    const next =
      world.orders[node] === 'working'
        ? withOrder(failed(world, node), node, 'leftover')
        : withOrder(world, node, 'never begun');
    moves.push({ name: `the order of ${node} is cancelled`, world: next });
  }
  if (decision.result !== undefined)
    moves.push({ name: 'the run ends', world: { ...world, result: decision.result.outcome } });
  else if (world.result === undefined)
    moves.push({ name: 'the run is cancelled', world: { ...world, result: 'cancelled' }, fault: 'cancel' });
  return [...moves, ...world.targets.flatMap((node) => orderMoves(world, node))];
};

const orderMoves = (world: World, node: string): readonly Move[] => {
  if (world.orders[node] === 'ordered')
    return [{ name: `${node} starts its order`, world: withOrder(world, node, 'working') }];
  if (world.orders[node] === 'leftover')
    return [
      {
        name: `the leftover order of ${node} exits`,
        world: withOrder(failed(world, node), node, 'cancelled'),
      },
    ];
  if (world.orders[node] !== 'working') return [];
  return [
    {
      name: `the order of ${node} is given up`,
      world: withOrder(failed(world, node), node, 'leftover'),
      fault: 'lost session',
    },
    { name: `the order of ${node} succeeds`, world: withOrder(succeeded(world, `${node}.plan`), node, 'ok') },
    {
      name: `the order of ${node} fails`,
      world: withOrder(failed(world, node), node, 'failed'),
      fault: 'failure',
    },
  ];
};

export const movesOf = (world: World): readonly Move[] => {
  const moves: readonly Move[] = [
    ...Object.entries(world.programs).flatMap(([id, phase]) => programMoves(world, id, phase)),
    ...orchestratorMoves(world),
    ...planMoves(world),
    ...world.late.map((write) => ({
      name: 'a late write arrives',
      world: applied({ ...world, late: world.late.filter((one) => one !== write) }, write),
    })),
    ...(world.faultsLeft === 0
      ? []
      : [{ name: 'a snapshot is restored', world: restored(world), fault: 'restore' as const }]),
  ];
  return moves.flatMap((move) => {
    if (move.world === world) return [];
    if (move.fault === undefined) return [move];
    return world.faultsLeft > 0
      ? [{ ...move, world: { ...move.world, faultsLeft: world.faultsLeft - 1 } }]
      : [];
  });
};
