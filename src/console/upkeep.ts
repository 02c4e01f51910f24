/** What a console does in the background: it publishes its address, reports why the servers refuse it, and deletes expired keys. */
import { setTimeout as sleep } from 'node:timers/promises';
import { textOf } from '../client/index.ts';
import { hasErrorCode } from '../protocol/index.ts';
import { messageWithCauses } from './http/outgoing.ts';
import { linkKey, siteKey } from './logins/links.ts';
import { sessionKey, storeTimeoutMs as timeoutMs } from './logins/sessions.ts';
import type { Host } from './part.ts';

const intervalMs = 3_600_000;
const retryMs = 5000;
/** The result of a successful round, in place of an error message. */
const noProblem = '';

type ConsoleHost = Extract<Host, { kind: 'console' }>;

const publishAndCleanUp = async ({ own: { client }, settings }: ConsoleHost): Promise<void> => {
  const site = JSON.stringify({ url: settings.url, roles: Object.keys(settings.roles) });
  const storedSite = await client.get(siteKey, { timeoutMs });
  if (storedSite?.state !== 'resolved' || textOf(storedSite) !== site)
    await client.resolve(siteKey, site, { supersede: true, timeoutMs });
  for (const pattern of [sessionKey('*'), linkKey('*')])
    for await (const { key, state, revision } of client.listAll(pattern, { timeoutMs }))
      if (state === 'expired')
        await client.delete(key, { ifRevision: revision, timeoutMs }).catch((error: unknown) => {
          // Another console was faster.
          if (!hasErrorCode(error, 'NOT_FOUND') && !hasErrorCode(error, 'PRECONDITION_FAILED')) throw error;
        });
};

const logStatus = ({ logger }: ConsoleHost, problem: string): void => {
  if (problem === noProblem) logger.info({}, 'connected to the servers');
  else
    logger.warn(
      { problem },
      'cannot use the servers, so nobody can log in. If they refuse the console, run Puppet on them, or futurestore console apply',
    );
};

/** Waits for the next round, which is due early if the store has gone back: the backup may lack the console's address. */
const waitForNextRound = async (
  { own, signal }: ConsoleHost,
  delayMs: number,
  rewindsBefore: number | undefined,
): Promise<void> => {
  for (let waitedMs = 0; waitedMs < delayMs && !signal.aborted; waitedMs += retryMs) {
    await sleep(retryMs, undefined, { signal }).catch(() => undefined);
    const { state } = own.client;
    if (state.kind === 'connected' && state.rewinds !== rewindsBefore) return;
  }
};

/** Resolves when the console stops. */
export const runUpkeep = async (host: ConsoleHost): Promise<void> => {
  const { signal } = host;
  let lastLogged: string | undefined;
  while (!signal.aborted) {
    const { state } = host.own.client;
    const rewinds = state.kind === 'connected' ? state.rewinds : undefined;
    const problem = await publishAndCleanUp(host).then(() => noProblem, messageWithCauses);
    if (signal.aborted) return;
    if (problem !== lastLogged) logStatus(host, problem);
    lastLogged = problem;
    await waitForNextRound(host, problem === noProblem ? intervalMs : retryMs, rewinds);
  }
};
