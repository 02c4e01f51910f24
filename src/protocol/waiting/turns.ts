/**
 * The stored form of turns. A turn is a distributed semaphore: of the nodes that ask for it, only a limited number hold it at a time.
 *
 * Each node has these futures for each turn:
 *
 *     nodes/NODE/turns/TURN           the request: the limit, what the node does, and the holder (the program that uses the turn)
 *     nodes/NODE/turns/TURN/granted   pending: the node is queued; resolved: it holds the turn (a plan's grant names its run and step)
 *     nodes/NODE/turns/TURN/at_work   pending: the holder is running; rejected: why it exited without releasing the turn
 *     nodes/NODE/turns/TURN/why       why the node is still queued, for people
 *     nodes/NODE/turns/TURN/plan      the request of a plan's step, as long as the step needs the turn
 *
 * Every change to them is one conditional write from `turn-steps.ts` (programs) or `turn-writes.ts` (everyone else). Programs of earlier
 * releases write the same keys one by one and name no holder, so the keys and their meanings must stay as they are.
 */
import { parseJson, rejectionCodes } from '../index.ts';
import type { Future, Rejection } from '../index.ts';
import { shortened } from './record-codec.ts';

export interface TurnRequest {
  /** How many nodes may hold the turn at once. If requests disagree, the lowest limit applies. */
  readonly atMost: number;
  /** What the node does in its turn, in its user's words. */
  readonly what?: string;
  /** The id of the requesting run, if any. */
  readonly run?: string;
  /** The requesting step, if `run` is a plan run. */
  readonly step?: string;
}

/** Lets another program on the same machine find out whether a holder is still running. */
export interface TurnProcesses {
  /** The boot and the PID namespace in which `ids` are valid. */
  readonly scope: string;
  /** Each is a process id and its start time, as 'PID@START'. The holder is running as long as one of them is. */
  readonly ids: readonly string[];
  /** The holder counts as running until the machine has rebooted. */
  readonly untilReboot?: boolean;
  /** The work has succeeded. The node's relay releases the turn when the boot has finished; with `untilReboot`, the next one. */
  readonly untilBooted?: boolean;
  /** The node's relay watches them, and ends the holder when they have exited. */
  readonly isRelayed?: boolean;
}

/** The program that uses a node's turn, or waits for it. A node has at most one for each turn. */
export interface TurnHolder {
  readonly id: string;
  readonly processes?: TurnProcesses | undefined;
  /** The generation of the holder's `at_work` future. Absent until the holder has read it. */
  readonly generation?: number | undefined;
  /** In order: the program has registered as its node's holder, has queued the node for the turn, and is using the turn. */
  readonly phase: 'claimed' | 'queued' | 'started';
  /** The previous holder's failure. A node keeps its turn after a failure, and this holder has taken that turn over. */
  readonly earlier?: Rejection | undefined;
  /** Why a plan's step has failed on the node while this holder was working. The holder's success does not repair that. */
  readonly planFailure?: string | undefined;
}

export type TurnFuture = Pick<
  Future,
  'key' | 'state' | 'generation' | 'revision' | 'contentType' | 'rejection'
> & { readonly value?: Uint8Array };

/** The futures of one node for one turn, as they were read. */
export interface NodeTurn {
  readonly node: string;
  readonly turn: string;
  readonly request?: TurnFuture | undefined;
  readonly granted?: TurnFuture | undefined;
  readonly atWork?: TurnFuture | undefined;
  readonly plan?: TurnFuture | undefined;
}

/** The plan step that holds the turn for a node. */
export interface PlanTurn {
  /** The id of the plan's run. */
  readonly run: string;
  readonly step: string;
}

/** The node has lost its place, because its connection was lost. It may ask again. */
export const turnMissedCode = 'TURN_MISSED';
/** An operator took the turn from the node. The message has the reason. */
export const turnReleasedCode = 'TURN_RELEASED';
/** What the node did in its turn has failed, or the check after it. */
export const turnFailedCode = 'TURN_FAILED';

/** Until a request is this old, a missing `why` is normal. The leader usually writes it after 2 s, but may be busy or change. */
export const turnExplainedWithinMs = 40_000;

/**
 * How long a program waits for a turn while its node holds one until the boot has finished. The boot may be waiting for that program, and
 * the other turn's holder for this node, so the wait could last for ever.
 */
export const bootTurnWaitMsMax = 5 * 60_000;

/** The maximum number of processes that a holder can list. */
export const turnProcessesMax = 8;

export const writeTurnRequest = ({ atMost, what, run, step }: TurnRequest, holder?: TurnHolder): Uint8Array =>
  new TextEncoder().encode(
    JSON.stringify({
      at_most: atMost,
      ...(what !== undefined && { what: shortened(what) }),
      run,
      step,
      holder: holder && {
        id: holder.id,
        phase: holder.phase,
        generation: holder.generation,
        scope: holder.processes?.scope,
        processes: holder.processes?.ids,
        until_reboot: holder.processes?.untilReboot,
        until_booted: holder.processes?.untilBooted,
        relayed: holder.processes?.isRelayed,
        earlier_code: holder.earlier?.code,
        earlier_message: holder.earlier?.message,
        plan_failure: holder.planFailure,
      },
    }),
  );

