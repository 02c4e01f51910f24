/**
 * When `futurestore sync` writes, and when it runs the command. The two alternate, so the files never change under the command, and changes
 * in the meantime are merged by the mirror.
 *
 * The mirror has no local expiry. Otherwise an outage, which also stops all renewals, would remove every value that has a TTL.
 */
import type { HeldKey, Mirror, MirrorState, Ttls } from '../../client/index.ts';
import { pause } from '../../lib/waiting/index.ts';
import { FuturestoreError, timerMsMax } from '../../protocol/index.ts';
import type { FuturesClient } from '../command/environment.ts';
import { EndedWith } from '../command/exit-codes.ts';
import { outageCheckMs, outageReporter } from '../command/outage-notice.ts';
import type { CommandOutcome } from './change-command.ts';
import { isExactKey, missingKeyText, refuseMistypedPatterns } from './mistyped-patterns.ts';
import { namedValues, nameOfKey, UnreadableValueError } from './named-values.ts';
import { Retry, RunLimit } from './pacing.ts';
import { CheckFailedError, type Target } from './target.ts';

export interface SyncJob {
  readonly client: FuturesClient;
  readonly patterns: readonly string[];
  readonly target: Target;
  readonly runCommand: (() => Promise<CommandOutcome>) | undefined;
  readonly report: (text: string) => void;
  readonly interruption: AbortSignal;
}

/** The pause after each update. It limits reloads, and the number of old directories that are kept for readers. */
const restMs = 500;
/** How often an idle sync removes old directories. */
const upkeepMs = 5_000;
/** How often the files are updated while they keep an expired value. If an earlier process wrote it, its end changes no state of the mirror. */
const heldCheckMs = 1_000;

const openMirror = ({ client, patterns, interruption }: SyncJob): Mirror =>
  client.mirror(patterns, { localExpiry: false, signal: interruption });

/** Aborts when the mirror has a new state, or with an error as the reason when the mirror has ended. */
const nextChange = (mirror: Mirror): AbortSignal => {
  const change = new AbortController();
  const closed = new FuturestoreError('CONNECTION_CLOSED', 'the client was closed: start sync again');
  mirror.next().then(
    ({ done }) => change.abort(done === true ? closed : 'changed'),
    (error: unknown) => change.abort(error),
  );
  return change.signal;
};

const throwIfEnded = (change: AbortSignal): void => {
  if (change.reason instanceof Error) throw change.reason;
};

const ttlsOf = (values: MirrorState['values'], held: readonly HeldKey[]): Ttls => {
  const ttls = new Map(held.map(({ key, ttlMs }) => [key, ttlMs]));
  for (const [key, { expiresAtMs, changedAtMs }] of values)
    if (expiresAtMs !== undefined) ttls.set(key, expiresAtMs - changedAtMs);
  return ttls;
};

/** Returns whether the files have changed. `isFirst`: no update of this process has succeeded yet. */
const update = async (
  job: SyncJob,
  { values, position }: MirrorState,
  isFirst: boolean,
  held: readonly HeldKey[] = [],
): Promise<boolean> => {
  const { target, patterns, runCommand, report } = job;
  if (isFirst)
    await refuseMistypedPatterns(target, patterns, [...values.keys(), ...held.map(({ key }) => key)]);
  const inherited = held.filter(({ key }) => !values.has(key));
  const kept = await target.read(new Set(inherited.map(({ key }) => nameOfKey(patterns, key))));
  const named = namedValues(patterns, values, kept);
  const hasChanged = await target.write(named, runCommand !== undefined);
  if (isFirst) await target.savePatterns(patterns);
  await target.saveTtls(ttlsOf(values, held));
  if (!hasChanged) return false;
  const keys = named.size === 1 ? '1 key' : `${named.size} keys`;
  report(`wrote ${keys} to ${target.path}, at revision ${position.revision}`);
  if (!isFirst) return true;
  const missingKeys = patterns.filter((pattern) => isExactKey(pattern) && !values.has(pattern));
  for (const key of missingKeys) report(missingKeyText(key));
  if (named.size === 0 && missingKeys.length === 0)
    report(`no value matches ${patterns.join(' or ')}: check the spelling`);
  const closed = await target.parentClosedToGroup();
  if (closed !== undefined)
    report(`the mode of ${closed} does not let the group reach ${target.path}: change its mode or its group`);
  return true;
};

/** Returns the outcome if the command was due, and has failed. */
const runIfDue = async ({ target, runCommand }: SyncJob): Promise<CommandOutcome | undefined> => {
  if (runCommand === undefined || !target.isCommandDue) return undefined;
  const outcome = await runCommand();
  if (outcome.exit !== 0) return outcome;
  await target.markCommandDone();
  return undefined;
};

const firstState = async (job: SyncJob, timeoutMs: number): Promise<MirrorState> => {
  const mirror = openMirror(job);
  try {
    const change = nextChange(mirror);
    await pause(Math.min(timeoutMs, timerMsMax), change);
    throwIfEnded(change);
    if (mirror.state !== undefined) return mirror.state;
    throw (
      job.client.state.lastError ??
      new FuturestoreError('TIMED_OUT', `the values did not arrive within ${timeoutMs} ms`)
    );
  } finally {
    await mirror.return();
  }
};

