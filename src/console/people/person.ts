/** A user of the console, with a connection that has that user's permissions. */
import type { Client, ClientState } from '../../client/index.ts';
import { ClusterSource, scopeIn } from '../../dashboard/index.ts';
import { planTexts, type SilentContext } from '../../orchestration/operations/index.ts';
import { FuturestoreError } from '../../protocol/index.ts';
import type { Scope } from '../../protocol/scopes/index.ts';

export interface Person {
  /** As `realm:name`. In the local dashboard, it is empty until a server has been reached. */
  readonly principal: string;
  /** It may be replaced, so read it for each use. The console closes it. */
  readonly client: Client;
  /** For calling operations as this person, once `RequestWarnings` has completed it. */
  readonly context: SilentContext;
  /** The person's rights as the servers report them, at most a few seconds ago. */
  scope(): Promise<Scope>;
  /** The person's views of the dashboard. They are loaded at the first call. */
  source(): ClusterSource;
}

/** Short, so that the page recovers promptly after an outage. */
export const reconnectPauseMs = 1000;

const timeoutMs = 30_000;
const scopeTimeoutMs = 10_000;
const scopeCacheMs = 5000;

export const personOf = (parts: {
  readonly principal: () => string;
  /**
   * Set for a CI job. Its actor is the person who triggered it, whom approval rules must treat as a requester of the job's runs. With this
   * flag, operations refuse to start a run on servers that cannot do so.
   */
  readonly countsActor?: boolean;
  readonly client: () => Client;
  readonly source: () => ClusterSource;
}): Person => {
  let cached: { readonly scope: Scope; readonly atMs: number } | undefined;
  return {
    get principal() {
      return parts.principal();
    },
    get client() {
      return parts.client();
    },
    get context() {
      return {
        client: parts.client(),
        timeoutMs,
        // An empty set of plan files: operations must not read any from the console's machine.
        source: planTexts({}),
        now: Date.now,
        countsActor: parts.countsActor === true,
      };
    },
    source: parts.source,
    scope: async () => {
      const client = parts.client();
      const atMs = performance.now();
      if (cached !== undefined && atMs - cached.atMs < scopeCacheMs && client.state.kind === 'connected')
        return cached.scope;
      const { document } = await client.rights({ timeoutMs: scopeTimeoutMs });
      const scope = scopeIn(document, parts.principal());
      if (scope === undefined)
        throw new FuturestoreError('UNAVAILABLE', 'the servers reported no permissions');
      cached = { scope, atMs };
      return scope;
    },
  };
};

/**
 * A person whose views stay loaded, and who reconnects after the servers have refused a connection. Closing `source()` disconnects.
 * `commandOptions`, such as --profile, are added to the commands that the page shows.
 */
export const persistentPerson = (
  commandOptions: readonly string[],
  connect: (onStateChange: (state: ClientState) => void) => Client,
): Person => {
  // The source calls `connect` at once, and again whenever it needs a new client.
  let client: Client;
  const source = new ClusterSource({
    commandOptions,
    connect: (onStateChange) => {
      client = connect(onStateChange);
      return client;
    },
  });
  return personOf({ principal: () => source.principal, client: () => client, source: () => source });
};
