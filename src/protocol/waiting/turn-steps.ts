/**
 * What a program does next with its node's turn: a pure function of the stored futures and of what the program wants. A turn is a named
 * permit that only a few nodes can have at once.
 *
 * On each node, one program at a time uses the turn or waits for it: the holder. If its work fails or is left unfinished, the node keeps
 * the turn, which holds back other nodes. The node's next program takes over such a kept turn, and releases it if it succeeds.
 *
 * A node has these futures for each turn. A `view` has them as they were read:
 *
 *     request   names the holder and its phase
 *     granted   pending: the node is queued; resolved (by the orchestrator): it has the turn
 *     atWork    pending: the holder is running; rejected: it has failed, or lost its session
 *     plan      exists while a plan's step needs the turn for this node
 *
 * A program goes through three phases, and then ends in one of the ways of `TurnEnding`:
 *
 *     claimed   it has become the holder, by declaring `atWork` and writing its id into `request`
 *     queued    it has joined the queue, by declaring `granted`
 *     started   it is using the grant
 *
 * A caller reads the futures, calls `turnStep`, makes the write if there is one, and repeats. Each write names the holder and is
 * conditional on what was read. So a caller never needs the answer to a write: after a lost answer, a lost session or a restore, the next
 * read shows whether it is the holder, and it cannot adopt or release another program's grant.
 */
import { rejectionCodes } from '../index.ts';
import type { Operation, Rejection } from '../index.ts';
import { turnAtWorkKey, turnGrantedKey, turnKey, turnWaitReasonKey } from '../keys/index.ts';
import {
  declareIf,
  deleteIfUnchanged,
  requireUnchanged,
  rejectIfUnchanged,
  deleteEvenIfAbsent,
  replaceWithJson,
  unchangedSince,
} from './turn-operations.ts';
import {
  holderOf,
  isPlanGrant,
  readTurnHolder,
  readTurnRequest,
  turnFailedCode,
  turnMissedCode,
  writeTurnRequest,
} from './turns.ts';
import type { NodeTurn, TurnFuture, TurnHolder, TurnProcesses, TurnRequest } from './turns.ts';

export interface TurnProgram {
  /** Never used by another program. */
  readonly id: string;
  readonly request: TurnRequest;
  readonly processes?: TurnProcesses | undefined;
}

export type TurnEnding =
  /** The work and its check have succeeded. */
  | { readonly kind: 'release' }
  /** The work has failed. `lingers`: the program stays the holder, because some of its work may still be running. */
  | { readonly kind: 'keep'; readonly rejection: Rejection; readonly lingers?: boolean }
  /** No work was started. */
  | { readonly kind: 'leave' };

export type TurnIntent =
  /** `queue`: stay in the queue; `start`: also use the grant once it arrives; `hold`: the work is running. */
  { readonly kind: 'queue' | 'start' | 'hold' } | TurnEnding;

/** `kept`: an earlier program of the node did not release it. `shared`: a plan holds it for the node. */
export type TurnGrant = 'new' | 'kept' | 'shared';

export type TurnOutcome =
  /** Another program of the node is the holder, or the program must wait for `order`, a `LeftoverOrder`. */
  | { readonly kind: 'busy'; readonly order?: string }
  /** The node is waiting for this generation of `granted` to be resolved. */
  | { readonly kind: 'queued'; readonly generation: number }
  /** Only for the intent `queue`: the turn is granted, but not yet used. */
  | { readonly kind: 'ready' }
  | { readonly kind: 'held'; readonly grant: TurnGrant }
  /** An operator has removed the request from the queue. */
  | { readonly kind: 'refused'; readonly generation: number; readonly rejection: Rejection }
  /** The program is not the holder any more. */
  | { readonly kind: 'ended' };

export type TurnStep = TurnOutcome | { readonly kind: 'write'; readonly operations: readonly Operation[] };

/** Whether another holder is running. Undefined if this machine cannot tell. */
export type IsRunning = (holder: TurnHolder) => boolean | undefined;

/** An order that is still running on the node, although the store shows it as cancelled, timed out or lost. */
export interface LeftoverOrder {
  readonly order: string;
  /** The program is part of this order, so it cannot wait for it. */
  readonly isOwn: boolean;
}

