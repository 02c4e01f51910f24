/**
 * Publishes that the service is alive, with PuppetDB's problem or its own backlog. The record expires if the service stops.
 *
 * Two services share that record, and the one in better health must win. A service with bad news therefore first announces it under a key
 * that both follow. If the other one answers that it is better off, the first stays silent.
 */
import { resolveOperation, type Client } from '../../client/index.ts';
import { rerunServiceKey, rerunServicesKey } from '../../protocol/keys/index.ts';
import { object, readRecord, wholeNumber } from '../../protocol/schemas/index.ts';
import { recordContentType } from '../plans/records/index.ts';

export interface Health {
  readonly problem?: string;
  /** For how long a change may have gone unreported, if that is more than a few seconds. */
  readonly behindMs?: number;
  /** The ids of the questions to which `behindMs` applies. Absent if it may apply to any. */
  readonly behindOnly?: readonly string[];
  /** The evidence of real runs that PuppetDB has for no node. */
  readonly lacks?: readonly string[];
}

interface HealthOptions {
  readonly client: Pick<Client, 'batch' | 'clock'>;
  readonly monotonicMs: () => number;
}

const renewalMs = 30_000;
const ttlMs = 4 * renewalMs;
/** A backlog changes all the time. */
const behindRenewalMs = 5000;
/** How long another service has to answer an announcement. */
const objectionMs = 2000;

/** 0 is the best. */
const rankOf = ({ problem, behindMs, behindOnly }: Health): number => {
  if (problem !== undefined) return 3;
  if (behindMs === undefined) return 0;
  return behindOnly === undefined ? 2 : 1;
};

export class HealthReporter {
  readonly #options: HealthOptions;
  #reported:
    { readonly rank: number; readonly problem: string | undefined; readonly renewAtMs: number } | undefined;
  #announced: { readonly rank: number; readonly atMs: number } | undefined;
  /** The ranks that have appeared under the shared key since the last report or announcement. */
  readonly #heard = new Set<number>();

  constructor(options: HealthOptions) {
    this.#options = options;
  }

  hear(value: Uint8Array): void {
    const read = readRecord(
      value,
      { what: 'the rank', bytesMax: 1024, depthMax: 2 },
      object({ rank: wholeNumber(0) }),
    );
    if (read.ok) this.#heard.add(read.value.rank);
  }

  /** Is called several times a second, and writes only if that is due. */
  async report(health: Health, signal: AbortSignal): Promise<void> {
    const [rank, nowMs, reported] = [rankOf(health), this.#options.monotonicMs(), this.#reported];
    const mustObject = [...this.#heard].some((other) => other > rank);
    const isDue =
      reported?.rank !== rank || reported.problem !== health.problem || nowMs >= reported.renewAtMs;
    if (mustObject) {
      this.#heard.clear();
      await this.#write({ rank, health }, signal);
    } else if (!isDue) return;
    else if (rank === 0) await this.#write({ health }, signal);
    else if (this.#announced?.rank !== rank) {
      this.#heard.clear();
      await this.#write({ rank }, signal);
      this.#announced = { rank, atMs: this.#options.monotonicMs() };
      return;
    } else if (nowMs < this.#announced.atMs + objectionMs) return;
    else if (![...this.#heard].some((other) => other < rank)) await this.#write({ health }, signal);
    this.#announced = undefined;
    const intervalMs = health.behindMs === undefined ? renewalMs : behindRenewalMs;
    this.#reported = { rank, problem: health.problem, renewAtMs: nowMs + intervalMs };
  }

  async #write(
    { rank, health }: { readonly rank?: number; readonly health?: Health },
    signal: AbortSignal,
  ): Promise<void> {
    const { client } = this.#options;
    // The time makes each value differ, which renews the TTL.
    const atMs = await client.clock({ signal });
    const options = { contentType: recordContentType, supersede: true };
    await client.batch(
      [
        ...(health === undefined
          ? []
          : [resolveOperation(rerunServiceKey, JSON.stringify({ atMs, ...health }), { ...options, ttlMs })]),
        ...(rank === undefined
          ? []
          : [resolveOperation(rerunServicesKey, JSON.stringify({ atMs, rank }), options)]),
      ],
      { signal },
    );
  }
}