export const syncOnce = async (job: SyncJob, timeoutMs: number): Promise<void> => {
  await job.target.removeOldVersions(job.report);
  const checkFailure = await update(job, await firstState(job, timeoutMs), /* isFirst */ true).then(
    () => undefined,
    (error: unknown) => {
      if (!(error instanceof CheckFailedError)) throw error;
      job.report(error.message);
      return error.outcome;
    },
  );
  const failure = await runIfDue(job);
  if (failure !== undefined)
    job.report(`the command ${failure.text}: the next sync of ${job.target.path} will run it again`);
  const exit = (checkFailure ?? failure)?.exit;
  if (exit !== undefined) throw new EndedWith(exit);
};

/** Returns a function that reports each new problem once, and its end. */
const problemReporter = ({ report }: SyncJob, ended: string): ((problem: string | undefined) => void) => {
  let reported: string | undefined;
  return (problem) => {
    if (problem !== reported) report(problem ?? ended);
    reported = problem;
  };
};

class Following {
  readonly #job: SyncJob;
  readonly #mirror: Mirror;
  readonly #reportOutage: (isCurrent: boolean) => void;
  readonly #reportUnreadable: (problem: string | undefined) => void;
  readonly #commandRetry = new Retry();
  readonly #checkRetry = new Retry();
  readonly #runLimit = new RunLimit();
  /** When to try the mirror's state again, if it does not change. */
  #updateAtMs = Infinity;
  #isFirstUpdate = true;
  #isHolding = false;

  constructor(job: SyncJob, mirror: Mirror) {
    this.#job = job;
    this.#mirror = mirror;
    const consequence = `${job.target.path} stays as it is, and may be outdated`;
    this.#reportOutage = outageReporter(job.client, consequence, job.report);
    this.#reportUnreadable = problemReporter(job, 'all values are readable again');
  }

  async run(): Promise<void> {
    const { target, report, interruption } = this.#job;
    // On a timer, because an outage can begin and end while the command runs.
    const timer = setInterval(() => this.#observe(), outageCheckMs);
    let change = nextChange(this.#mirror);
    try {
      while (!interruption.aborted) {
        await target.removeOldVersions(report);
        throwIfEnded(change);
        const isUpdateDue = change.aborted || performance.now() >= this.#updateAtMs;
        if (change.aborted) change = nextChange(this.#mirror);
        if (isUpdateDue) await this.#update();
        if (performance.now() >= this.#commandAtMs) await this.#runCommand();
        const pauseMs = Math.max(isUpdateDue ? restMs : 0, this.#runLimit.allowedAtMs - performance.now());
        if (pauseMs > 0) await pause(pauseMs, interruption);
        const idleMs = Math.min(this.#commandAtMs, this.#updateAtMs) - performance.now();
        await pause(Math.max(1, Math.min(upkeepMs, idleMs)), change);
      }
    } finally {
      clearInterval(timer);
    }
  }

  get #commandAtMs(): number {
    const { runCommand, target } = this.#job;
    return runCommand !== undefined && target.isCommandDue ? this.#commandRetry.atMs : Infinity;
  }

  #observe(): void {
    this.#reportOutage(this.#mirror.state?.isCurrent === true);
  }

  async #update(): Promise<void> {
    const job = this.#job;
    this.#observe();
    const { state } = this.#mirror;
    if (state === undefined) return;
    const held = this.#mirror.heldKeys();
    this.#reportHeld(held);
    this.#updateAtMs = held.length === 0 ? Infinity : performance.now() + heldCheckMs;
    if (performance.now() >= this.#checkRetry.atMs) job.target.forgetFailedCheck();
    try {
      // The change may be the fix for a failing command, so it does not wait for the next retry.
      if (await update(job, state, this.#isFirstUpdate, held)) this.#commandRetry.atMs = 0;
      this.#isFirstUpdate = false;
      this.#checkRetry.succeeded();
      this.#reportUnreadable(undefined);
    } catch (error) {
      if (error instanceof UnreadableValueError) return this.#reportUnreadable(error.message);
      if (!(error instanceof CheckFailedError) || job.interruption.aborted) throw error;
      // The cause may be outside the values, such as a file that the check needs.
      if (!error.isRemembered) job.report(`${error.message}: ${this.#checkRetry.failed()}`);
      this.#updateAtMs = Math.min(this.#updateAtMs, this.#checkRetry.atMs);
    }
  }

  #reportHeld(held: readonly HeldKey[]): void {
    const [first] = held;
    const wasHolding = this.#isHolding;
    this.#isHolding = first !== undefined;
    if (first === undefined || wasHolding) return;
    const leftMs = held.reduce((longestMs, one) => Math.max(longestMs, one.leftMs), 0);
    const keys = held.length === 1 ? first.key : `${first.key} and ${held.length - 1} more`;
    this.#job.report(
      `${this.#job.target.path} keeps expired values for up to ${Math.ceil(leftMs / 1000)} s, so that ${keys} can be renewed after the outage`,
    );
  }

  async #runCommand(): Promise<void> {
    const failure = await runIfDue(this.#job);
    this.#runLimit.ran();
    if (failure === undefined) this.#commandRetry.succeeded();
    else if (!this.#job.interruption.aborted)
      this.#job.report(`the command ${failure.text}: ${this.#commandRetry.failed()}`);
  }
}

/** Returns when it is interrupted. Throws if the servers refuse the patterns, or the files cannot be written. */
export const syncContinuously = async (job: SyncJob): Promise<void> => {
  const ttls = await job.target.readTtls();
  const mirror = openMirror(job);
  mirror.inherit(ttls);
  try {
    await new Following(job, mirror).run();
  } catch (error) {
    if (!job.interruption.aborted) throw error;
  } finally {
    await mirror.return();
  }
};
