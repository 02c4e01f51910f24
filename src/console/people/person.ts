/** Somebody for whom the console works, with a connection that has that person's rights. */
import type { Client, ClientState } from '../../client/index.ts';
import { ClusterSource, scopeIn } from '../../dashboard/index.ts';
import { planTexts, type OperationContext } from '../../orchestration/operations/index.ts';
import { FuturestoreError } from '../../protocol/index.ts';
import type { Scope } from '../../protocol/scopes/index.ts';

export interface Person {
  /** As `realm:name`. In the local dashboard, it is empty until a server has been reached. */
  readonly principal: string;
  /** It may be replaced, so read it for each use. The console closes it. */
  readonly client: Client;
  readonly context: OperationContext;
  /** The person's rights as the servers report them, at most a few seconds ago. */
  scope(): Promise<Scope>;
  /** The person's views of the dashboard. They are loaded at the first call. */
  source(): ClusterSource;
}

/** After an outage, the page must say as soon as a command that it is over. */
export const reconnectPauseMs = 1000;

const timeoutMs = 30_000;
const scopeTimeoutMs = 10_000;
const scopeKeptMs = 5000;

export const personOf = (parts: {
  readonly principal: () => string;
  readonly client: () => Client;
  readonly source: () => ClusterSource;
}): Person => {
  let known: { readonly scope: Scope; readonly atMs: number } | undefined;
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
        source: planTexts({}),
        now: Date.now,
        notify: () => undefined,
      };
    },
    source: parts.source,
    scope: async () => {
      const client = parts.client();
      const atMs = performance.now();
      if (known !== undefined && atMs - known.atMs < scopeKeptMs && client.state.kind === 'connected')
        return known.scope;
      const { document } = await client.rights({ timeoutMs: scopeTimeoutMs });
      const scope = scopeIn(document, parts.principal());
      if (scope === undefined)
        throw new FuturestoreError('UNAVAILABLE', 'the servers reported no permissions');
      known = { scope, atMs };
      return scope;
    },
  };
};

/**
 * A person whose views are always loaded, and who connects again after the servers have refused a connection. Closing the source closes
 * the connection. `connection`: the options by which the commands that the page shows find the cluster.
 */
export const lastingPerson = (
  connection: readonly string[],
  connect: (onStateChange: (state: ClientState) => void) => Client,
): Person => {
  let client: Client;
  const source = new ClusterSource({
    connection,
    connect: (onStateChange) => (client = connect(onStateChange)),
  });
  return personOf({ principal: () => source.principal, client: () => client, source: () => source });
};
