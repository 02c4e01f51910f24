/**
 * Watches the expiry of the certificates and revocation lists that a process uses. It warns weeks ahead, because an expired
 * certificate closes all connections at once.
 */
import { dayMs } from '../../lib/values/index.ts';
import type { FileReader } from '../../store/index.ts';
import { validityProblem } from '../access/certificate-advice.ts';
import type { CredentialFacts } from '../../lib/certificates/index.ts';
import { staleListProblem } from './stale-lists.ts';

/** Certificates or lists that are in use. They are described by the first of `facts`, `text` and `file`, because a file may have changed. */
export interface CredentialSource {
  /** Its purpose, used as a metric label. */
  readonly use: string;
  /** Its name in messages, such as 'the certificate for agents'. */
  readonly title: string;
  readonly realm?: string;
  readonly file?: string;
  readonly text?: string;
  readonly facts?: readonly CredentialFacts[];
}

export interface CredentialInUse {
  readonly source: CredentialSource;
  /** The name and validity period of one certificate or revocation list in the source. */
  readonly facts: CredentialFacts;
}

interface CachedSource {
  /** Changes when the file does. */
  readonly version: string;
  readonly facts: readonly CredentialFacts[];
}

interface CertificateWatchDependencies {
  /** May throw while a file is being replaced. */
  readonly sources: () => readonly CredentialSource[];
  /** For sources that are files. */
  readonly files?: FileReader;
  /** Finds the certificates in a string. May throw. */
  readonly factsIn: (text: string) => readonly CredentialFacts[];
  readonly logger: { warn(fields: object, message: string): void };
  /** Milliseconds since 1970. */
  readonly now: () => number;
}

export const certificateWatchMs = 60_000;

const cacheKeyOf = ({ file = '', text }: CredentialSource): string => text ?? file;

const problemOf = ({ source, facts }: CredentialInUse, nowMs: number): string | undefined => {
  const problem = validityProblem(facts, nowMs);
  if (problem !== undefined) return problem;
  return source.file === undefined ? undefined : staleListProblem(source.file, facts, nowMs);
};

export class CertificateWatch {
  readonly #dependencies: CertificateWatchDependencies;
  /** Parsed sources, keyed by file name or text. */
  #cache: ReadonlyMap<string, CachedSource> = new Map();
  /** When each warning was last logged. */
  readonly #lastLoggedAtMs = new Map<string, number>();
  #inUse: readonly CredentialInUse[] = [];
  #warnings: readonly string[] = [];

  constructor(dependencies: CertificateWatchDependencies) {
    this.#dependencies = dependencies;
  }

  /** The credentials found by the last check. */
  get inUse(): readonly CredentialInUse[] {
    return this.#inUse;
  }

  /** One message for each credential that needs attention. */
  get warnings(): readonly string[] {
    return this.#warnings;
  }

  /** To be called every `certificateWatchMs`. Logs each problem when it appears, and then once a day. */
  check(): void {
    const nowMs = this.#dependencies.now();
    this.#reloadCredentials();
    const warnings = new Set<string>();
    for (const credential of this.#inUse) {
      const problem = problemOf(credential, nowMs);
      if (problem === undefined) continue;
      const { source, facts } = credential;
      const warning = `${source.title} (${source.file ?? facts.name}) ${problem}`;
      // Warn only once if several revocation lists in one file have the same problem.
      if (warnings.has(warning)) continue;
      warnings.add(warning);
      this.#logOncePerDay(credential, problem, nowMs);
    }
    this.#warnings = [...warnings];
  }

  #logOncePerDay({ source, facts }: CredentialInUse, problem: string, nowMs: number): void {
    const { use, realm, file } = source;
    const key = `${use} ${realm} ${file} ${facts.name} ${facts.untilMs}`;
    const lastLoggedAtMs = this.#lastLoggedAtMs.get(key);
    if (lastLoggedAtMs !== undefined && nowMs - lastLoggedAtMs < dayMs) return;
    this.#lastLoggedAtMs.set(key, nowMs);
    const until = new Date(facts.untilMs).toISOString();
    this.#dependencies.logger.warn(
      { use, realm, file, name: facts.name, until, problem },
      'a certificate needs attention',
    );
  }

  /** Rebuilds `#inUse` and the cache, so that sources that are no longer used drop out of both. */
  #reloadCredentials(): void {
    const inUse: CredentialInUse[] = [];
    const cache = new Map<string, CachedSource>();
    for (const source of this.#sources()) {
      let all = source.facts;
      if (all === undefined) {
        const parsed = this.#readSource(source);
        cache.set(cacheKeyOf(source), parsed);
        all = parsed.facts;
      }
      for (const facts of all) inUse.push({ source, facts });
    }
    this.#inUse = inUse;
    this.#cache = cache;
  }

  #sources(): readonly CredentialSource[] {
    try {
      return this.#dependencies.sources();
    } catch {
      // The file that lists the sources cannot be read now, so keep the previous ones. The code that loads it reports the error.
      return [...new Set(this.#inUse.map(({ source }) => source))];
    }
  }

  #readSource(source: CredentialSource): CachedSource {
    const { file = '', text } = source;
    const { files, factsIn } = this.#dependencies;
    // Inline text is its own cache key, so it needs no version.
    const version = text === undefined ? (files?.version(file) ?? 'none') : '';
    const cached = this.#cache.get(cacheKeyOf(source));
    if (cached?.version === version) return cached;
    try {
      return { version, facts: factsIn(text ?? files?.read(file) ?? '') };
    } catch {
      // The code that loads the file reports that it is missing or damaged.
      return { version, facts: [] };
    }
  }
}
