/**
 * `futurestore turn`: acquires a turn, runs a command in it, and releases it when a check succeeds.
 *
 * A turn is a named permit that only `atMost` nodes can hold at once. It ends in one of three ways: `giveBack` releases it after success,
 * `leave` withdraws if no work was started, and `keep` retains it after a failure, so that no further node is disrupted. A later command on
 * that node finds the kept turn (`isLeftOver`), and continues with it.
 */
import { basename } from 'node:path';
import { FutureRejectedError, turnBusyMs } from '../../client/index.ts';
import { commandReboots } from '../../lib/text/index.ts';
import { isGoingDown, systemShutdowns } from '../../orchestration/processes/index.ts';
import { FuturestoreError, timerMsMax } from '../../protocol/index.ts';
import type { CommandEnvironment, FuturesClient } from '../command/environment.ts';
import { exitCodes } from '../command/exit-codes.ts';
import { roughDuration, escapeForTerminal } from '../command/output.ts';
import { SocketError } from '../command/relay-http.ts';
import { notFoundExitCode, runCheck, PreforkedCommand, wasTerminated } from './children.ts';
import type { ProcessExit, Output } from './children.ts';
import type { StoppedRelay } from './node-relay.ts';
import { pause, retryTransient, turnAccess } from './turn-access.ts';
import type { HeldTurn, RetryContext, TurnContext } from './turn-access.ts';

export interface TurnWork {
  readonly turn: string;
  readonly atMost: number;
  /** The program and its arguments. */
  readonly command: readonly string[];
  /** The check: a shell command that succeeds when the next node may start. */
  readonly until?: string;
  /** How long the check may take to succeed. */
  readonly withinMs: number;
  /** How long to wait for the turn. Absent: no limit. */
  readonly timeoutMs?: number;
  /** The command reboots the machine, so the turn is held until the machine is back. */
  readonly reboots: boolean;
  /** Run only if the node has kept the turn from earlier work, such as a failed command or a reboot. */
  readonly ifKept: boolean;
  /** How long to retry while the relay does not respond. */
  readonly relayPatienceMs: number;
  readonly stoppedRelay: StoppedRelay | undefined;
  readonly output: Output;
}

export interface TurnResult {
  readonly node: string;
  /** `rebooting`: the turn is held until the next boot. `not started`: the command was not run. */
  readonly status: 'released' | 'kept' | 'rebooting' | 'not started';
  readonly exitCode: number;
}

type Print = (text: string) => unknown;

/** How long to wait for a server's first response. */
const connectTimeoutMs = 30_000;
const checkEachMs = 2000;
const checkMsMin = 5000;

/** Never aborts if `ms` is too long for a timer. */
const timeoutSignal = (ms: number): AbortSignal =>
  ms <= timerMsMax ? AbortSignal.timeout(Math.ceil(ms)) : new AbortController().signal;

/** The wait for the turn: aborts it on an interruption or a timeout, and explains it to the user. */
class TurnWait {
  /** Aborts requests and their retries. */
  signal: AbortSignal;
  readonly #work: TurnWork;
  readonly #interrupted: AbortSignal;
  readonly #print: Print;
  #lastReason = '';

  constructor(work: TurnWork, interrupted: AbortSignal, print: Print) {
    this.#work = work;
    this.#interrupted = interrupted;
    this.#print = print;
    this.signal = AbortSignal.any([interrupted, timeoutSignal(work.timeoutMs ?? Infinity)]);
  }

  /** Prints why the node is waiting, if that has changed. */
  reportReason(node: string, reason: string): void {
    if (reason !== this.#lastReason)
      this.#print(
        `${escapeForTerminal(node)} waits for its turn of ${this.#work.turn}: ${escapeForTerminal(reason)}`,
      );
    this.#lastReason = reason;
  }

