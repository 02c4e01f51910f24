/** Maps error codes to exit codes, and to advice for users of the command. */
import type { ErrorCode, Rejection } from '../../protocol/index.ts';
import type { CommandEnvironment } from './environment.ts';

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
  /** The next two are exit codes of `net check`, `doctor` and `bench` only. */
  troubleFound: 3,
  undecided: 4,
  /** The outcomes of plans, beside `done` and `timedOut`. */
  planFailed: 3,
  planCancelled: 10,
} as const;

export type ExitCode = (typeof exitCodes)[keyof typeof exitCodes];

interface ErrorExit {
  readonly exit: ExitCode;
  /** What the user can do. The message comes from a library, which does not know the command's options. */
  readonly advice?: string;
}

const exitWith = (exit: ExitCode, advice?: string): ErrorExit =>
  advice === undefined ? { exit } : { exit, advice };

export const exitsByCode: Readonly<Record<ErrorCode, ErrorExit>> = {
  INVALID_ARGUMENT: exitWith(exitCodes.usage),
  INVALID_KEY: exitWith(exitCodes.usage),
  VALUE_TOO_LARGE: exitWith(exitCodes.other),
  PROTOCOL_ERROR: exitWith(exitCodes.other),
  UNAUTHENTICATED: exitWith(
    exitCodes.notPermitted,
    'check ca, cert and key in the profile, or choose another profile with --profile',
  ),
  PERMISSION_DENIED: exitWith(
    exitCodes.notPermitted,
    'use --profile to choose a profile that has this permission, or change the policy',
  ),
  NOT_FOUND: exitWith(exitCodes.noValue),
  NO_VALUE: exitWith(exitCodes.noValue),
  SEALED: exitWith(exitCodes.notPermitted),
  ALREADY_SETTLED: exitWith(exitCodes.conflict, 'to replace its value, add --supersede'),
  PRECONDITION_FAILED: exitWith(exitCodes.conflict),
  LOCK_HELD: exitWith(exitCodes.conflict),
  FUTURE_REJECTED: exitWith(exitCodes.rejected),
  CIRCULAR_WAIT: exitWith(exitCodes.rejected, 'change one of the dependencies, or correct the key'),
  SESSION_EXPIRED: exitWith(exitCodes.other, 'run the command again'),
  STALE_REQUEST: exitWith(exitCodes.other, 'run the command again'),
  OUTCOME_UNKNOWN: exitWith(exitCodes.other, 'check with futurestore get whether the write was applied'),
  TIMED_OUT: exitWith(exitCodes.timedOut, 'allow more time with --timeout'),
  CANCELLED: exitWith(exitCodes.other),
  UNAVAILABLE: exitWith(
    exitCodes.unavailable,
    "check that the servers are running and that the profile's endpoints are correct",
  ),
  TOO_MANY_REQUESTS: exitWith(exitCodes.unavailable, 'try again later'),
  QUEUE_FULL: exitWith(exitCodes.unavailable, 'try again when the relay has reconnected to the servers'),
  LIMIT_EXCEEDED: exitWith(exitCodes.other),
  QUOTA_EXCEEDED: exitWith(exitCodes.other, 'delete or settle some futures, or have the limit raised'),
  RATE_LIMITED: exitWith(exitCodes.unavailable, 'try again later'),
  VERSION_NOT_SUPPORTED: exitWith(
    exitCodes.other,
    'use the same version of futurestore here and on the servers',
  ),
  CONNECTION_CLOSED: exitWith(exitCodes.other),
  MEMBERSHIP_REFUSED: exitWith(exitCodes.conflict),
  ACCESS_REFUSED: exitWith(exitCodes.conflict),
  DRAIN_REFUSED: exitWith(exitCodes.conflict),
  MEMBER_REMOVED: exitWith(exitCodes.other),
  CONFIGURATION_INVALID: exitWith(exitCodes.usage),
  DATA_DAMAGED: exitWith(exitCodes.unusableData),
  DATA_FOREIGN: exitWith(exitCodes.unusableData),
  DATA_OUTDATED: exitWith(exitCodes.unusableData),
  DATA_IN_USE: exitWith(exitCodes.other),
  INTERNAL: exitWith(exitCodes.other),
};

/** The command was called wrongly. */
export class UsageError extends Error {
  /** The message without the user's input, which could be a secret that was typed in the wrong place. */
  readonly redactedMessage: string;

  constructor(message: string, redactedMessage = message) {
    super(message);
    this.name = 'UsageError';
    this.redactedMessage = redactedMessage;
  }
}

/** Sets a non-zero exit code for a command that has already printed its result. */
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

/** Looks at the shape, not the class, because importing `FuturestoreError` would slow down every `--help`. */
const hasCode = (error: Error): error is Error & { readonly code: ErrorCode } =>
  'code' in error && typeof error.code === 'string' && Object.hasOwn(exitsByCode, error.code);

/** One line of text that is safe to print on a terminal. */
export const oneLine = (text: string): string =>
  text
    .replaceAll(/\s+/g, ' ')
    .replaceAll(/[\p{Cc}\p{Cf}]/gu, '�')
    .trim();

export const rejectionText = (key: string, { code, message }: Rejection): string =>
  `${key} was rejected with ${code}${message === '' ? '' : `: ${message}`}`;

/**
 * The line for standard error, and the exit code. `withAdvice` appends the advice for client commands, unless the error has its own
 * (`hasAdvice`), or is about a TTL (`markExpired`).
 */
export const describeError = (
  error: unknown,
  withAdvice = true,
): { readonly line: string; readonly exit: ExitCode } => {
  if (error instanceof UsageError) return { line: oneLine(error.message), exit: exitCodes.usage };
  if (!(error instanceof Error)) return { line: oneLine(String(error)), exit: exitCodes.other };
  if (!hasCode(error)) return { line: oneLine(error.message), exit: exitCodes.other };
  const { exit, advice } = exitsByCode[error.code];
  const omitsAdvice = advice === undefined || !withAdvice || 'hasAdvice' in error || 'expired' in error;
  if (omitsAdvice) return { line: oneLine(error.message), exit };
  // The advice replaces the servers' hint. That text cannot change, because sessions store it in the replicated state.
  return {
    line: oneLine(`${error.message.replace(/: supersede opens the next one$/, '')} (${advice})`),
    exit,
  };
};

/** Prints why a command has failed, and returns the exit code. Client commands get advice, and input that may be secret is not quoted. */
export const reportError = (
  { stderr }: Pick<CommandEnvironment, 'stderr'>,
  error: unknown,
  { isClient, takesSecret }: { readonly isClient: boolean; readonly takesSecret: boolean },
): ExitCode => {
  const safeError =
    takesSecret && error instanceof UsageError ? new UsageError(error.redactedMessage) : error;
  const { line, exit } = describeError(safeError, isClient);
  stderr.write(`futurestore: ${line}\n`);
  return exit;
};
