/**
 * The search for a server: which endpoints (server addresses) are being dialed, and when the next one is. These functions are pure.
 *
 * A frozen server's kernel accepts connections, and so does a load balancer in front of a lost one. Neither can be told from a busy server.
 * So a dial that makes no progress is kept, and an extra one starts beside it. The first welcome ends the others.
 */
import { strict as assert } from 'node:assert';
import { connectionTimes, FuturestoreError } from '../../protocol/index.ts';
import { endpointsFullAt, historyAfterFailedDial, nextAttemptAtMs } from './connection-attempts.ts';
import type { AttemptHistory, LinkProblem, RetryInputs } from './connection-attempts.ts';

/** The number that connection.ts gives to a socket. It is never reused. */
export type LinkId = number;

const stages = ['nobody', 'host', 'server'] as const;

export interface Dial {
  readonly link: LinkId;
  readonly endpoint: string;
  /** The socket must be open, and the welcome received, by then. */
  readonly deadlineAtMs: number;
  /** Who has answered. The first sign of life may come from the host's kernel, but a second one needs a running server. */
  readonly reached: (typeof stages)[number];
  /** The endpoint is the `hint` of a rebalance. */
  readonly isRecommended?: true;
}

/** The inherited fields describe the oldest dial. */
interface Dialing extends Dial {
  readonly kind: 'connecting';
  readonly extras: readonly Dial[];
  /** When to start an extra dial. */
  readonly extraAtMs: number;
  readonly history: AttemptHistory;
}

export interface Waiting {
  readonly kind: 'waiting';
  readonly retryAtMs: number;
  readonly lastError: FuturestoreError;
  readonly history: AttemptHistory;
  /** The endpoint that the departing server recommended. */
  readonly hint?: string;
}

export type Search = Dialing | Waiting;

/** The connection that the client still has while it searches. */
export interface Leaving {
  readonly endpoint: string;
  /** The client may also connect to the same endpoint again. */
  readonly here?: true;
  /** Set while that connection's server does not answer. */
  readonly doubt?: FuturestoreError;
}

/** A sign of life on a link that has no welcome yet. */
export interface Progress {
  readonly link: LinkId;
  /** Set once the socket is open. */
  readonly awaits?: 'token' | 'welcome';
}

export type DialEffect =
  | { readonly kind: 'open'; readonly link: LinkId; readonly endpoint: string }
  | { readonly kind: 'terminate'; readonly link: LinkId };

export interface SearchStep {
  readonly state: Search;
  readonly effects: readonly DialEffect[];
}

export interface DialInputs extends RetryInputs {
  readonly connectTimeoutMs: number;
  nextLink(): LinkId;
  /** The next endpoint in turn. Skips the `avoided` ones, and the one that the client is `leaving`, if there are others. */
  nextEndpoint(leaving: string | undefined, avoided: readonly string[]): string;
}

/** Enough to get past two silent servers of five. */
const dialsMax = 3;
/** A later alarm shows that this process is short of CPU time. It is then the cause of the delay, and more handshakes would add to it. */
const alarmLateMsMax = 200;
const extraDialAfterMs = 1_000;
/** A server that has answered has also paid for the handshake, and is most likely only busy. */
const extraDialAfterAnswerMs = 4_000;
/** Until a busy server has answered or refused, an extra dial would only add to the storm. */
const extraDialWhileBusyMs = connectionTimes.handshakeWaitMs + 2 * extraDialAfterMs;

export const terminate = (link: LinkId): DialEffect => ({ kind: 'terminate', link });

/** Oldest first. */
export function dialsOf(search: Search): readonly Dial[] {
  if (search.kind === 'waiting') return [];
  const { link, endpoint, deadlineAtMs, reached, extras } = search;
  return [{ link, endpoint, deadlineAtMs, reached }, ...extras];
}

export const dialOf = (search: Search, link: LinkId): Dial | undefined =>
  dialsOf(search).find((dial) => dial.link === link);

export const terminateDials = (search: Search, except?: LinkId): readonly DialEffect[] =>
  dialsOf(search).flatMap(({ link }) => (link === except ? [] : [terminate(link)]));

export const searchAlarmAtMs = (search: Search): number =>
  search.kind === 'waiting' ? search.retryAtMs : Math.min(search.deadlineAtMs, search.extraAtMs);

/** How long these dials may make no progress before an extra one starts. */
function extraDialDelayMs(
  dials: readonly Dial[],
  history: AttemptHistory,
  leaving: Leaving | undefined,
): number {
  if (history.busy !== undefined) return extraDialWhileBusyMs;
  if (dials.some(({ reached }) => reached === 'server')) return extraDialAfterAnswerMs;
  // A load balancer keeps choosing the silent server until its health checks have failed.
  if (leaving?.doubt !== undefined) return extraDialAfterMs;
  // The more hosts accept a connection and then hesitate, the likelier it is that all are busy.
  return extraDialAfterMs * Math.max(1, dials.filter(({ reached }) => reached === 'host').length);
}

function dialing(
  [oldest, ...extras]: readonly [Dial, ...Dial[]],
  history: AttemptHistory,
  inputs: DialInputs,
  leaving: Leaving | undefined,
): Dialing {
  assert(extras.length < dialsMax, `${1 + extras.length} dials are open at once`);
  const extraAtMs = inputs.nowMs + extraDialDelayMs([oldest, ...extras], history, leaving);
  return { ...oldest, kind: 'connecting', extras, extraAtMs, history };
}

const newDial = (endpoint: string, inputs: DialInputs): Dial => ({
  link: inputs.nextLink(),
  endpoint,
  deadlineAtMs: inputs.nowMs + inputs.connectTimeoutMs,
  reached: 'nobody',
});

