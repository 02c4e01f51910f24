/** Runs the bridge to PuppetDB until it is interrupted. */
import { connectWithProfile } from '../../client/index.ts';
import { Bridge, parsePuppetDbUrl, PuppetDb, readTlsFiles } from '../../orchestration/puppetdb/index.ts';
import type { TlsFiles } from '../../orchestration/puppetdb/index.ts';
import { clientLogger, createLogger } from './logger.ts';
import { rememberedServers } from '../command/servers-directory.ts';
import { packageVersion } from '../package-version.ts';
import { notifySystemd } from './systemd-notify.ts';

export interface ServePuppetDbOptions {
  readonly profile: string;
  readonly url: string;
  readonly tls: TlsFiles;
  readonly nodes: string;
  readonly intervalMs: number;
  /** The value of NOTIFY_SOCKET. Absent or empty: systemd does not wait for a message. */
  readonly notifySocket: string | undefined;
}

/** Rejects if a setting is wrong, or if the servers refuse what the bridge needs. */
export const servePuppetDb = async (
  options: ServePuppetDbOptions,
  interruption: AbortSignal,
): Promise<void> => {
  const { profile, tls, nodes, intervalMs, notifySocket } = options;
  const logger = createLogger({ level: 'info' });
  const url = parsePuppetDbUrl(options.url);
  // A wrong file must not be noticed only when a plan waits.
  readTlsFiles(tls);
  const puppetDb = new PuppetDb({ url, tls: () => readTlsFiles(tls) });
  const client = connectWithProfile(profile, {
    name: 'futurestore-puppetdb',
    ...rememberedServers(),
    logger: clientLogger(logger),
  });
  try {
    const version = packageVersion();
    const bridge = new Bridge({ client, puppetDb, nodes, intervalMs, version, logger });
    logger.info({ version, puppetdb: puppetDb.host, nodes }, 'begins');
    notifySystemd('--ready', notifySocket, logger);
    await bridge.run(interruption);
    logger.info('stopped');
  } finally {
    puppetDb.close();
    await client.close();
  }
};
