/** `futurestore claim`. */
import { randomBytes } from 'node:crypto';
import type { Claim } from '../../client/index.ts';
import { hasErrorCode } from '../../protocol/index.ts';
import type { ClientOptions } from '../command/command-options.ts';
import {
  optionalDuration,
  timeoutOf,
  warningPrinter,
  withFuturesClient,
  writeJson,
} from '../command/command-options.ts';
import type { CommandEnvironment, FuturesClient } from '../command/environment.ts';
import { EndedWith, exitCodes } from '../command/exit-codes.ts';
import { escapeForTerminal } from '../command/output.ts';

export interface ClaimOptions extends ClientOptions {
  readonly as?: string;
  readonly ttl?: string;
}

interface ClaimLimits {
  readonly timeoutMs: number;
  readonly ttlMs?: number;
}

/** A write that has expired in the relay's queue, or has an unknown outcome, can be made again. */
const asUnconfirmed = (error: unknown): 'unconfirmed' => {
  if (hasErrorCode(error, 'OUTCOME_UNKNOWN') || (hasErrorCode(error, 'TIMED_OUT') && 'expired' in error))
    return 'unconfirmed';
  throw error;
};

/**
 * Claims the key for this call alone. The client's own claims would not do: they pass to the next client with the same name when
 * the command exits, which is before the winner's work starts.
 */
const claimOnce = async (
  environment: CommandEnvironment,
  client: FuturesClient,
  key: string,
  { timeoutMs, ...lifetime }: ClaimLimits,
): Promise<Claim & { readonly name: string | undefined }> => {
  const { claimKey } = await import('../../client/index.ts');
  const endMs = environment.now() + timeoutMs;
  const timeLeft = (): { timeoutMs: number } => ({ timeoutMs: Math.max(1, endMs - environment.now()) });
  let principal: string | undefined;
  const claimed = await claimKey(key, lifetime, {
    claimantId: randomBytes(16).toString('hex'),
    get: async () => {
      const future = await client.get(key, timeLeft());
      principal ??= client.state.server?.principal ?? (await client.identify?.());
      return future;
    },
    write: (operation) =>
      client.batch([operation], timeLeft()).then(({ results }) => results[0], asUnconfirmed),
    principal: () => principal,
  });
  return { ...claimed, name: principal?.slice(principal.indexOf(':') + 1) };
};

const claimAsJson = (key: string, { validUntilMs, ...claimed }: Claim): Record<string, unknown> => ({
  key,
  ...claimed,
  ...(validUntilMs !== undefined && { validUntil: new Date(validUntilMs).toISOString() }),
});

/** Prints who has the key. The exit code tells whether that is the caller. */
export const claim = async (
  environment: CommandEnvironment,
  key: string,
  options: ClaimOptions,
): Promise<void> => {
  const { as } = options;
  const timeoutMs = await timeoutOf(options);
  const limits = { timeoutMs, ...(await optionalDuration('ttlMs', '--ttl', options.ttl)) };
  await withFuturesClient(environment, options, async (client) => {
    const { name, ...claimed } =
      as === undefined
        ? await claimOnce(environment, client, key, limits)
        : { ...(await client.claim(key, { ...limits, as })), name: as };
    if (options.json === true) await writeJson(environment, claimAsJson(key, claimed));
    else environment.stdout.write(`${escapeForTerminal(claimed.winner)}\n`);
    if (claimed.won) return;
    // The output alone would look like a win.
    if (claimed.winner === name)
      warningPrinter(environment)(
        `${key} is held by another claimant named ${name}: to renew a claim, make and repeat it with the same --as`,
      );
    throw new EndedWith(exitCodes.conflict);
  });
};
