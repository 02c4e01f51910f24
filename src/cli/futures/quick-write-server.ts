/** Makes one attempt at a write on one server: opens a session, sends the write, and closes the session. See `quick-write.ts`. */
import { randomBytes } from 'node:crypto';
import type { LearnedServers } from '../../client/index.ts';
import { FuturestoreError, isErrorCode, limits, operationProblem } from '../../protocol/index.ts';
import type { FutureState, Operation, OperationResult } from '../../protocol/index.ts';
import type { ServerRoute } from './quick-route.ts';
import { talkToServer } from './quick-server.ts';

type Outcome =
  | { readonly kind: 'written'; readonly result: OperationResult }
  | { readonly kind: 'refused'; readonly error: FuturestoreError }
  /** The client library must take over. If the write was sent, `sentIn` is its session, and it may have been applied. */
  | { readonly kind: 'unfinished'; readonly sentIn?: string };

/** In JSON, 64-bit numbers are strings, and default values are omitted. */
interface Answer {
  readonly sessionOpened?: object;
  readonly error?: { readonly code: string; readonly message: string; readonly retryable?: boolean };
  readonly write?: {
    readonly results: readonly {
      readonly generation?: string;
      readonly state: string;
      readonly revision?: string;
      readonly unchanged?: boolean;
    }[];
  };
}

interface ServerFrame {
  readonly welcome?: Partial<LearnedServers>;
  readonly answers?: readonly Answer[];
}

/** In base64, a value of this size fits into the frames of `talkToServer`. */
const valueBytesMax = 32 * 1024;
/** The client library's default. */
const sessionGraceMs = 60_000;

/** The protocol's JSON has the same field names as the plain data. */
const operationAsJson = ({ key, preconditions, ...effect }: Operation): object => {
  const { kind, ...fields } = effect;
  const body: Record<string, unknown> = fields;
  if (effect.kind === 'resolve') body['value'] = Buffer.from(effect.value).toString('base64');
  if (effect.kind === 'reject') Object.assign(body, effect.rejection, { rejection: undefined });
  return { key, ...preconditions, [kind]: body };
};

/** After these errors, an earlier or later attempt may still be applied, so only the client library can tell the outcome. */
const sessionErrors = new Set(['SESSION_EXPIRED', 'STALE_REQUEST']);

/** Throws if the answer is not final. */
const outcomeOf = ({ write, error }: Answer): Outcome => {
  const [written] = write?.results ?? [];
  if (written !== undefined) {
    const { generation = 0, state, revision = 0, unchanged = false } = written;
    const numbers = { generation: Number(generation), revision: Number(revision) };
    return { kind: 'written', result: { ...numbers, state: state.toLowerCase() as FutureState, unchanged } };
  }
  const { code = '', message = '', retryable = false } = error ?? {};
  if (retryable || !isErrorCode(code) || sessionErrors.has(code)) throw new Error('no final answer');
  return { kind: 'refused', error: new FuturestoreError(code, message) };
};

/** A script that only writes must still learn the servers that its profile does not list, so that it can fail over to them. */
const discoverServers = async (
  route: ServerRoute,
  { clusterId = '', endpoints = [] }: Partial<LearnedServers>,
): Promise<void> => {
  if (endpoints.every((endpoint) => route.endpoints.includes(endpoint))) return;
  (await import('./quick-discovery.ts')).rememberServers(route, { clusterId, endpoints });
};

/** Never rejects. */
export const writeToServer = async (route: ServerRoute, operation: Operation): Promise<Outcome> => {
  const isLarge = operation.kind === 'resolve' && operation.value.length > valueBytesMax;
  if (isLarge || operationProblem(operation) !== undefined) return { kind: 'unfinished' };

  const session = randomBytes(limits.sessionIdBytes);
  const open = { id: 1, openSession: { sessionId: session.toString('base64'), graceMs: sessionGraceMs } };
  let outcome: Outcome = { kind: 'unfinished' };
  let advertised: Partial<LearnedServers> = {};
  // Each request waits for the answer to the one before. If a write were sent before its session is confirmed, or the session closed
  // before the write is answered, a missing session would not tell whether the write was applied.
  const onFrame = (frame: unknown, send: (request: object) => void): true | undefined => {
    const { welcome, answers: [answer] = [] } = frame as ServerFrame;
    advertised = welcome ?? advertised;
    if (answer === undefined) return undefined;
    if (outcome.kind !== 'unfinished') return true;
    if (outcome.sentIn === undefined) {
      if (answer.sessionOpened === undefined) throw new Error('no session');
      outcome = { kind: 'unfinished', sentIn: session.toString('hex') };
      send({ id: 2, write: { sequence: 1, answeredBelow: 1, operations: [operationAsJson(operation)] } });
    } else {
      outcome = outcomeOf(answer);
      send({ id: 3, closeSession: {} });
    }
    return undefined;
  };
  try {
    await talkToServer(route, open, onFrame);
    await discoverServers(route, advertised);
  } catch {
    // A certificate or key is unusable, which the client library reports.
  }
  return outcome;
};