const ended: TurnOutcome = { kind: 'ended' };
/** With nothing left to write, the program is done with the turn. */
const write = (...operations: readonly Operation[]): TurnStep =>
  operations.length === 0 ? ended : { kind: 'write', operations };

/**
 * Written by a relay that has seen the holder's processes exit. The store uses the same code for a lost session, after which the holder may
 * still be running, so only the message tells the two apart.
 */
export const holderExitedRejection: Rejection = {
  code: rejectionCodes.producerLost,
  message: 'The program that held the turn has exited.',
};

const isObservedExit = (rejection: Rejection | undefined): boolean =>
  rejection?.message === holderExitedRejection.message;

/** Keeps a rejection's message within its limit of 4 KiB, at up to four bytes per character. */
const reasonCharactersMax = 1000;

/** Truncates the reason by code points. The first `slice` only avoids splitting all of a huge string. */
export const turnFailure = (reason: string): Rejection => ({
  code: turnFailedCode,
  message: Array.from(reason.slice(0, 2 * reasonCharactersMax))
    .slice(0, reasonCharactersMax)
    .join(''),
});

export const notReleasedRejection: Rejection = {
  code: turnFailedCode,
  message: 'the program exited without releasing its turn',
};

/** The view of a program that is itself the holder. It is called `own` below. */
interface HolderView extends NodeTurn {
  readonly holder: TurnHolder;
  readonly atWork: TurnFuture;
}

export const turnStep = (
  view: NodeTurn,
  program: TurnProgram,
  intent: TurnIntent,
  isRunning: IsRunning,
  leftovers: readonly LeftoverOrder[] = [],
): TurnStep => {
  const holder = holderOf(view);
  const { atWork } = view;
  const own = holder?.id === program.id && atWork !== undefined ? { ...view, holder, atWork } : undefined;
  switch (intent.kind) {
    case 'queue':
    case 'start':
      if (own !== undefined) return advanceTowardsStart(own, program, intent.kind);
      if (isBusy(view, isRunning)) return { kind: 'busy' };
      if (mayTakeOver(view, program, intent)) return takeOverKeptTurn(view, program, leftovers);
      return claim(view, program, { phase: 'claimed', earlier: reasonKept(view) });
    case 'hold':
      return own === undefined ? ended : confirmHold(own, program);
    case 'release':
    case 'keep':
    case 'leave':
      return own === undefined
        ? deleteOrphanedRequest(view, program)
        : write(...endTurn(own, intent, program.processes));
    default:
      return intent satisfies never;
  }
};

/** Whether another program of the node uses or awaits the turn. */
const isBusy = (view: NodeTurn, isRunning: IsRunning): boolean => {
  const holder = holderOf(view);
  const running = holder && isRunning(holder);
  // While the holder's session is alive, it counts as running unless this machine knows otherwise.
  if (view.atWork?.state === 'pending') return running !== false;
  // A holder that has lost its session still blocks others while its work is running.
  return running === true && holder?.phase === 'started' && view.granted?.state === 'resolved';
};

/** Why the node may be unhealthy and still holds the turn. Undefined if no work was left unfinished. */
const reasonKept = (view: NodeTurn): Rejection | undefined => {
  const { granted, atWork, plan } = view;
  if (granted?.state !== 'resolved') return undefined;
  const holder = holderOf(view);
  // A holder that has not started has broken nothing, so only the failure that it took over with the turn applies.
  if (holder !== undefined && holder.phase !== 'started') return holder.earlier;
  if (atWork !== undefined) return atWork.rejection ?? holderExitedRejection;
  // A grant that neither a program nor a plan uses was never released.
  return plan === undefined && !isPlanGrant(granted) ? notReleasedRejection : undefined;
};

/**
 * Whether the program's next step could take over a kept turn. If so, the caller must look for leftover orders after reading
 * `view`, and pass them to `turnStep`. A kept turn that a plan now owns counts too, because the program's success clears the failure.
 */
export const mayTakeOver = (view: NodeTurn, { id }: TurnProgram, { kind }: TurnIntent): boolean =>
  (kind === 'queue' || kind === 'start') && holderOf(view)?.id !== id && reasonKept(view) !== undefined;

