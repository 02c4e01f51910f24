/** The writers of a site's registry: many large values, with every combination of traits. */
import assert from 'node:assert/strict';
import { deleteOperation, touchOperation, type Operation } from '../../src/client/index.ts';
import type { Recorder } from './recorder.ts';
import { drawTraits, protections, publication, ttlsMs, type Traits } from './traits.ts';

export interface RegistryOptions {
  /** The registry must be larger than what a server sends at once. */
  readonly services: number;
  readonly serviceBytes: number;
  /** How many services are renewed ten times a second, beside those that are kept from expiring. */
  readonly renewals: number;
}

interface Service extends Traits {
  readonly key: string;
}

/** Starts each value that lacks the protection of its key. No server may store it. */
export const carelessMark = 'forgot to protect';

/** The registry is filled in this many writes. */
const fillings = 12;
const transients = 10;
/** The kept services take turns in this many groups. */
const shifts = 8;

export class Registry {
  readonly #writer: Recorder;
  readonly #options: RegistryOptions;
  /** These come and go. */
  readonly #transient: readonly Service[];
  /** These are never deleted, so they keep their protection. */
  readonly #permanent: readonly Service[];
  #values = 0;
  #shift = 0;

  constructor(writer: Recorder, directory: string, options: RegistryOptions) {
    this.#writer = writer;
    this.#options = options;
    const services = drawTraits(options.services, writer.stage.random).map((traits, at) => ({
      ...traits,
      key: `${directory}/${at}`,
    }));
    this.#permanent = services.slice(0, -transients);
    this.#transient = services.slice(-transients);
  }

  async fill(): Promise<void> {
    const all = [...this.#permanent, ...this.#transient].map((service) => this.#registration(service));
    const batchSize = Math.ceil(all.length / fillings);
    for (let at = 0; at < all.length; at += batchSize)
      await this.#writer.write(all.slice(at, at + batchSize));
  }

  /** One service changes all the time. */
  renewSome(): Promise<void> {
    const services = this.#permanent.filter(({ lifetime }) => lifetime !== 'kept');
    const others = Array.from({ length: this.#options.renewals - 1 }, () => this.#pick(services));
    const busy = services.filter(({ lifetime }) => lifetime === 'long').slice(0, 1);
    return this.#renew([...new Set([...busy, ...others])]);
  }

  renewNextShift(): Promise<void> {
    this.#shift = (this.#shift + 1) % shifts;
    const kept = this.#permanent.filter(({ lifetime }) => lifetime === 'kept');
    return this.#renew(kept.filter((_, at) => at % shifts === this.#shift));
  }

  async addOrRemove(): Promise<void> {
    const service = this.#pick(this.#transient);
    await this.#writer.write([this.#pick([deleteOperation(service.key), this.#registration(service)])]);
  }

  /** Publishes with less protection than the key has. */
  async publishCarelessly(): Promise<void> {
    const service = this.#pick(this.#permanent.filter(({ protection }) => protection !== 'plain'));
    const operation = publication(service.key, `${carelessMark} ${(this.#values += 1)}`, {
      protection: this.#pick(protections.slice(0, protections.indexOf(service.protection))),
      ttlMs: ttlsMs[service.lifetime],
      supersede: this.#pick([true, false]),
    });
    await this.#writer.write([operation], undefined, 'INVALID_ARGUMENT');
  }

  async #renew(services: readonly Service[]): Promise<void> {
    const renewals = services.map((service) => {
      const ttlMs = ttlsMs[service.lifetime];
      return service.renewal === 'touch' && ttlMs !== undefined
        ? touchOperation(service.key, ttlMs)
        : this.#registration(service);
    });
    // A touch fails if the value has expired.
    if ((await this.#writer.write(renewals)) === undefined)
      await this.#writer.write(services.map((service) => this.#registration(service)));
  }

  /** The value names its traits, so that a history shows which combinations each reader has met. */
  #registration({ key, lifetime, protection }: Service): Operation {
    const value = `${lifetime} ${protection} ${(this.#values += 1)}`.padEnd(this.#options.serviceBytes, '.');
    return publication(key, value, { protection, ttlMs: ttlsMs[lifetime] });
  }

  #pick<Item>(items: readonly Item[]): Item {
    const item = items[Math.floor(this.#writer.stage.random() * items.length)];
    assert(item !== undefined, 'the registry has services of each kind');
    return item;
  }
}