  /** Throws the error that the user should see for a request that has failed during the wait. */
  fail(error: unknown): never {
    const { turn } = this.#work;
    if (this.#interrupted.aborted)
      throw new FuturestoreError('CANCELLED', `the wait for turn ${turn} was interrupted`);
    if (this.signal.aborted) throw timeoutError(this.#work, escapeForTerminal(this.#lastReason));
    throw withAdvice(error, turn);
  }

  /** Only an interruption aborts later requests, such as the one that releases the turn. */
  liftTimeout(): void {
    this.signal = this.#interrupted;
  }
}

export const workInTurn = async (
  environment: CommandEnvironment,
  client: FuturesClient,
  work: TurnWork,
): Promise<TurnResult> => {
  const { turn, atMost } = work;
  const print: Print = (text) => environment.stderr.write(`futurestore: ${text}\n`);
  const interrupted = environment.interruption();
  const wait = new TurnWait(work, interrupted, print);
  const retryContext: RetryContext = {
    environment,
    abortSource: wait,
    onTransientError: transientErrorReporter(environment, work, print),
  };
  let command: PreforkedCommand | undefined;
  try {
    const isThroughRelay = client.identify !== undefined;
    const node = isThroughRelay
      ? await nodeOfRelay(client, retryContext).catch((error: unknown) => wait.fail(error))
      : await nodeOfProfile(client, Math.min(connectTimeoutMs, work.timeoutMs ?? Infinity));
    // Create the command's process now, without running the command, so that the turn can record its process ID.
    command = new PreforkedCommand(work.command, work.output);
    const context: TurnContext = {
      ...retryContext,
      client,
      node,
      turn,
      // `what` describes the work to people who look at the turn.
      request: { atMost, what: environment.variables['FUTURESTORE_WHAT'] ?? basename(work.command[0] ?? '') },
      pids: command.pids,
      stoppedRelay: work.stoppedRelay,
      onWaitReason: (reason) => wait.reportReason(node, reason),
    };
    const held = await acquire(context, work).catch((error: unknown) => wait.fail(error));
    wait.liftTimeout();
    if (held === undefined) return { node, status: 'not started', exitCode: 0 };
    if (held.isLeftOver)
      print(`${escapeForTerminal(node)} still holds turn ${turn} from before, and continues with it`);
    return { node, ...(await runAndCheck(environment, held, work, { command, print, interrupted })) };
  } catch (error) {
    throw error instanceof RelayGoneError ? new SocketError('UNAVAILABLE', error.message) : error;
  } finally {
    command?.dismiss();
  }
};

/** Undefined if --if-kept is set and the node has not kept the turn. */
const acquire = async (context: TurnContext, { ifKept }: TurnWork): Promise<HeldTurn | undefined> => {
  const access = turnAccess(context);
  if (!ifKept) return access.acquire();
  // Wait while other work on this node uses the turn, until the turn is either kept or free.
  for (let status = await access.status(); status !== 'kept'; status = await access.status()) {
    if (status === 'free') return undefined;
    await pause(context, turnBusyMs);
  }
  const held = await access.acquire();
  if (held.isLeftOver) return held;
  // The kept turn was released after its status was read, so this is a new turn, which --if-kept does not want.
  await held.leave();
  return undefined;
};

/** Escapes from the retry loops, which would retry UNAVAILABLE. `workInTurn` converts it to that code outside them. */
class RelayGoneError extends Error {}

/** Failures that are further apart belong to different outages. */
const outageGapMs = 20_000;

/** Returns a function that prints transient errors, and throws once the relay has been down for --relay-patience. */
const transientErrorReporter = (
  environment: CommandEnvironment,
  { turn, relayPatienceMs }: TurnWork,
  print: Print,
) => {
  let outageStartMs = 0;
  let lastFailureMs = -Infinity;
  let lastMessage = '';
  return (error: Error): void => {
    if (error.message !== lastMessage) print(`${error.message}; the request will be tried again`);
    lastMessage = error.message;
    if (!(error instanceof SocketError)) return;
    const nowMs = environment.now();
    if (nowMs - lastFailureMs >= outageGapMs) outageStartMs = nowMs;
    lastFailureMs = nowMs;
    if (nowMs - outageStartMs >= relayPatienceMs)
      throw new RelayGoneError(
        `the relay has not responded for ${roughDuration(relayPatienceMs)} (--relay-patience): start it, then check with futurestore turns ${turn} whether this node still holds the turn`,
      );
  };
};

const timeoutError = ({ turn, timeoutMs = 0 }: TurnWork, why: string): Error =>
  new FuturestoreError(
    'TIMED_OUT',
    `could not acquire turn ${turn} within ${roughDuration(timeoutMs)}${why === '' ? '' : ` (${why})`}`,
  );

const withAdvice = (error: unknown, turn: string): unknown => {
  if (error instanceof FutureRejectedError)
    return new FuturestoreError(
      'FUTURE_REJECTED',
      `this node was removed from the queue for ${turn}: ${escapeForTerminal(error.rejection.message)}`,
    );
  // Its message has the remedy, and the usual advice is about futures.
  if (error instanceof FuturestoreError && error.code === 'CIRCULAR_WAIT')
    return Object.assign(error, { hasAdvice: true });
  if (!(error instanceof FuturestoreError) || error.code !== 'PERMISSION_DENIED') return error;
  const hint = 'if an older release created this cluster, update its policies with futurestore acl upgrade';
  return new FuturestoreError('PERMISSION_DENIED', `${error.message} (${hint})`);
};

/** A node's name is its principal without the realm, which the client learns from the first answer of a server. */
const nodeOf = (principal: string | undefined, problem: string): string => {
  if (principal === undefined) throw new FuturestoreError('UNAVAILABLE', problem);
  return principal.slice(principal.indexOf(':') + 1);
};

const nodeOfProfile = async (client: FuturesClient, timeoutMs: number): Promise<string> => {
  // Any request makes the client connect and learn its principal.
  await client.clock?.({ timeoutMs });
  const problem = 'no server is reachable, so the turn cannot be acquired: try again later';
  return nodeOf(client.state.server?.principal, problem);
};

/** After a boot or an installation, the relay may not be listening or connected yet. */
const nodeOfRelay = (client: FuturesClient, retryContext: RetryContext): Promise<string> =>
  retryTransient(retryContext, async () =>
    nodeOf(await client.identify?.(), 'the relay has not reached a server yet'),
  );

interface RunContext {
  readonly command: PreforkedCommand;
  readonly print: Print;
  readonly interrupted: AbortSignal;
}

const runAndCheck = async (
  environment: CommandEnvironment,
  held: HeldTurn,
  work: TurnWork,
  { command, print, interrupted }: RunContext,
): Promise<Omit<TurnResult, 'node'>> => {
  const { turn, until } = work;
  const program = basename(work.command[0] ?? '');
  const reboots = work.reboots ? 'always' : commandReboots(work.command);
  const needsCheck = until !== undefined;
  const resumeCommand = `futurestore turn ${turn} --if-kept${needsCheck ? ' --until CHECK' : ''} -- true`;
  const reason = `it is rebooting, and must then run: ${resumeCommand}`;
  // The shutdown may kill the command, this process and the relay before any of them can record the reboot.
  const isAnnounced = reboots !== 'never' && (await held.announceReboot(reason, needsCheck));
  const { startProblem } = command;
  if (interrupted.aborted || startProblem !== undefined) {
    await held.leave();
    if (interrupted.aborted)
      throw new FuturestoreError('CANCELLED', `${program} was interrupted before it started`);
    print(`${program} could not be started (${startProblem}): correct the command, and run it again`);
    return { status: 'not started', exitCode: notFoundExitCode };
  }
  const scheduledBefore = systemShutdowns.scheduled();
  const commandExit = await command.run(interrupted, (pids) =>
    print(
      `${program} was stopped, but its child processes are still running in turn ${turn}: waiting for ${pids.join(', ')}`,
    ),
  );
  const holdUntilBoot = async (): Promise<Omit<TurnResult, 'node'>> => {
    const isReleasedByReboot = await held.untilReboot(reason, needsCheck);
    const orRelay = work.stoppedRelay !== undefined && !needsCheck ? ' its relay is back, or it' : '';
    const furtherCondition = isReleasedByReboot ? '' : ` and${orRelay} has run: ${resumeCommand}`;
    print(`this node holds turn ${turn} until it has rebooted${furtherCondition}`);
    return { status: 'rebooting', exitCode: commandExit.exit };
  };
  const mayBeKilledByReboot =
    reboots !== 'never' && !command.wasCancelled && (interrupted.aborted || wasTerminated(commandExit));
  if (commandExit.exit === 0) {
    if (reboots === 'always' || (await isGoingDown(systemShutdowns, scheduledBefore))) return holdUntilBoot();
  } else if (mayBeKilledByReboot) {
    if (await isGoingDown(systemShutdowns, scheduledBefore)) return holdUntilBoot();
    if (isAnnounced) {
      // Without an ending, the relay keeps the turn when this process exits, and applies the announced one after a boot.
      const furtherCondition = needsCheck ? ` and has run: ${resumeCommand}` : '';
      print(
        `${program} ${commandExit.text}, perhaps by the shutdown. This node keeps turn ${turn} until it has rebooted${furtherCondition}. If it does not reboot, run this command again`,
      );
      return { status: 'kept', exitCode: commandExit.exit };
    }
  }
  const failure =
    commandExit.exit === 0
      ? await repeatCheck(environment, work, interrupted)
      : { exit: commandExit.exit, text: `${program} ${commandExit.text}` };
  if (failure === undefined)
    return (await held.giveBack()) ? { status: 'released', exitCode: 0 } : holdUntilBoot();
  await held.keep(failure.text);
  print(
    `${failure.text}. This node keeps turn ${turn}, so other nodes must wait. Fix the problem and run this command again`,
  );
  return { status: 'kept', exitCode: failure.exit };
};

/** Runs the check until it succeeds or its time is up. Returns the failure, or undefined after success or if there is no check. */
const repeatCheck = async (
  environment: CommandEnvironment,
  { until, withinMs, output }: TurnWork,
  interrupted: AbortSignal,
): Promise<ProcessExit | undefined> => {
  if (until === undefined) return undefined;
  const endMs = environment.now() + withinMs;
  for (;;) {
    // An attempt that starts just before the deadline still gets `checkMsMin`.
    const timeout = timeoutSignal(Math.max(checkMsMin, Math.ceil(endMs - environment.now())));
    const { exit, text } = await runCheck(until, output, interrupted, timeout);
    if (exit === 0) return undefined;
    if (interrupted.aborted) return { exit: exitCodes.other, text: 'the check was interrupted' };
    if (timeout.aborted || environment.now() >= endMs) {
      const how = timeout.aborted ? 'hangs' : text;
      return {
        exit: exitCodes.timedOut,
        text: `the check did not succeed within ${roughDuration(withinMs)}: it ${how}`,
      };
    }
    await environment.pause(checkEachMs);
  }
};