/**
 * For a program that has not asked for the turn: whether it would find a turn that an earlier one has left. `planStatus` is the answer if
 * a plan has or wants the turn. During a boot that must be 'free', because the plan's reboot may be waiting for the program that asks.
 */
export const turnStatus = (
  view: NodeTurn,
  isRunning: IsRunning,
  planStatus: 'busy' | 'free' = 'busy',
): 'free' | 'kept' | 'busy' => {
  if (isBusy(view, isRunning)) return 'busy';
  if (isPlanGrant(view.granted)) return planStatus;
  if (reasonKept(view) !== undefined) return 'kept';
  return view.plan === undefined ? 'free' : planStatus;
};

/**
 * Lets the program work in a turn whose holder has succeeded, and only waits for the boot to finish. The program starts with this one
 * write: if it lost its session in an earlier phase, the orchestrator would take the turn back.
 */
export const inheritTurn = (view: NodeTurn, program: TurnProgram): TurnStep =>
  claim(view, program, { phase: 'started', planFailure: holderOf(view)?.planFailure });

/**
 * What `request` records about the holder, besides its identity:
 * - `generation`: the generation of `atWork` that belongs to this holder.
 * - `earlier`: the failure for which the turn was kept when this holder took it over. The holder's success clears it.
 * - `planFailure`: a failure of a plan's step on this node. The turn stays kept for it even if the holder succeeds.
 */
type HolderProgress = Pick<TurnHolder, 'phase' | 'earlier' | 'generation' | 'planFailure'>;

/** The operation that stores the program in `request`, as the holder. */
const recordHolder = (
  view: NodeTurn,
  { id, request, processes }: TurnProgram,
  progress: HolderProgress,
): Operation =>
  replaceWithJson(
    turnKey(view.node, view.turn),
    writeTurnRequest(request, { ...progress, id, processes }),
    unchangedSince(view.request),
  );

/** Makes the program the node's holder. */
const claim = (view: NodeTurn, program: TurnProgram, progress: HolderProgress): TurnStep => {
  const { request, granted, atWork } = view;
  const atWorkKey = turnAtWorkKey(view.node, view.turn);
  const operations: Operation[] = [];
  if (granted !== undefined) operations.push(requireUnchanged(granted));

  // A new generation of `atWork` distinguishes this holder from the previous one. A pending future must be deleted to get one.
  if (atWork?.state === 'pending') {
    operations.push(deleteIfUnchanged(atWork), declareIf(atWorkKey, { ifAbsent: true }, { tied: true }));
  } else {
    operations.push(declareIf(atWorkKey, unchangedSince(atWork), { tied: true }));
  }
  const generation = atWork === undefined ? undefined : atWork.generation + 1;

  // If the generation is unknown, `holderOf` compares the revisions of `request` and `atWork` instead. So the old request is deleted
  // first: the new one then gets a new revision even if its value is the same.
  if (request !== undefined) operations.push(deleteIfUnchanged(request));
  const viewAfterDelete = { ...view, request: undefined };
  return write(...operations, recordHolder(viewAfterDelete, program, { ...progress, generation }));
};

/**
 * Claims a kept turn, unless a leftover order is running. That order may be the work for which the turn was kept, so the program's success
 * would not show that the node is healthy.
 */
const takeOverKeptTurn = (
  view: NodeTurn,
  program: TurnProgram,
  leftovers: readonly LeftoverOrder[],
): TurnStep => {
  const other = leftovers.find(({ isOwn }) => !isOwn);
  if (other !== undefined) return { kind: 'busy', order: other.order };
  const earlier = reasonKept(view);
  // A program cannot wait for its own order. It may work, but the turn stays kept even if it succeeds.
  const isPartOfLeftover = leftovers.some(({ isOwn }) => isOwn);
  const planFailure = isPartOfLeftover ? earlier?.message : undefined;
  return claim(view, program, { phase: 'claimed', earlier, planFailure });
};

/** The node has lost its place through no decision of an operator, and may ask again. */
const retryableCodes: ReadonlySet<string> = new Set([turnMissedCode, rejectionCodes.producerLost]);

