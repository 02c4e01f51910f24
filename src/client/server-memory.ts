/**
 * Stores the addresses of learned servers in a file. This is best effort: a damaged or unwritable file is not an error.
 *
 * A learned server is one that the cluster has advertised, but the client's profile does not list.
 */
import { createHash } from 'node:crypto';
import { mkdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import process from 'node:process';
import { reportBackgroundError } from './base/index.ts';
import type { ClientLogger, LearnedServers, ServerMemory } from './base/index.ts';
import { KnownServers } from './connection/index.ts';
import type { Profile } from './profile.ts';

const isLearned = (data: unknown): data is LearnedServers =>
  typeof data === 'object' &&
  data !== null &&
  'clusterId' in data &&
  typeof data.clusterId === 'string' &&
  'endpoints' in data &&
  Array.isArray(data.endpoints) &&
  data.endpoints.every((endpoint) => typeof endpoint === 'string');

/** The file is named after the profile's endpoints and CA, so a profile that is pointed at other servers starts afresh. */
export function serverMemoryIn(
  directory: string,
  { endpoints, ca }: Pick<Profile, 'endpoints' | 'ca'>,
  logger: ClientLogger | undefined,
): ServerMemory {
  const checksum = createHash('sha256').update(JSON.stringify([endpoints.toSorted(), ca]));
  const file = join(directory, `servers-${checksum.digest('hex').slice(0, 16)}.json`);
  return {
    load: () => {
      try {
        const data: unknown = JSON.parse(readFileSync(file, 'utf8'));
        return isLearned(data) ? data : undefined;
      } catch {
        return undefined;
      }
    },
    save: (learned) => {
      const temporaryFile = `${file}.${String(process.pid)}`;
      try {
        if (learned.endpoints.length === 0) {
          rmSync(file, { force: true });
          return;
        }
        mkdirSync(directory, { recursive: true, mode: 0o700 });
        writeFileSync(temporaryFile, `${JSON.stringify(learned)}\n`, { mode: 0o600, flush: true });
        renameSync(temporaryFile, file);
      } catch (error) {
        reportBackgroundError(
          logger,
          { err: error, file },
          'failed to save the addresses of new servers for the next start',
        );
      }
    },
  };
}

/** For a program that has connected to `endpoint` without a client: stores what a client would have learned from the welcome. */
export function learnServers(
  directory: string,
  profile: Pick<Profile, 'endpoints' | 'ca'>,
  endpoint: string,
  welcome: LearnedServers,
): void {
  const serverMemory = serverMemoryIn(directory, profile, undefined);
  const servers = new KnownServers({ endpoints: profile.endpoints, serverMemory });
  servers.connected(endpoint, welcome);
  servers.majorityShown();
}
