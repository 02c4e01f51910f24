/**
 * Name lookups for connections that are attempted again and again. While the first name server is down, glibc takes 5 s for each lookup,
 * which cannot be cancelled, and Node.js runs only two at a time.
 *
 * So all attempts share the one lookup of a name that is in progress, and use the name's previous addresses if it is slow or fails. These
 * may be outdated, which TLS then notices. The lookup's result serves the next attempt.
 */
import type { LookupAddress, LookupOptions } from 'node:dns';
import { lookup } from 'node:dns/promises';
import type { LookupFunction } from 'node:net';
import { callbackify } from 'node:util';

/** A working name server answers well within this time. */
const slowAfterMs = 300;

type Resolve = (host: string, options: LookupOptions) => Promise<LookupAddress[]>;

class Name {
  readonly #resolve: () => Promise<LookupAddress[]>;
  #previous: LookupAddress[] | undefined;
  #inProgress: Promise<LookupAddress[]> | undefined;

  constructor(resolve: () => Promise<LookupAddress[]>) {
    this.#resolve = resolve;
  }

  addresses(): Promise<LookupAddress[]> {
    const latest = (this.#inProgress ??= this.#lookUp().finally(() => (this.#inProgress = undefined)));
    const previous = this.#previous;
    if (previous === undefined) return latest;
    return new Promise((resolve, reject) => {
      const timer = setTimeout(() => resolve(previous), slowAfterMs);
      latest.finally(() => clearTimeout(timer)).then(resolve, reject);
    });
  }

  async #lookUp(): Promise<LookupAddress[]> {
    try {
      this.#previous = await this.#resolve();
    } catch (error) {
      // No error proves that the name is gone: if a source follows `dns` in nsswitch.conf, glibc reports an outage as an unknown name.
      if (this.#previous === undefined) throw error;
    }
    return this.#previous;
  }
}

/** A function for the option `lookup` of sockets and requests. */
export const createLookup = (resolve: Resolve): LookupFunction => {
  const names = new Map<string, Name>();
  return (host, options, callback) => {
    const id = `${host} ${options.family ?? 0} ${options.hints ?? 0}`;
    const name = names.get(id) ?? new Name(() => resolve(host, options));
    names.set(id, name);
    callbackify(() => name.addresses())((error, all) => {
      if (error) callback(error, '');
      else if (options.all === true) callback(null, all);
      else callback(null, all[0]?.address ?? '', all[0]?.family);
    });
  };
};

export const sharedLookup: LookupFunction = createLookup((host, options) =>
  lookup(host, { ...options, all: true }),
);
