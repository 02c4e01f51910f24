/**
 * Refuses writes for the store's size limit, and for the quotas in the policy file.
 *
 * These are settings of one server, so they must not affect how the log is applied. The server that has received a write decides, just
 * before it first sends the write. It counts its own unapplied writes, and misses only those in the other servers' windows.
 *
 * An earlier attempt of a refused write may be among those. So a refusal names no `operation`, which tells clients that it is not the log's.
 */
import { TransientMap } from '../../../lib/collections/index.ts';
import type { Failure } from '../../../protocol/index.ts';
import type { Principal, ScopeLimits } from '../../../protocol/scopes/index.ts';
import { addAmounts, noAmounts, operationBytesMax } from '../../state/index.ts';
import type { Amounts, Command, Forecast, Store, Subject } from '../../state/index.ts';
import type { SizeLimit } from '../state/size-limit.ts';

type Write = Extract<Command, { readonly kind: 'write' }>;

/** The room that an admitted write holds until it is applied. Far from all limits, an upper bound of its growth is enough. */
export type Reservation = number | Forecast;

/** The sum of a principal's forecasts. */
interface Expected {
  readonly writes: number;
  readonly growthBytes: number;
  readonly amounts: Readonly<Amounts>;
}

const nothingExpected: Expected = { writes: 0, growthBytes: 0, amounts: noAmounts };

/** Upper bounds are not attributed to principals, so they may take only an eighth of the remaining room. */
const marginFactor = 8;

export interface WriteAdmissionOptions {
  readonly store: () => Store;
  readonly clusterMs: () => number;
  readonly sizeLimit: SizeLimit;
  readonly fileLimits: ((principal: Principal) => ScopeLimits) | undefined;
}

export class WriteAdmission {
  readonly #options: WriteAdmissionOptions;
  readonly #limitsBySubject = new WeakMap<Subject, ScopeLimits>();
  readonly #expectedByPrincipal = new TransientMap<string, Expected>();
  readonly #lastForecastByKey = new TransientMap<string, Forecast>();
  #reservedBytes = 0;

  constructor(options: WriteAdmissionOptions) {
    this.#options = options;
  }

  admit(write: Write, encodedBytes: number, subject: Subject | undefined): Reservation | Failure {
    const quotas = subject && this.#fileQuotasOf(subject);
    const growthBytesMax = encodedBytes + write.operations.length * operationBytesMax;
    if (
      quotas !== undefined ||
      !this.#options.sizeLimit.isFarAfter(marginFactor * (this.#reservedBytes + growthBytesMax))
    )
      return this.#admitByForecast(write, quotas);
    this.#reservedBytes += growthBytesMax;
    return growthBytesMax;
  }

  release({ principal }: Write, reservation: Reservation): void {
    if (typeof reservation === 'number') {
      this.#reservedBytes -= reservation;
      return;
    }
    this.#expect(principal, reservation, -1);
    for (const key of reservation.keys.keys())
      if (this.#lastForecastByKey.get(key) === reservation) this.#lastForecastByKey.delete(key);
  }

  #admitByForecast(write: Write, quotas: ScopeLimits | undefined): Reservation | Failure {
    const { store, clusterMs, sizeLimit } = this.#options;
    const { principal, operations } = write;
    // The servers' own records have other limits, and a repeated write only fetches its answer.
    if (principal.startsWith('system:') || store().hasAnswered(write.session, write.sequence)) return 0;
    const expected = this.#expectedByPrincipal.get(principal) ?? nothingExpected;
    const forecast = store().forecast({
      principal,
      operations,
      quotas,
      expectedAmounts: expected.amounts,
      lastForecastOf: (key) => this.#lastForecastByKey.get(key),
      nowMs: clusterMs(),
    });
    const failure =
      forecast.quotaFailure ??
      sizeLimit.refusal(principal, forecast.growthBytes, this.#reservedBytes, expected.growthBytes);
    if (failure !== undefined) return failure;
    this.#expect(principal, forecast, 1);
    for (const key of forecast.keys.keys()) this.#lastForecastByKey.set(key, forecast);
    return forecast;
  }

  #expect(principal: string, forecast: Forecast, sign: 1 | -1): void {
    const before = this.#expectedByPrincipal.get(principal) ?? nothingExpected;
    const after = {
      writes: before.writes + sign,
      growthBytes: before.growthBytes + sign * forecast.growthBytes,
      amounts: addAmounts(before.amounts, forecast.amounts, sign),
    };
    this.#reservedBytes += sign * forecast.growthBytes;
    if (after.writes === 0) this.#expectedByPrincipal.delete(principal);
    else this.#expectedByPrincipal.set(principal, after);
  }

  /** Undefined if there are none. Once policies are applied, the state machine enforces theirs instead. */
  #fileQuotasOf(subject: Subject): ScopeLimits | undefined {
    const { store, fileLimits } = this.#options;
    if (fileLimits === undefined || store().access?.policies !== undefined) return undefined;
    let limits = this.#limitsBySubject.get(subject);
    if (limits === undefined) {
      limits = fileLimits(subject.principal);
      this.#limitsBySubject.set(subject, limits);
    }
    return Math.min(limits.pending, limits.keys, limits.storedBytes) < Infinity ? limits : undefined;
  }
}
