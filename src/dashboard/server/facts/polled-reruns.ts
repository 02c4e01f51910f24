/**
 * Polls the status of automatic reruns, which depends on the time and on any key that a node uses. A small subscription signals when to
 * look, so a site without reruns makes no requests.
 */
import { isDeepStrictEqual } from 'node:util';
import { pause } from '../../../lib/waiting/index.ts';
import { resolveOperation } from '../../../client/index.ts';
import { errorMessage } from '../../../lib/values/index.ts';
import {
  FollowedReruns,
  ifAllowed,
  OrchestrationError,
  planTexts,
  type RerunReport,
  type StoreClient,
} from '../../../orchestration/operations/index.ts';
import { hasErrorCode } from '../../../protocol/index.ts';
import { rerunSettingsKey } from '../../../protocol/keys/index.ts';
import {
  missedRerunsKey,
  MissedRerunTracker,
  readMissedChanges,
  withMissedChanges,
  type MissedChange,
} from '../history/missed-reruns.ts';
import type { RerunFacts } from './facts.ts';
import { FollowedKeys, type SubscribeClient } from './followed-keys.ts';

interface Options {
  readonly client: StoreClient & SubscribeClient;
  readonly nowMs: () => number;
  /** When the node's last Puppet run finished, or 0. */
  readonly lastRunAtMs: (node: string) => number;
  /** Whether an open page shows reruns. Otherwise only incidents and missed reruns need the status. */
  readonly isWatched: () => boolean;
  readonly mayWrite: (key: string) => boolean;
  readonly changed: () => void;
  readonly signal: AbortSignal;
}

/** The settings, the pause of the site, and the key that each decision of the orchestrator changes. */
const signalPattern = 'reruns/*';
const timeoutMs = 10_000;
const pauseMs = { min: 300, watched: 2000, idle: 10_000 };

/** The pause after a poll is at least its duration times this, which leaves most of the time to other work. */
const restFactor = { watched: 3, idle: 20 };
/** Up to this many nodes a poll costs little, so a slow one has only waited, and needs no long rest. */
const smallSiteNodesMax = 100;

export class PolledReruns {
  readonly #options: Options;
  readonly #reruns: FollowedReruns;
  readonly #tracker = new MissedRerunTracker();
  #unrecorded: readonly MissedChange[] = [];
  #hasSettings = false;
  #isPollRequested = false;
  /** Replaced by a new object on each change. */
  facts: RerunFacts = { isLoaded: false, missed: [] };

  constructor(options: Options) {
    this.#options = options;
    const { client, nowMs: now } = options;
    this.#reruns = new FollowedReruns({
      client,
      timeoutMs,
      source: planTexts({}),
      now,
      notify: () => undefined,
    });
    const keys = new FollowedKeys({
      ...options,
      patterns: [signalPattern],
      read: () => true,
      put: (key, exists) => {
        if (key === rerunSettingsKey) this.#hasSettings = exists === true;
      },
      changed: () => this.pollSoon(),
    });
    void this.#loop(keys);
  }

  /** False until a poll has succeeded. A hold's incident may be missing meanwhile, although it has not ended. */
  get knowsHolds(): boolean {
    const { isLoaded, report, problem } = this.facts;
    return isLoaded && (report !== undefined || problem === undefined);
  }

  pollSoon(): void {
    this.#isPollRequested = true;
  }

  async #loop(keys: FollowedKeys<boolean>): Promise<void> {
    const { changed, signal } = this.#options;
    while (!signal.aborted) {
      this.#isPollRequested = false;
      const startMs = performance.now();
      const facts = keys.isComplete ? await this.#read(keys.pattern !== undefined) : this.facts;
      if (!isDeepStrictEqual(facts, this.facts)) {
        this.facts = facts;
        changed();
      }
      // A poll that has failed has only waited.
      await this.#rest(facts.problem === undefined ? performance.now() - startMs : 0);
    }
    this.#reruns.release();
  }

  /** A page that opens meanwhile shortens the rest. A request never shortens the part that depends on the poll's duration. */
  async #rest(pollMs: number): Promise<void> {
    const { isWatched, signal } = this.#options;
    const startMs = performance.now();
    const isSmall = (this.facts.report?.nodes.length ?? 0) <= smallSiteNodesMax;
    const restMs = (): number => {
      const pace = isWatched() ? 'watched' : 'idle';
      return pollMs * restFactor[isSmall ? 'watched' : pace] + (this.#isPollRequested ? 0 : pauseMs[pace]);
    };
    do await pause(pauseMs.min, signal);
    while (!signal.aborted && performance.now() - startMs < restMs());
  }

  async #read(isPermitted: boolean): Promise<RerunFacts> {
    if (!isPermitted || !this.#hasSettings) this.#reruns.release();
    const empty = { isLoaded: true, missed: [] };
    if (!isPermitted) return empty;
    const off = { ...empty, report: { mode: 'off', nodes: [] } } as const;
    if (!this.#hasSettings) return off;
    try {
      const report = await this.#reruns.report();
      return { ...empty, report, missed: await this.#recordMissed(report) };
    } catch (error) {
      if (hasErrorCode(error, 'PERMISSION_DENIED')) return empty;
      const hasInvalidSettings = error instanceof OrchestrationError && error.reason === 'unreadable';
      if (hasInvalidSettings) return { ...off, problem: `Cannot read the reruns: ${error.message}` };
      // Keep the last status, or an outage would end its incidents.
      return { ...this.facts, isLoaded: true, problem: `Cannot read the reruns: ${errorMessage(error)}` };
    }
  }

  async #recordMissed(report: RerunReport): Promise<readonly MissedChange[]> {
    const { client, lastRunAtMs, mayWrite } = this.#options;
    const caughtUp = this.#tracker.next(report, lastRunAtMs);
    if (report.mode !== 'report') return [];
    if (mayWrite(missedRerunsKey)) this.#unrecorded = withMissedChanges(this.#unrecorded, caughtUp);
    const future = await ifAllowed(client.get(missedRerunsKey, { timeoutMs }));
    const missed = withMissedChanges(readMissedChanges(future?.value), this.#unrecorded);
    if (this.#unrecorded.length === 0) return missed;
    const condition =
      future === undefined ? { ifAbsent: true } : { ifRevision: future.revision, supersede: true };
    try {
      await client.batch([resolveOperation(missedRerunsKey, { json: missed }, condition)], { timeoutMs });
      this.#unrecorded = [];
    } catch (error) {
      // Another dashboard has written meanwhile. The next poll merges both.
      if (!hasErrorCode(error, 'PRECONDITION_FAILED')) throw error;
    }
    return missed;
  }
}
