/**
 * The servers that a client tries: those of its configuration, and after them those that it has learned from the cluster.
 *
 * A server's list adds addresses at once. But a server that is cut off, or was removed while it was down, lists the members of the past. So
 * addresses are forgotten only when the server has shown that it reaches a majority.
 */
import { serverLevelLeast, type Welcome } from '../../protocol/index.ts';
import type { LearnedServers, ServerMemory, ServerSettings } from '../base/index.ts';
import { endpointProblem, isSameEndpoint } from './endpoints.ts';

const learnedMax = 64;

/** Why a server must not get this client's requests. */
export interface Mismatch {
  readonly kind: 'other_cluster' | 'second_cluster' | 'no_data' | 'too_old';
  readonly message: string;
}

/** The latest list from the server at `endpoint`. */
interface Listing extends LearnedServers {
  readonly endpoint: string;
  /** The server has listed `endpoint`, which is therefore no load balancer. It stays true if that server is removed. */
  readonly isDirect: boolean;
  readonly hasMajority: boolean;
}

const includes = (endpoints: readonly string[], endpoint: string): boolean =>
  endpoints.some((candidate) => isSameEndpoint(candidate, endpoint));

const nothingLearned: LearnedServers = { clusterId: '', endpoints: [] };

export class KnownServers {
  #configured: readonly string[];
  #memory: ServerMemory | undefined;
  #learned: LearnedServers;
  /** From the server of the latest connection. */
  #listing: Listing | undefined;
  /** The last welcome with a founding id. A new process starts without one, which is how an operator accepts another founding. */
  #founding: Pick<Welcome, 'clusterId' | 'foundingId'> | undefined;
  #hasMetSecondCluster = false;

  constructor({ endpoints, serverMemory }: ServerSettings) {
    this.#configured = endpoints;
    this.#memory = serverMemory;
    this.#learned = this.#load();
  }

  #load(): LearnedServers {
    const { clusterId, endpoints } = this.#memory?.load() ?? nothingLearned;
    return { clusterId, endpoints: this.#learnableEndpoints(endpoints) };
  }

  /** Keeps what was learned, unless all the new endpoints are unknown: they may then be another cluster's. */
  reconfigure({ endpoints, serverMemory }: ServerSettings): void {
    const isSameCluster = endpoints.some((endpoint) => includes(this.endpoints, endpoint));
    const before = this.#learned;
    this.#configured = endpoints;
    this.#memory = serverMemory;
    this.#learned = this.#load();
    if (!isSameCluster) this.#listing = undefined;
    else if (serverMemory !== undefined && before.endpoints.length > 0) this.#replaceLearned(before);
    this.#learn();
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

  /** Checks the welcome, the first message from `endpoint`. */
  accept(endpoint: string, welcome: Welcome): Mismatch | undefined {
    if (this.#isLearned(endpoint) && welcome.clusterId !== this.#learned.clusterId)
      return { kind: 'other_cluster', message: `${endpoint} now belongs to another cluster` };
    if ((welcome.level ?? 1) < serverLevelLeast)
      return {
        kind: 'too_old',
        message: `${endpoint} runs a release before 0.5, which this client cannot use: upgrade the servers, and until then use a client of their release`,
      };
    const mismatch = this.#foundingMismatch(endpoint, welcome);
    if (mismatch?.kind === 'second_cluster') this.#hasMetSecondCluster = true;
    if (mismatch !== undefined) return mismatch;
    if (welcome.foundingId !== undefined) this.#founding = welcome;
    return undefined;
  }

  /** A restored or renamed cluster has a new id, and the client follows it. */
  #foundingMismatch(endpoint: string, welcome: Welcome): Mismatch | undefined {
    const { clusterId, foundingId, revision } = welcome;
    const known = this.#founding;
    if (known?.clusterId !== clusterId || known.foundingId === foundingId) return undefined;
    if (foundingId !== undefined) {
      const message =
        `${endpoint} belongs to a second cluster that was founded with the id ${clusterId}, and has other data than this client has used: ` +
        'run futurestore doctor, or restart this client to use that cluster';
      return { kind: 'second_cluster', message };
    }
    // An empty server could found a second cluster while this client is connected to it.
    return revision === 0
      ? { kind: 'no_data', message: `${endpoint} has not joined the cluster yet` }
      : undefined;
  }

  /** The client now uses the server at `endpoint`, which has sent this welcome. */
  connected(endpoint: string, { clusterId, endpoints }: LearnedServers): void {
    const listing = {
      endpoint,
      clusterId,
      endpoints,
      isDirect: includes(endpoints, endpoint),
      hasMajority: false,
    };
    // Any other address is a server's suggestion, which may bypass a load balancer.
    this.#listing = this.endpoints.includes(endpoint) ? listing : undefined;
    this.#learn();
  }

  /** That server has sent a new list. */
  membersChanged(endpoints: readonly string[]): void {
    if (this.#listing === undefined) return;
    const { endpoint, isDirect } = this.#listing;
    this.#listing = { ...this.#listing, endpoints, isDirect: isDirect || includes(endpoints, endpoint) };
    this.#learn();
  }

  /** That server has shown that it reaches a majority. */
  majorityShown(): void {
    if (this.#listing?.hasMajority !== false) return;
    this.#listing = { ...this.#listing, hasMajority: true };
    this.#learn();
  }

  /** The client learns servers only if it has connected to an address that the cluster advertises. */
  #learn(): void {
    if (this.#listing === undefined || this.#memory === undefined) return;
    const { endpoint, clusterId, endpoints, isDirect, hasMajority } = this.#listing;
    const kept = hasMajority || clusterId !== this.#learned.clusterId ? [] : this.#learned.endpoints;
    if (isDirect) this.#replaceLearned({ clusterId, endpoints: [...endpoints, ...kept] });
    // A configured address that is not advertised may be a load balancer. Forget the learned servers, so as not to bypass it.
    else if (includes(this.#configured, endpoint)) this.#replaceLearned({ clusterId, endpoints: kept });
  }

  #replaceLearned({ clusterId, endpoints }: LearnedServers): void {
    const previous = this.#learned;
    const learned = { clusterId, endpoints: this.#learnableEndpoints(endpoints) };
    this.#learned = learned;
    // A cluster id without any servers is not worth saving.
    if (previous.endpoints.length === 0 && learned.endpoints.length === 0) return;
    if (JSON.stringify(previous) !== JSON.stringify(learned)) this.#memory?.save(learned);
  }

  #learnableEndpoints(endpoints: readonly string[]): readonly string[] {
    return [...new Set(endpoints)]
      .filter((candidate) => endpointProblem(candidate) === undefined)
      .filter((candidate) => !includes(this.#configured, candidate))
      .slice(0, learnedMax);
  }
}
