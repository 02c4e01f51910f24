/** Maps error codes to exit codes, and to advice for users of the command. */
import type { ErrorCode, Rejection } from '../../protocol/index.ts';

/** Public interface: scripts act on these. */
export const exitCodes = {
  done: 0,
  other: 1,
  usage: 2,
  rejected: 3,
  timedOut: 4,
  notPermitted: 5,
  unavailable: 6,
  conflict: 7,
  noValue: 8,
  unusableData: 9,
  /** The next two are exit codes of `net check` only. */
  troubleFound: 3,
  undecided: 4,
  /** The outcomes of plans, beside `done` and `timedOut`. */
  planFailed: 3,
  planCancelled: 10,
} as const;

export type ExitCode = (typeof exitCodes)[keyof typeof exitCodes];

interface Ending {
  readonly exit: ExitCode;
  /** What the user can do. The message comes from a library, which does not know the command's options. */
  readonly advice?: string;
}

const end = (exit: ExitCode, advice?: string): Ending => (advice === undefined ? { exit } : { exit, advice });

export const endings: Readonly<Record<ErrorCode, Ending>> = {
  INVALID_ARGUMENT: end(exitCodes.usage),
  INVALID_KEY: end(exitCodes.usage),
  VALUE_TOO_LARGE: end(exitCodes.other),
  PROTOCOL_ERROR: end(exitCodes.other),
  UNAUTHENTICATED: end(
    exitCodes.notPermitted,
    'check ca, cert and key in the profile, or choose another profile with --profile',
  ),
  PERMISSION_DENIED: end(
    exitCodes.notPermitted,
    'use --profile to choose a profile that has this permission, or change the policy',
  ),
  NOT_FOUND: end(exitCodes.noValue),
  NO_VALUE: end(exitCodes.noValue),
  SEALED: end(exitCodes.notPermitted),
  ALREADY_SETTLED: end(exitCodes.conflict, 'replace the value with --supersede'),
  PRECONDITION_FAILED: end(exitCodes.conflict),
  FUTURE_REJECTED: end(exitCodes.rejected),
  CIRCULAR_WAIT: end(exitCodes.rejected, 'change one of the dependencies, or correct the key'),
  SESSION_EXPIRED: end(exitCodes.other, 'run the command again'),
  STALE_REQUEST: end(exitCodes.other, 'run the command again'),
  OUTCOME_UNKNOWN: end(exitCodes.other, 'check with futurestore get whether the write was applied'),
  TIMED_OUT: end(exitCodes.timedOut, 'allow more time with --timeout'),
  CANCELLED: end(exitCodes.other),
  UNAVAILABLE: end(
    exitCodes.unavailable,
    "check that the servers are running and that the profile's endpoints are correct",
  ),
  TOO_MANY_REQUESTS: end(exitCodes.unavailable, 'try again later'),
  QUEUE_FULL: end(exitCodes.unavailable, 'try again when the relay has reconnected to the servers'),
  LIMIT_EXCEEDED: end(exitCodes.other),
  QUOTA_EXCEEDED: end(exitCodes.other, 'delete or settle some futures, or raise the limit in the policy'),
  RATE_LIMITED: end(exitCodes.unavailable, 'try again later'),
  VERSION_NOT_SUPPORTED: end(exitCodes.other, 'use the same version of futurestore here and on the servers'),
  CONNECTION_CLOSED: end(exitCodes.other),
  MEMBERSHIP_REFUSED: end(exitCodes.conflict),
  ACCESS_REFUSED: end(exitCodes.conflict),
  DRAIN_REFUSED: end(exitCodes.conflict),
  MEMBER_REMOVED: end(exitCodes.other),
  CONFIGURATION_INVALID: end(exitCodes.usage),
  DATA_DAMAGED: end(exitCodes.unusableData),
  DATA_FOREIGN: end(exitCodes.unusableData),
  DATA_OUTDATED: end(exitCodes.unusableData),
  DATA_IN_USE: end(exitCodes.other),
  INTERNAL: end(exitCodes.other),
};

/** The command was called wrongly. */
export class UsageError extends Error {
  /** The message without what was typed. Where a secret is an argument, it may have been typed in the wrong place. */
  readonly discreet: string;

  constructor(message: string, discreet = message) {
    super(message);
    this.name = 'UsageError';
    this.discreet = discreet;
  }
}

/** The command has printed all that there is to say: only its exit code is not 0. */
export class EndedWith extends Error {
  readonly exit: number;

  /** One of `exitCodes`, or that of a program that the command has run. */
  constructor(exit: number) {
    super(`exited with code ${exit}`);
    this.name = 'EndedWith';
    this.exit = exit;
  }
}

/** The error for an option with an invalid text. `problem` completes the sentence "--option is …". */
export const badOption = (name: string, text: string, problem: string): UsageError =>
  new UsageError(`${name} ${JSON.stringify(text)} is ${problem}`, `the value of ${name} is ${problem}`);

/** Looks at the shape, not the class, because importing the registry would slow down every `--help`. */
const hasCode = (error: Error): error is Error & { readonly code: ErrorCode } =>
  'code' in error && typeof error.code === 'string' && Object.hasOwn(endings, error.code);

/** One line of text that is safe to print on a terminal. */
export const oneLine = (text: string): string =>
  text
    .replaceAll(/\s+/g, ' ')
    .replaceAll(/[\p{Cc}\p{Cf}]/gu, '�')
    .trim();

export const rejectionText = (key: string, { code, message }: Rejection): string =>
  `${key} was rejected with ${code}${message === '' ? '' : `: ${message}`}`;

/**
 * The line for standard error and the exit code. `advises`: it is a client command, for which the advice is written. An error
 * with `hasAdvice` says itself what to do.
 */
export const describeError = (
  error: unknown,
  advises = true,
): { readonly line: string; readonly exit: ExitCode } => {
  if (error instanceof UsageError) return { line: oneLine(error.message), exit: exitCodes.usage };
  if (!(error instanceof Error)) return { line: oneLine(String(error)), exit: exitCodes.other };
  if (!hasCode(error)) return { line: oneLine(error.message), exit: exitCodes.other };
  const { exit, advice } = endings[error.code];
  const isComplete = advice === undefined || !advises || 'hasAdvice' in error;
  return { line: oneLine(isComplete ? error.message : `${error.message} (${advice})`), exit };
};
