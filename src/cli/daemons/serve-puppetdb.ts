/**
 * Runs `futurestore puppetdb` until it is interrupted. It has three services:
 * - `Bridge` reports the outcomes of nodes without a relay, from their reports in PuppetDB.
 * - `QuestionService` repeats the PuppetDB queries that catalogs were compiled with, so that nodes rerun when an answer changes.
 * - `serveQueueChecks` confirms, for waits for reruns, that PuppetDB has stored what it was sent.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { connectWithProfile } from '../../client/index.ts';
import {
  QuestionSecret,
  QuestionService,
  Bridge,
  parsePuppetDbUrl,
  PuppetDb,
  readTlsFiles,
  serveQueueChecks,
} from '../../orchestration/puppetdb/index.ts';
import type { TlsFiles } from '../../orchestration/puppetdb/index.ts';
import { clientLogger, createLogger } from './logger.ts';
import { rememberedServers } from '../command/servers-directory.ts';
import { packageVersion } from '../package-version.ts';
import { RestartOnRewind } from './restart-on-rewind.ts';
import { notifySystemd } from './systemd-notify.ts';
import { readTextFile } from '../../lib/text/index.ts';
import { errorMessage } from '../../lib/values/index.ts';
import { FuturestoreError } from '../../protocol/index.ts';

export interface ServePuppetDbOptions {
  readonly profile: string;
  /** In order of preference. */
  readonly urls: readonly [string, ...string[]];
  readonly tls: TlsFiles;
  readonly nodes: string;
  readonly intervalMs: number;
  /** The file from --reruns-secret. Without it, `QuestionService` does not run. */
  readonly secretFile: string | undefined;
  readonly queriesPerMinute: number;
  readonly recheckMs: number;
  /** The value of NOTIFY_SOCKET. Absent or empty: systemd does not wait for a message. */
  readonly notifySocket: string | undefined;
}

const secretLengthMin = 32;
/** PuppetDB's answers can be large: a monitoring server's catalog can collect 100,000 exported resources. */
const answerBytesMax = 128 * 1024 * 1024;

const readSecret = (file: string): QuestionSecret => {
  try {
    const secret = readTextFile(file).trim();
    if (secret.length < secretLengthMin)
      throw new Error(`it must be text with at least ${secretLengthMin} characters`);
    return new QuestionSecret(secret);
  } catch (error) {
    throw new FuturestoreError(
      'INVALID_ARGUMENT',
      `cannot use --reruns-secret ${file}: ${errorMessage(error)}`,
    );
  }
};

/** Rejects if a setting is wrong, or if the servers refuse what the bridge needs. */
export const servePuppetDb = async (
  options: ServePuppetDbOptions,
  interruption: AbortSignal,
): Promise<void> => {
  const { profile, tls, nodes, intervalMs, secretFile, queriesPerMinute, recheckMs, notifySocket } = options;
  const logger = createLogger({ level: 'info' });
  const [first, ...others] = options.urls;
  const [url, otherUrls] = [parsePuppetDbUrl(first), others.map(parsePuppetDbUrl)];
  // Report an invalid file at startup, and not only when a plan needs PuppetDB.
  readTlsFiles(tls);
  const secret = secretFile === undefined ? undefined : readSecret(secretFile);
  const puppetDb = new PuppetDb({ url, otherUrls, answerBytesMax, tls: () => readTlsFiles(tls) });
  const restarts = new RestartOnRewind();
  const client = connectWithProfile(profile, {
    name: 'futurestore-puppetdb',
    ...rememberedServers(),
    logger: clientLogger(logger),
    onStateChange: restarts.onStateChange,
  });
  const version = packageVersion();
  const pause = (delayMs: number, signal: AbortSignal): Promise<void> =>
    sleep(delayMs, undefined, { signal });
  let isReady = false;
  const serve = (stopping: AbortSignal): Promise<unknown> => {
    const bridge = new Bridge({ client, puppetDb, nodes, intervalMs, version, logger });
    logger.info({ version, puppetdb: puppetDb.host, nodes }, 'begins');
    if (!isReady) notifySystemd('--ready', notifySocket, logger);
    isReady = true;
    const questions =
      secret &&
      new QuestionService({
        client,
        secret,
        queriesPerMinute,
        recheckMs,
        logger,
        send: (request, signal) => puppetDb.send(request, signal),
        monotonicMs: () => performance.now(),
        sleep: pause,
      });
    const queueChecks = secret && serveQueueChecks({ client, puppetDb, sleep: pause }, stopping);
    return Promise.all([bridge.run(stopping), questions?.run(stopping), queueChecks]);
  };
  try {
    // The services remember what they have written, which a restore may have lost.
    await restarts.run(serve, interruption);
    logger.info('stopped');
  } finally {
    puppetDb.close();
    await client.close();
  }
};