/**
 * The endpoint for the attempt with this number. An old server that allows it (`here`) gets the last attempt of each round through the
 * endpoints. With three endpoints, that is every third attempt.
 */
function endpointFor(
  attempt: number,
  avoided: readonly string[],
  inputs: DialInputs,
  leaving: Leaving | undefined,
): string {
  const isLastOfRound = (attempt + 1) % inputs.endpointCount === 0;
  if (leaving?.here && isLastOfRound && !avoided.includes(leaving.endpoint)) return leaving.endpoint;
  return inputs.nextEndpoint(leaving?.endpoint, avoided);
}

export function startDialing(
  { history, hint }: Pick<Waiting, 'history' | 'hint'>,
  inputs: DialInputs,
  leaving?: Leaving,
): SearchStep {
  const endpoint =
    hint ?? endpointFor(history.attempt, endpointsFullAt(history, inputs.nowMs), inputs, leaving);
  const dial: Dial = { ...newDial(endpoint, inputs), ...(hint !== undefined && { isRecommended: true }) };
  return {
    state: dialing([dial], history, inputs, leaving),
    effects: [{ kind: 'open', link: dial.link, endpoint }],
  };
}

/** Where an extra dial may go now, if anywhere. */
function extraEndpoint(state: Dialing, inputs: DialInputs, leaving: Leaving | undefined): string | undefined {
  const dials = dialsOf(state);
  // A single endpoint may be a load balancer, which chooses a server for each connection.
  const isSingle = inputs.endpointCount === 1;
  const avoided = [
    ...endpointsFullAt(state.history, inputs.nowMs),
    ...(isSingle ? [] : dials.map(({ endpoint }) => endpoint)),
    ...(isSingle || leaving === undefined || leaving.here ? [] : [leaving.endpoint]),
  ];
  const endpoint = endpointFor(state.history.attempt + dials.length, avoided, inputs, leaving);
  return avoided.includes(endpoint) ? undefined : endpoint;
}

function dialExtra(state: Dialing, inputs: DialInputs, leaving: Leaving | undefined): SearchStep {
  const hasRoom = 1 + state.extras.length < dialsMax;
  // A dial that has reached nobody has cost no server anything.
  const replaced = hasRoom ? undefined : state.extras.find(({ reached }) => reached === 'nobody');
  const isStarved = inputs.nowMs - state.extraAtMs > alarmLateMsMax;
  // The target of a rebalance is busy with all who move there. While the old connection works, an idle server must not overtake it.
  const canWait = state.isRecommended === true && leaving !== undefined && leaving.doubt === undefined;
  const mayDial = !isStarved && !canWait && (hasRoom || replaced !== undefined);
  const endpoint = mayDial ? extraEndpoint(state, inputs, leaving) : undefined;
  if (endpoint === undefined)
    return { state: dialing([state, ...state.extras], state.history, inputs, leaving), effects: [] };
  const dial = newDial(endpoint, inputs);
  const kept = state.extras.filter((extra) => extra !== replaced);
  return {
    state: dialing([state, ...kept, dial], state.history, inputs, leaving),
    effects: [
      ...(replaced === undefined ? [] : [terminate(replaced.link)]),
      { kind: 'open', link: dial.link, endpoint },
    ],
  };
}

/** Postpones the next extra dial. */
export function afterProgress(
  search: Search,
  { link, awaits }: Progress,
  inputs: DialInputs,
  leaving?: Leaving,
): Search {
  if (search.kind === 'waiting' || dialOf(search, link) === undefined) return search;
  const advanced = (dial: Dial): Dial =>
    dial.link === link
      ? { ...dial, reached: dial.reached === 'nobody' && awaits === undefined ? 'host' : 'server' }
      : dial;
  const next = dialing([advanced(search), ...search.extras.map(advanced)], search.history, inputs, leaving);
  // Another server is no remedy for a slow token function.
  return awaits === 'token' ? { ...next, extraAtMs: Infinity } : next;
}

/** Continues with the other dials or, if there are none, waits for the next attempt. */
export function afterFailure(
  search: Search,
  link: LinkId,
  problem: LinkProblem,
  inputs: DialInputs,
  leaving?: Leaving,
): Search {
  const failed = dialOf(search, link);
  if (failed === undefined) return search;
  const history = historyAfterFailedDial({ ...failed, history: search.history }, problem, inputs);
  const retryAtMs = nextAttemptAtMs(history, inputs);
  const [oldest, ...extras] = dialsOf(search).filter((dial) => dial.link !== link);
  if (oldest === undefined) return { kind: 'waiting', retryAtMs, lastError: problem.error, history };
  const rest = dialing([oldest, ...extras], history, inputs, leaving);
  return { ...rest, extraAtMs: Math.max(rest.extraAtMs, retryAtMs) };
}

/** The time that `searchAlarmAtMs` named has come. */
export function afterAlarm(search: Search, inputs: DialInputs, leaving?: Leaving): SearchStep {
  if (search.kind === 'waiting') return startDialing(search, inputs, leaving);
  if (inputs.nowMs < search.deadlineAtMs) return dialExtra(search, inputs, leaving);
  const text = `${search.endpoint} did not answer within ${String(inputs.connectTimeoutMs)} ms`;
  const problem: LinkProblem = { verdict: 'retry', error: new FuturestoreError('UNAVAILABLE', text) };
  // Dials that have got no further end with it. Otherwise they would overlap for ever, and the client would neither pause nor report why.
  const ended = dialsOf(search).filter(
    ({ reached }) => stages.indexOf(reached) <= stages.indexOf(search.reached),
  );
  let state: Search = search;
  for (const { link } of ended) state = afterFailure(state, link, problem, inputs, leaving);
  return { state, effects: ended.map(({ link }) => terminate(link)) };
}
