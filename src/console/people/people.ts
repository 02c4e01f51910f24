/** One connection and one set of views for each person, shared by all of that person's tabs and requests. */
import type { Client, ClientState } from '../../client/index.ts';
import { ClusterSource, type RunArchive } from '../../dashboard/index.ts';
import { HttpError } from '../http/problems.ts';
import { personOf, type Person } from './person.ts';
import { principalOf, type Identity } from './policies.ts';

const peopleMax = 1000;
const callsPerPersonMax = 256;
/** An idle connection is kept this long, so that the next request finds its views loaded. */
const idleMs = 60_000;

interface SharedData {
  /** The console's own copy of the cluster's data, which is reused for people who may read every key. */
  readonly source: ClusterSource;
  readonly archiveFor: (person: Person) => RunArchive;
}

export type Connect = (identity: Identity, onStateChange: (state: ClientState) => void) => Client;

/** A person's client, which connects at once, and a `ClusterSource`, which computes the dashboard's views and is created on first use. */
class PersonConnection {
  readonly person: Person;
  /** The person's open requests and tabs. */
  readonly calls = new Set<AbortController>();
  readonly #client: Client;
  readonly #shared: SharedData;
  readonly #onClose: () => void;
  #source: ClusterSource | undefined;
  #notifySource: ((state: ClientState) => void) | undefined;
  #idleTimer: NodeJS.Timeout | undefined;
  #isClosed = false;

  constructor(identity: Identity, connect: Connect, shared: SharedData, onClose: () => void) {
    this.#shared = shared;
    this.#onClose = onClose;
    this.#client = connect(identity, (state) => {
      this.#notifySource?.(state);
      if (state.kind === 'closed') void this.close();
    });
    this.person = personOf({
      principal: () => principalOf(identity.name),
      // For a CI job, the person who triggered it (its actor) must count as a requester of its runs.
      countsActor: identity.actor?.person !== undefined,
      client: () => this.#client,
      source: () => (this.#source ??= this.#createSource()),
    });
  }

  addCall(call: AbortController): void {
    clearTimeout(this.#idleTimer);
    this.calls.add(call);
    call.signal.addEventListener('abort', () => {
      this.calls.delete(call);
      if (this.calls.size === 0) this.#idleTimer = setTimeout(() => void this.close(), idleMs).unref();
    });
  }

  async close(): Promise<void> {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#onClose();
    // Closing the source also closes the client.
    await (this.#source ?? this.#client).close();
    // Wait one tick, so that requests that failed with the connection can report its error before they are aborted.
    await new Promise(setImmediate);
    for (const call of this.calls) call.abort();
    clearTimeout(this.#idleTimer);
  }

  #createSource(): ClusterSource {
    if (this.#isClosed) throw new HttpError(503, 'the connection to the servers has ended: try again');
    // The source expects to open a connection. It gets the existing client instead, and is notified of its current state.
    const reuseClient = (onStateChange: (state: ClientState) => void): Client => {
      this.#notifySource = onStateChange;
      queueMicrotask(() => onStateChange(this.#client.state));
      return this.#client;
    };
    // The commands that a console's pages show need no options such as --profile.
    const commandOptions: readonly string[] = [];
    return new ClusterSource({
      connect: reuseClient,
      commandOptions,
      shared: this.#shared.source,
      archive: this.#shared.archiveFor(this.person),
    });
  }
}

/** The key of a person's connection. It includes all that the token states, so a person whose roles change gets a new connection. */
export const identityText = ({ name, roles, actor }: Identity): string =>
  JSON.stringify([name, roles.toSorted(), actor]);

export class People {
  readonly #connect: Connect;
  readonly #shared: SharedData;
  readonly #connections = new Map<string, PersonConnection>();
  #isClosed = false;

  constructor(connect: Connect, shared: SharedData) {
    this.#shared = shared;
    this.#connect = connect;
  }

  /** Keeps the person connected until `call` is aborted. Aborts it if the servers end the connection, as after a revocation. */
  hold(identity: Identity, call: AbortController): Person {
    if (this.#isClosed || call.signal.aborted) throw new HttpError(503, 'the request was cancelled');
    const key = identityText(identity);
    const connection = this.#connections.get(key) ?? this.#add(key, identity);
    if (connection.calls.size >= callsPerPersonMax)
      throw new HttpError(
        429,
        `${identity.name} has ${callsPerPersonMax} open tabs and requests: close some`,
      );
    connection.addCall(call);
    return connection.person;
  }

  isConnectedAs(identity: Identity, person: Person): boolean {
    return this.#connections.get(identityText(identity))?.person === person;
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    await Promise.all([...this.#connections.values()].map((connection) => connection.close()));
  }

  #add(key: string, identity: Identity): PersonConnection {
    if (this.#connections.size >= peopleMax)
      throw new HttpError(503, `this console serves ${peopleMax} people already: try again in a minute`);
    const connection = new PersonConnection(identity, this.#connect, this.#shared, () =>
      this.#connections.delete(key),
    );
    this.#connections.set(key, connection);
    return connection;
  }
}
