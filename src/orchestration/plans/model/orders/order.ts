/** Orders, which ask a node to do something, and their results. Both are stored as JSON. */
import type { OwedKey, Wait, WaitLocation } from '../../../../protocol/waiting/index.ts';
import type { ParameterValue, Parameters } from '../parameters/parameter-values.ts';
import { endsRelay, type Work, type StoredPackage } from './work.ts';

export interface Order {
  readonly work: Work;
  /** A dry run: only report what would change. */
  readonly noop: boolean;
  /** The node must not start the order after this cluster time, in milliseconds since 1970. */
  readonly beginByMs: number;
  /** The node stops the work this long after it started. */
  readonly timeoutMs: number;
  /** A description for people, such as 'release, step web'. */
  readonly purpose: string;
  /** Only for a node that demands a signature for this work. Other nodes ignore it. */
  readonly signedPlan?: SignedStep;
}

/** Whether the order stops the relay, by a reboot or a relay restart. A dry run does not. */
export const interruptsRelay = ({ work, noop }: Order): boolean => !noop && endsRelay(work);

/** All outcomes except the first two come with a cause. */
export const outcomes = [
  'changed',
  'unchanged',
  'failed',
  'timed_out',
  'lost',
  'cancelled',
  'skipped',
  'stuck',
] as const;
export type Outcome = (typeof outcomes)[number];

const outcomeWords: ReadonlySet<string> = new Set(outcomes);
/** Whether the status is final. */
export const isOutcome = (status: string): status is Outcome => outcomeWords.has(status);

/** Everything that is not ok counts as a failure. */
export const isOk = (outcome: Outcome): boolean => outcome === 'changed' || outcome === 'unchanged';

/** The prefix of the cause if a dry run changed something, through a resource with `noop => false`. */
export const changedInSpiteOfNoop = 'changed in spite of noop';

/**
 * `not_allowed`: the order does not pass the checks of the relay's profile. `insecure_state`: other users could change the relay's files.
 * `sandboxed`: the relay's sandbox would hide the machine from the order.
 */
export type RefusalCode = 'not_allowed' | 'insecure_state' | 'sandboxed';

export interface OrderResult {
  readonly outcome: Outcome;
  /** A sentence that says why, for people. */
  readonly cause?: string;
  /** A `RefusalCode`, or that of a newer relay, if the relay refused the order. */
  readonly refusal?: string;
  /** See `withdrawnResult`. */
  readonly isWithdrawn?: true;
  /** The ids of the order's Puppet runs (`nodes/NODE/runs/RUN`), one for each class or catalog that it applied. */
  readonly runs: readonly string[];
  /** Only for commands, scripts and tasks. */
  readonly output?: OrderOutput;
  /** The program's exit code. Absent if a signal killed it. */
  readonly exitCode?: number;
  /** A task's result as Bolt has it, without `_sensitive`. Long numbers are strings here. */
  readonly data?: Readonly<Record<string, ParameterValue>>;
  /** The result was too large, so `data` omits its largest fields. */
  readonly isDataPartial?: true;
  /** `data` is partial or not exact. The node keeps the whole result as long as the output. */
  readonly isResultOnNode?: true;
  /** The result had `_sensitive`. The node keeps that for the client that started the run. */
  readonly hasSensitive?: true;
  /** If the order only compiled catalogs: the keys that each one awaits and publishes. */
  readonly catalogs?: readonly CatalogValues[];
  /** The node started the order, and then its session expired. When the run finished, this cancellation replaced the lost result. */
  readonly wasLost?: true;
  /** The node has kept the order's files and sensitive parameters, so repeating the work there needs no copy in the store. */
  readonly keepsSent?: true;
}

/** The kinds of data that a node keeps after an order. A client fetches each through a stream of the same name. */
export type OrderDataKind = 'output' | 'result' | 'sensitive';

/** Returned by such a stream if the node has no data for the order. */
export const outputIsGone = 'gone';

export interface OrderOutput {
  /** The tail of stdout and stderr combined. The node keeps more for a few days. */
  readonly text: string;
  /** The size of the full output. */
  readonly bytes: number;
  /** SHA-256 of the full output, in hexadecimal digits. Absent if `text` is all of it, and in a result from before this field. */
  readonly sum?: string;
  /** The end of each stream. Both are absent if nothing was printed on stderr, or not recorded apart. Read them with `streamsOf`. */
  readonly stdout?: string;
  readonly stderr?: string;
}

export const streamsOf = ({
  text,
  stdout = text,
  stderr = '',
}: OrderOutput): { readonly stdout: string; readonly stderr: string } => ({ stdout, stderr });

/** How much of the end of a program's output, and of each of its streams, a result has. */
export const reportedBytesMax = 4 * 1024;

/** Whether the stdout of `streamsOf` may lack its beginning. A result has only the size of both streams together. */
export const isStdoutCut = (output: OrderOutput): boolean => {
  const { stdout, stderr } = streamsOf(output);
  const bytesOf = (text: string): number => new TextEncoder().encode(text).length;
  // A replacement character can stand for a single byte.
  const stderrBytesMin = bytesOf(stderr.replaceAll('\uFFFD', '?'));
  if (output.bytes - stderrBytesMin <= reportedBytesMax) return false;
  // A tail starts at a whole character, so it can be three bytes shorter.
  const isFull = (tail: string): boolean => bytesOf(tail) >= reportedBytesMax - 3;
  return isFull(stdout) || !isFull(stderr);
};

/**
 * The result of an order that was withdrawn before its node started. The node gets another order later, and this one does not
 * count as an attempt. Not every writer sets `isWithdrawn`, so the cause is part of the stored format.
 */
export const withdrawnResult: OrderResult = {
  outcome: 'skipped',
  cause: 'the order was taken back before the node had begun: it gets another one',
  runs: [],
  isWithdrawn: true,
};

/**
 * Refers to a signed plan, which is stored once for all nodes. Any node may read it there, so it is encrypted with `secret`, which a node
 * gets only through an order.
 */
export interface SignaturePlace extends StoredPackage {
  /** In base64. */
  readonly secret: string;
}

/** What a node needs to compile a step of a signed plan itself, and compare it with its order. */
export interface SignedStep {
  readonly place: SignaturePlace;
  readonly step: string;
  /** The plan's parameters, as chosen by the user who started the run. */
  readonly parameters: Parameters;
}

export interface CatalogValues {
  /** Excludes waits with a default, which can continue without the value. */
  readonly waits: readonly Wait[];
  /** The published keys, each with the indexes of the waits that precede it. */
  readonly owes: readonly (OwedKey & { readonly after: readonly number[] })[];
  /** Resources whose key is computed only when the catalog is applied. */
  readonly unknown: readonly WaitLocation[];
}
