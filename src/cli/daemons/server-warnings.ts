/** A server's warnings for its operators: certificates that expire soon, and clock skew. */
import { fileReader } from '../../store/index.ts';
import type { StartMemberOptions } from '../../store/index.ts';
import type { PolicyDocument } from '../../protocol/scopes/index.ts';
import { credentialsIn } from '../../lib/certificates/index.ts';
import { CertificateWatch, certificateWatchMs } from './certificate-watch.ts';
import type { CredentialSource } from './certificate-watch.ts';
import type { ServerConfiguration } from '../configuration/server-configuration.ts';
import { readPolicyDocument } from './server-files.ts';

interface WarningsLogger {
  warn(fields: object, message: string): void;
}

interface RunningServer {
  /** How far this server's clock is ahead of the others', how far cluster time is ahead of the clocks, and the applied policies. */
  status(): {
    readonly clockAheadMs: number;
    readonly clusterTimeAheadMs?: number;
    readonly policies: PolicyDocument | undefined;
  };
}

/** For comparison, tokens tolerate 30 seconds of clock skew, and new certificates five minutes. */
export const clockDifferenceMsMax = 60_000;
const clockWarningRepeatMs = 24 * 3600 * 1000;

const sourcesOf = (
  { agents, peers }: ServerConfiguration,
  { realms }: PolicyDocument,
): CredentialSource[] => [
  { use: 'agents', title: 'the certificate for agents', file: agents.cert },
  { use: 'peers', title: 'the certificate for other servers', file: peers.cert },
  { use: 'peers_ca', title: "the servers' CA", file: peers.ca },
  ...Object.entries(realms).flatMap(([realm, { tls }]): CredentialSource[] => {
    if (tls === undefined) return [];
    const authority = {
      use: 'realm_ca',
      title: `a CA of the realm ${realm}`,
      realm,
      text: tls.issuer,
    };
    if (tls.crl === undefined) return [authority];
    return [
      authority,
      { use: 'revocation_list', title: `a revocation list of the realm ${realm}`, realm, file: tls.crl },
    ];
  }),
];

export class ServerWarnings {
  readonly #certificates: CertificateWatch;
  readonly #logger: WarningsLogger;
  readonly #now: () => number;
  readonly #timer: NodeJS.Timeout;
  #server: RunningServer | undefined;
  #clockProblem: string | undefined;
  #clusterTimeProblem: string | undefined;
  #clockLoggedMs = -Infinity;

  /** Checks immediately, and then every minute until `close`. `now`: milliseconds since 1970. */
  constructor(configuration: ServerConfiguration, logger: WarningsLogger, now: () => number = Date.now) {
    this.#logger = logger;
    this.#now = now;
    this.#certificates = new CertificateWatch({
      sources: () =>
        sourcesOf(
          configuration,
          this.#server?.status().policies ?? readPolicyDocument(configuration.policyFile),
        ),
      files: fileReader,
      factsIn: (text) => credentialsIn(text).flatMap(({ facts }) => facts ?? []),
      logger,
      now,
    });
    this.#timer = setInterval(() => this.check(), certificateWatchMs);
    this.#timer.unref();
    this.check();
  }

  /** From now on, checks use the cluster-wide policies, and compare the clock with the other servers'. */
  watch(server: RunningServer): void {
    this.#server = server;
  }

  /** The credentials found by the last check, for the metrics. */
  get credentials(): ReturnType<StartMemberOptions['credentials']> {
    return this.#certificates.inUse.map(({ source: { use, realm = '' }, facts }) => ({
      kind: facts.role === 'revocation list' ? 'revocation_list' : 'certificate',
      labels: { use, realm, subject: facts.name },
      fromMs: facts.fromMs,
      untilMs: facts.untilMs,
    }));
  }

  /** The current warnings, for this server's status. */
  get texts(): readonly string[] {
    const timeProblems = [this.#clusterTimeProblem, this.#clockProblem].filter(
      (problem) => problem !== undefined,
    );
    return [...timeProblems, ...this.#certificates.warnings];
  }

  check(): void {
    this.#certificates.check();
    const status = this.#server?.status();
    this.#checkClusterTime(status?.clusterTimeAheadMs ?? 0);
    this.#checkOwnClock(status?.clockAheadMs ?? 0);
  }

  /** Logs a problem once, when it appears. */
  #checkClusterTime(aheadMs: number): void {
    const problem = clusterTimeProblem(aheadMs);
    const isNewProblem = problem !== undefined && this.#clusterTimeProblem === undefined;
    this.#clusterTimeProblem = problem;
    if (isNewProblem)
      this.#logger.warn({ aheadMs, problem }, "cluster time differs from the servers' clocks");
  }

  /** Logs a problem when it appears, and then daily. */
  #checkOwnClock(aheadMs: number): void {
    const problem = clockProblem(aheadMs, this.#now());
    this.#clockProblem = problem;
    // Time the repetition with the monotonic clock, because the wall clock jumps when it is corrected.
    const nowMs = performance.now();
    if (problem === undefined) this.#clockLoggedMs = -Infinity;
    else if (nowMs - this.#clockLoggedMs >= clockWarningRepeatMs) {
      this.#clockLoggedMs = nowMs;
      this.#logger.warn({ aheadMs, problem }, "this server's clock differs from those of the other servers");
    }
  }

  close(): void {
    clearInterval(this.#timer);
  }
}

const clockProblem = (aheadMs: number, nowMs: number): string | undefined => {
  if (Math.abs(aheadMs) < clockDifferenceMsMax) return undefined;
  const where = aheadMs > 0 ? 'ahead of' : 'behind';
  return (
    `the clock (${new Date(nowMs).toISOString()}) is ${Math.round(Math.abs(aheadMs) / 1000)} s ${where} those of other servers: ` +
    'check the time synchronisation of this machine'
  );
};

const clusterTimeProblem = (aheadMs: number): string | undefined => {
  if (Math.abs(aheadMs) < clockDifferenceMsMax) return undefined;
  const seconds = Math.round(Math.abs(aheadMs) / 1000);
  const problem =
    aheadMs > 0
      ? "ahead of the servers' clocks, so schedules and windows are early"
      : "behind the servers' clocks, so schedules and windows are late";
  return (
    `cluster time is ${seconds} s ${problem}: check the clocks; if they are right, the difference shrinks by 86 s a day, ` +
    'or at once if you restore a new snapshot: see "Correct cluster time" in the backup guide'
  );
};