/** The rejection with which an operator has removed this request from the queue, if there is one. */
const operatorRejection = ({ granted, request }: NodeTurn): Rejection | undefined => {
  if (granted?.rejection === undefined || retryableCodes.has(granted.rejection.code)) return undefined;
  const isNewerThanRequest = granted.revision > (request?.revision ?? 0);
  return isNewerThanRequest ? granted.rejection : undefined;
};

/** The holder's next step towards starting: join the queue, keep waiting, or use the grant. */
const advanceTowardsStart = (own: HolderView, program: TurnProgram, intent: 'queue' | 'start'): TurnStep => {
  const { holder, atWork, granted } = own;
  const { generation } = atWork;
  const hasLostSession = atWork.state !== 'pending';
  if (granted?.state === 'resolved') {
    if (hasLostSession || holder.phase === 'started') return confirmHold(own, program);
    if (intent === 'queue') return { kind: 'ready' };
    const started = recordHolder(own, program, { ...holder, phase: 'started', generation });
    return write(requireUnchanged(granted), requireUnchanged(atWork), started);
  }
  if (holder.phase === 'queued' && granted !== undefined) {
    const rejection = operatorRejection(own);
    if (rejection !== undefined) return { kind: 'refused', generation: granted.generation, rejection };
    if (granted.state === 'pending' && atWork.state === 'pending')
      return { kind: 'queued', generation: granted.generation };
  }
  if (hasLostSession) return claim(own, program, { phase: 'claimed' });
  // Join the queue.
  return write(
    requireUnchanged(atWork),
    recordHolder(own, program, { phase: 'queued', generation }),
    declareIf(turnGrantedKey(own.node, own.turn), unchangedSince(granted), { tied: true }),
  );
};

/** Confirms that the holder still has the grant, and brings its records up to date if necessary. */
const confirmHold = (own: HolderView, program: TurnProgram): TurnStep => {
  const { holder, atWork, granted } = own;
  if (granted?.state !== 'resolved') return ended;
  // The holder has lost its session, but no other program has taken over, so it claims the turn again in the same phase.
  if (atWork.state !== 'pending') return claim(own, program, holder);
  // Other programs use the recorded processes to tell whether the holder is still running.
  if (hasUnrecordedProcesses(program, holder))
    return write(requireUnchanged(atWork), recordHolder(own, program, holder));
  return { kind: 'held', grant: grantOf(own, holder) };
};

/** Whether the program's stored record lacks one of its processes, or has outdated flags. */
const hasUnrecordedProcesses = ({ processes }: TurnProgram, { processes: recorded }: TurnHolder): boolean => {
  if (processes === undefined) return false;
  if (processes.untilReboot === true && recorded?.untilReboot !== true) return true;
  if ((processes.untilBooted === true) !== (recorded?.untilBooted === true)) return true;
  const recordedIds = recorded?.ids ?? [];
  return processes.ids.some((id) => !recordedIds.includes(id));
};

export const grantOf = ({ granted }: NodeTurn, { earlier }: TurnHolder): TurnGrant => {
  if (isPlanGrant(granted)) return 'shared';
  return earlier === undefined ? 'new' : 'kept';
};

/** The writes that end the program's use of the turn. Afterwards it is no longer the holder, unless it lingers. */
const endTurn = (own: HolderView, ending: TurnEnding, processes?: TurnProcesses): readonly Operation[] => {
  const { holder, granted } = own;
  if (granted?.state !== 'resolved') {
    const isQueued = granted?.state === 'pending';
    return withdraw(own, /* ownsGrant */ isQueued);
  }
  if (ending.kind === 'keep') {
    if (ending.lingers === true) return keepTurnAndLinger(own, granted, ending.rejection, processes);
    return keepTurn(own, granted, ending.rejection);
  }
  // This program cannot repair a plan's failure. It repairs an earlier program's failure only by working successfully.
  if (holder.planFailure !== undefined) return keepTurn(own, granted, turnFailure(holder.planFailure));
  const hasWorked = ending.kind === 'release' && holder.phase === 'started';
  if (!hasWorked && holder.earlier !== undefined) return keepTurn(own, granted, holder.earlier);
  // A grant that the program shares with a plan is released by the plan.
  return withdraw(own, !isPlanGrant(granted), hasWorked);
};

