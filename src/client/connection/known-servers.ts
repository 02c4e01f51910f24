/** The servers that a client tries: those of its configuration, and after them those that it has learned from the cluster. */
import { foundingIdLevel, type Welcome } from '../../protocol/index.ts';
import { endpointProblem, isSameEndpoint } from './endpoints.ts';

/** Servers of the cluster that the configuration does not name. */
export interface LearnedServers {
  readonly clusterId: string;
  readonly endpoints: readonly string[];
}

/** Stores the learned servers for the next process. Neither function throws. */
export interface ServerMemory {
  load(): LearnedServers | undefined;
  save(learned: LearnedServers): void;
}

const learnedMax = 64;

/** Why a server must not get this client's requests. */
export interface Mismatch {
  readonly kind: 'other_cluster' | 'second_cluster' | 'no_data';
  readonly message: string;
}

export class KnownServers {
  readonly #configured: readonly string[];
  readonly #memory: ServerMemory | undefined;
  #learned: LearnedServers;
  /** The last welcome with a founding id. A new process starts without one, which is how an operator accepts another founding. */
  #founding: Pick<Welcome, 'clusterId' | 'foundingId'> | undefined;
  #hasMetSecondCluster = false;

  /** Without `memory`, nothing is learned. */
  constructor(configured: readonly string[], memory: ServerMemory | undefined) {
    this.#configured = configured;
    this.#memory = memory;
    const { clusterId = '', endpoints = [] } = memory?.load() ?? {};
    this.#learned = { clusterId, endpoints: this.#learnableEndpoints(endpoints) };
  }

  get endpoints(): readonly string[] {
    return [...this.#configured, ...this.#learned.endpoints];
  }

  /** Whether requests may be sent before the welcome has shown which cluster is at `endpoint`. */
  isTrusted(endpoint: string): boolean {
    return !this.#hasMetSecondCluster && !this.#isLearned(endpoint);
  }

  #isLearned(endpoint: string): boolean {
    return this.#learned.endpoints.includes(endpoint);
  }

  /** Learns the servers that are listed in the welcome, the first message from `endpoint`, unless there is a mismatch. */
  accept(endpoint: string, welcome: Welcome): Mismatch | undefined {
    if (this.#isLearned(endpoint) && welcome.clusterId !== this.#learned.clusterId)
      return { kind: 'other_cluster', message: `${endpoint} now belongs to another cluster` };
    const mismatch = this.#foundingMismatch(endpoint, welcome);
    if (mismatch?.kind === 'second_cluster') this.#hasMetSecondCluster = true;
    if (mismatch !== undefined) return mismatch;
    if (welcome.foundingId !== undefined) this.#founding = welcome;
    if (this.#memory !== undefined && this.endpoints.includes(endpoint)) this.learnFrom(endpoint, welcome);
    return undefined;
  }

  /** A restored or renamed cluster has a new id, and the client follows it. */
  #foundingMismatch(endpoint: string, welcome: Welcome): Mismatch | undefined {
    const { clusterId, foundingId, revision, level = 0 } = welcome;
    const known = this.#founding;
    if (known?.clusterId !== clusterId || known.foundingId === foundingId) return undefined;
    if (foundingId !== undefined) {
      const message =
        `${endpoint} belongs to a second cluster that was founded with the id ${clusterId}, and has other data than this client has used: ` +
        'run futurestore doctor, or restart this client to use that cluster';
      return { kind: 'second_cluster', message };
    }
    // An empty server could found a second cluster while this client is connected to it.
    const isEmpty = revision === 0 && level >= foundingIdLevel;
    return isEmpty ? { kind: 'no_data', message: `${endpoint} has not joined the cluster yet` } : undefined;
  }

  /** The client learns servers only if it has connected to an address that the cluster advertises. */
  learnFrom(endpoint: string, { clusterId, endpoints: advertisedEndpoints }: LearnedServers): void {
    if (advertisedEndpoints.some((candidate) => isSameEndpoint(candidate, endpoint))) {
      this.#replaceLearned({ clusterId, endpoints: this.#learnableEndpoints(advertisedEndpoints) });
    } else if (!this.#isLearned(endpoint)) {
      // A configured address that is not advertised may be a load balancer. Forget the learned servers, so as not to bypass it.
      this.#replaceLearned({ clusterId, endpoints: [] });
    }
  }

  #replaceLearned(learned: LearnedServers): void {
    const previous = this.#learned;
    this.#learned = learned;
    // A cluster id without any servers is not worth saving.
    if (previous.endpoints.length === 0 && learned.endpoints.length === 0) return;
    if (JSON.stringify(previous) !== JSON.stringify(learned)) this.#memory?.save(learned);
  }

  #learnableEndpoints(endpoints: readonly string[]): readonly string[] {
    return [...new Set(endpoints)]
      .filter((candidate) => endpointProblem(candidate) === undefined)
      .filter((candidate) => !this.#configured.some((configured) => isSameEndpoint(configured, candidate)))
      .slice(0, learnedMax);
  }
}
