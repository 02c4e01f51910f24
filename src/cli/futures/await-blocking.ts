/** `futurestore await --blocking`: declares which keys a script settles only after its await returns. */
import { isBookkeepingKey, nodeKeysPattern } from '../../protocol/keys/index.ts';
import type { CommandEnvironment, FuturesClient } from '../command/environment.ts';
import { failure } from '../command/command-options.ts';

export interface BlockingOptions {
  readonly blocking?: true;
  readonly owes?: readonly string[];
}

export interface Blocking {
  /** A description of the blocked work, for reports of waits and deadlocks. */
  readonly what: string;
  /** The keys that the script can settle only after the wait. Deadlock detection needs them. */
  readonly owes: readonly string[];
}

/** The time limit for the requests that precede the await. */
const timeoutMs = 10_000;

/** Undefined unless --blocking or --owes is given. */
export const blockingOf = async (
  environment: CommandEnvironment,
  client: FuturesClient,
  { blocking, owes }: BlockingOptions,
): Promise<Blocking | undefined> => {
  if (blocking !== true && owes === undefined) return undefined;
  // Only a direct connection to the servers has `clock`.
  if (client.clock === undefined)
    throw await failure(
      'INVALID_ARGUMENT',
      `${owes === undefined ? '--blocking' : '--owes'} needs a direct connection to the servers: specify a profile with --profile`,
    );
  // Wait for a connection, from which the client learns its principal.
  if (owes === undefined) await client.clock({ timeoutMs });
  const what = environment.variables['FUTURESTORE_WHAT'] ?? 'futurestore await';
  return { what, owes: owes ?? (await ownPendingKeys(client)) };
};

/** The default for --owes: the keys below the client's own node that it has declared and not settled. */
const ownPendingKeys = async (client: FuturesClient): Promise<readonly string[]> => {
  const principal = client.state.server?.principal ?? '';
  // A node's principal is `realm:nodeName`.
  const nodeName = principal.slice(principal.indexOf(':') + 1);
  const keys: string[] = [];
  let after: string | undefined;
  do {
    const page = await client.list(nodeKeysPattern(nodeName), {
      timeoutMs,
      limit: 1000,
      ...(after !== undefined && { after }),
    });
    for (const { key, state, producer } of page.futures)
      if (state === 'pending' && producer === principal && !isBookkeepingKey(key)) keys.push(key);
    after = page.next;
  } while (after !== undefined);
  return keys;
};