/** Like `keepTurn`, but the program stays the holder. Its next step therefore gets here again, and finds nothing left to write. */
const keepTurnAndLinger = (
  own: HolderView,
  granted: TurnFuture,
  failure: Rejection,
  processes: TurnProcesses | undefined,
): readonly Operation[] => {
  const { holder, atWork } = own;
  if (isSameKindOfFailure(atWork.rejection, failure)) return [];
  // `keepTurn` rejects `atWork`, which starts a new generation if that future is already settled.
  const generation = atWork.state === 'pending' ? atWork.generation : atWork.generation + 1;
  return keepTurn(own, granted, failure, { ...holder, generation, processes });
};

/** Compares the codes, but tells an observed exit from a lost session, which share a code. */
const isSameKindOfFailure = (recorded: Rejection | undefined, failure: Rejection): boolean =>
  recorded?.code === failure.code && isObservedExit(recorded) === isObservedExit(failure);

/** The writes that record a failure and leave the turn with the node. Without `remainingHolder`, the node then has no holder. */
const keepTurn = (
  own: HolderView,
  granted: TurnFuture,
  failure: Rejection,
  remainingHolder?: TurnHolder,
): readonly Operation[] => {
  const { request, atWork } = own;
  const value = writeTurnRequest(readTurnRequest(request?.value), remainingHolder);
  return [
    requireUnchanged(granted),
    rejectIfUnchanged(atWork.key, atWork, failure),
    replaceWithJson(turnKey(own.node, own.turn), value, unchangedSince(request)),
  ];
};

/** The writes that remove the holder. `ownsGrant`: `granted` is the program's own place in the queue, or its own grant. */
const withdraw = (own: HolderView, ownsGrant: boolean, hasWorked = false): readonly Operation[] => {
  const { request, granted, atWork, plan } = own;
  const planNeedsTurn = plan !== undefined;
  // A plan that has also requested the turn inherits a place in the queue, or an unused grant.
  const planInheritsGrant = planNeedsTurn && !hasWorked;
  const dropsGrant = ownsGrant && !planInheritsGrant;
  const operations: Operation[] = [];
  if (granted !== undefined)
    operations.push(dropsGrant ? deleteIfUnchanged(granted) : requireUnchanged(granted));
  // The explanation of why the node is queued stays only if a plan may still be waiting.
  if (dropsGrant || !planNeedsTurn)
    operations.push(...deleteEvenIfAbsent(turnWaitReasonKey(own.node, own.turn)));
  operations.push(deleteIfUnchanged(atWork));
  if (request !== undefined) operations.push(deleteIfUnchanged(request));
  return operations;
};

/** Deletes the program's request if a forced release has left it behind. */
const deleteOrphanedRequest = ({ request, granted, atWork }: NodeTurn, { id }: TurnProgram): TurnStep => {
  const isInUse = atWork !== undefined || granted?.state === 'resolved' || granted?.state === 'pending';
  if (isInUse || request === undefined) return ended;
  return readTurnHolder(request.value)?.id === id ? write(deleteIfUnchanged(request)) : ended;
};

/** The holder, if it has started and lost its session, and nobody has reported its end. Its work may still be running, or may have failed. */
export const holderLostAfterStart = (view: NodeTurn): TurnHolder | undefined => {
  const holder = holderOf(view);
  const { atWork } = view;
  return holder?.phase === 'started' && atWork?.state !== 'pending' && !isObservedExit(atWork?.rejection)
    ? holder
    : undefined;
};

/** Whether the holder has lost its session before it started. It has then done nothing. */
export const isHolderLostBeforeStart = (view: NodeTurn): boolean => {
  const phase = holderOf(view)?.phase;
  return phase !== undefined && phase !== 'started' && view.atWork?.state !== 'pending';
};

/** The writes that remove a holder that was lost before it started; none for other holders. If it is still running, it asks again. */
export const reclaimTurn = (view: NodeTurn): readonly Operation[] => {
  const holder = holderOf(view);
  const { atWork } = view;
  if (holder === undefined || atWork === undefined || !isHolderLostBeforeStart(view)) return [];
  return endTurn({ ...view, holder, atWork }, { kind: 'leave' });
};