type JsonFields = ReadonlyMap<string, unknown>;

/** Empty unless the value is a JSON object, which `parseJson` returns as a Map. */
const fieldsOf = (value: Uint8Array = new Uint8Array(0)): JsonFields => {
  try {
    const json = parseJson(new TextDecoder('utf-8', { fatal: true }).decode(value), {
      depthMax: 4,
      valuesMax: 100,
    });
    return json instanceof Map ? json : new Map();
  } catch {
    return new Map();
  }
};

const stringField = (fields: JsonFields, name: string): string | undefined => {
  const value = fields.get(name);
  return typeof value === 'string' ? value : undefined;
};

const phases = ['claimed', 'queued', 'started'] as const;

/** The holder that a request names, whether or not it still is the holder. */
export const readTurnHolder = (value: Uint8Array | undefined): TurnHolder | undefined => {
  const fields: unknown = fieldsOf(value).get('holder');
  if (!(fields instanceof Map)) return undefined;
  const id = stringField(fields, 'id');
  const phase = phases.find((name) => name === fields.get('phase'));
  if (id === undefined || phase === undefined) return undefined;
  const generation = Number(fields.get('generation'));
  const processes = readProcesses(fields);
  const earlier = readEarlierFailure(fields);
  const planFailure = stringField(fields, 'plan_failure');
  return {
    id,
    phase,
    ...(Number.isSafeInteger(generation) && { generation }),
    ...(processes !== undefined && { processes }),
    ...(earlier !== undefined && { earlier }),
    ...(planFailure !== undefined && { planFailure }),
  };
};

const readProcesses = (holder: JsonFields): TurnProcesses | undefined => {
  const scope = stringField(holder, 'scope');
  if (scope === undefined) return undefined;
  const ids = holder.get('processes');
  return {
    scope,
    ids: Array.isArray(ids) ? ids.filter((id) => typeof id === 'string') : [],
    ...(holder.get('until_reboot') === true && { untilReboot: true }),
    ...(holder.get('until_booted') === true && { untilBooted: true }),
    ...(holder.get('relayed') === true && { isRelayed: true }),
  };
};

const readEarlierFailure = (holder: JsonFields): Rejection | undefined => {
  const code = stringField(holder, 'earlier_code');
  if (code === undefined) return undefined;
  return { code, message: stringField(holder, 'earlier_message') ?? '' };
};

/**
 * The holder that the request names, if `at_work` is still that holder's. A plan can replace `at_work`
 * without removing the holder from the request.
 */
export const holderOf = ({ request, atWork }: NodeTurn): TurnHolder | undefined => {
  const holder = readTurnHolder(request?.value);
  if (holder === undefined || request === undefined || atWork === undefined) return undefined;
  if (holder.generation !== undefined) return atWork.generation === holder.generation ? holder : undefined;
  // A holder that has just created `at_work` does not know its generation yet, so the revisions are compared instead.
  const isUnchangedSinceRequest = atWork.revision <= request.revision;
  // The loss of the holder's session also changes `at_work`, but does not replace it.
  const wasSessionLost = atWork.rejection?.code === rejectionCodes.producerLost;
  return isUnchangedSinceRequest || wasSessionLost ? holder : undefined;
};

/** The value is untrusted. An unreadable one is treated as the strictest request, with a limit of 1. */
export const readTurnRequest = (value: Uint8Array | undefined): TurnRequest => {
  const fields = fieldsOf(value);
  const what = stringField(fields, 'what');
  const run = stringField(fields, 'run');
  const step = stringField(fields, 'step');
  const atMost = Number(fields.get('at_most'));
  return {
    atMost: Number.isSafeInteger(atMost) && atMost > 0 ? atMost : 1,
    ...(what !== undefined && { what: shortened(what) }),
    ...(run !== undefined && { run: shortened(run) }),
    ...(step !== undefined && { step: shortened(step) }),
  };
};

/** Only a plan's grant has this content type, so it is recognisable even in listings without values. */
export const planTurnContentType = 'application/json';

export const isPlanGrant = (granted: TurnFuture | undefined): boolean =>
  granted?.state === 'resolved' && granted.contentType === planTurnContentType;

export const writePlanTurn = ({ run, step }: PlanTurn): Uint8Array =>
  new TextEncoder().encode(JSON.stringify({ plan_run: run, step }));

/** Undefined if the value is not a plan's grant. */
export const readPlanTurn = (value: Uint8Array | undefined): PlanTurn | undefined => {
  const fields = fieldsOf(value);
  const run = stringField(fields, 'plan_run');
  const step = stringField(fields, 'step');
  return run !== undefined && step !== undefined ? { run, step } : undefined;
};
