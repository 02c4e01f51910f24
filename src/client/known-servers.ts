/** The servers that a client tries: those of its configuration, and after them those that it has learned from the cluster. */
import type { Welcome } from '../protocol/index.ts';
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

export class KnownServers {
  readonly #configured: readonly string[];
  readonly #memory: ServerMemory | undefined;
  #learned: LearnedServers;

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

  isLearned(endpoint: string): boolean {
    return this.#learned.endpoints.includes(endpoint);
  }

  /**
   * Learns the servers that are listed in the welcome, the first message from `endpoint`. Returns false if `endpoint` is a learned address
   * that now belongs to another cluster, which must not get this client's requests.
   */
  accept(endpoint: string, welcome: Welcome): boolean {
    if (this.isLearned(endpoint) && welcome.clusterId !== this.#learned.clusterId) return false;
    if (this.#memory !== undefined && this.endpoints.includes(endpoint)) this.#learnFrom(endpoint, welcome);
    return true;
  }

  /** The client learns servers only if it has connected to an address that the cluster advertises. */
  #learnFrom(endpoint: string, { clusterId, endpoints: advertisedEndpoints }: Welcome): void {
    if (advertisedEndpoints.some((candidate) => isSameEndpoint(candidate, endpoint))) {
      this.#replaceLearned({ clusterId, endpoints: this.#learnableEndpoints(advertisedEndpoints) });
    } else if (!this.isLearned(endpoint)) {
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
