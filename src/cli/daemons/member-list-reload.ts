/** Reloads `cluster.members` when server.yaml changes, so that a cluster's only server need not restart before others can join it. */
import { isDeepStrictEqual } from 'node:util';
import type { Logger } from 'pino';
import { errorMessage } from '../../lib/values/index.ts';
import { fileReader, type RunningMember } from '../../store/index.ts';
import type { ServerConfiguration } from '../configuration/server-configuration.ts';
import { readServerConfiguration } from './server-files.ts';

export class MemberListReload {
  readonly #started: ServerConfiguration;
  readonly #member: Pick<RunningMember, 'replaceMembers'>;
  readonly #logger: Logger;
  #members: ServerConfiguration['members'];
  /** Undefined at first, because the file may have changed while the server loaded its data. */
  #loadedVersion: string | undefined;
  #polledVersion: string | undefined;

  constructor(started: ServerConfiguration, member: Pick<RunningMember, 'replaceMembers'>, logger: Logger) {
    this.#started = started;
    this.#member = member;
    this.#logger = logger;
    this.#members = started.members;
  }

  /** Call it every few seconds. The file is read once two polls find the same version, so that it is not half written. */
  poll(): void {
    const version = fileReader.version(this.#started.file);
    const isStable = version === this.#polledVersion;
    this.#polledVersion = version;
    if (!isStable || version === this.#loadedVersion) return;
    this.#loadedVersion = version;
    this.reload();
  }

  reload(): void {
    const { file } = this.#started;
    try {
      const { clusterId, self, members } = readServerConfiguration(file);
      if (clusterId !== this.#started.clusterId || !isDeepStrictEqual(self, this.#started.self))
        throw new Error("cluster.id or this server's own entry has changed, which needs a restart");
      if (isDeepStrictEqual(members, this.#members)) return;
      this.#members = members;
      this.#member.replaceMembers(members);
      this.#logger.info({ members: members.map(({ name }) => name) }, 'cluster.members was reloaded');
    } catch (error) {
      const problem = errorMessage(error);
      this.#logger.error(
        { file, problem },
        'the changed settings cannot be used, so the old list of members remains in use',
      );
    }
  }
}
