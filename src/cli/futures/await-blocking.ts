/** `futurestore await --blocking`: declares which keys a script settles only after its await returns. */
import { isBookkeepingKey, nodeKeysPattern } from '../../protocol/keys/index.ts';
import type { CommandEnvironment, VerbClient } from '../command/environment.ts';
import { failure, warningTo } from '../command/command-options.ts';

export interface BlockingOptions {
  readonly blocking?: true;
  readonly owes?: readonly string[];
}

export interface Blocking {
  readonly what: string;
  readonly owes: readonly string[];
}

/** How long the first answers of the servers may take. */
const timeoutMs = 10_000;

/** Undefined if the await is an ordinary one. */
export const blockingOf = async (
  environment: CommandEnvironment,
  client: VerbClient,
  { blocking, owes }: BlockingOptions,
): Promise<Blocking | undefined> => {
  if (blocking !== true && owes === undefined) return undefined;
  if (owes !== undefined && client.clock === undefined)
    warningTo(environment)('--owes has no effect through a relay: specify a profile with --profile');
  const what = environment.variables['FUTURESTORE_WHAT'] ?? 'futurestore await';
  return { what, owes: owes ?? (await announced(client)) };
};

/** The keys of its own node that this identity has declared and not settled. */
const announced = async (client: VerbClient): Promise<readonly string[]> => {
  if (client.clock === undefined)
    throw await failure(
      'INVALID_ARGUMENT',
      '--blocking needs a direct connection to the servers: specify a profile with --profile',
    );
  // The answer comes over a connection, and then the client knows who it is.
  await client.clock({ timeoutMs });
  const principal = client.state.server?.principal ?? '';
  const name = principal.slice(principal.indexOf(':') + 1);
  const keys: string[] = [];
  let after: string | undefined;
  do {
    const page = await client.list(nodeKeysPattern(name), {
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
