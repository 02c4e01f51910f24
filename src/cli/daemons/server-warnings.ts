/** A server's warnings for its operators: certificates in use that expire soon, and clock skew. */
import { fileReader } from '../../store/index.ts';
import type { GatewayCredentials, StartMemberOptions } from '../../store/index.ts';
import type { PolicyDocument } from '../../protocol/scopes/index.ts';
import { credentialsIn, type CredentialFacts } from '../../lib/certificates/index.ts';
import { isoTime } from '../../lib/values/index.ts';
import type { LoadedCertificates } from './certificate-reload.ts';
import { CertificateWatch, certificateWatchMs } from './certificate-watch.ts';
import type { CredentialSource } from './certificate-watch.ts';
import type { ServerConfiguration } from '../configuration/server-configuration.ts';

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

/** A status warning has at most 1,000 characters, and a name up to 128 after its realm. */
const namesLengthMax = 700;

const sourcesOf = (
  configuration: ServerConfiguration,
  { agents, peers, realms }: LoadedCertificates,
  lists: GatewayCredentials['revocationLists'],
): CredentialSource[] => [
  { use: 'agents', title: 'the certificate for agents', file: configuration.agents.cert, text: agents.cert },
  {
    use: 'peers',
    title: 'the certificate for other servers',
    file: configuration.peers.cert,
    text: peers.cert,
  },
  { use: 'peers_ca', title: "the servers' CA", file: configuration.peers.ca, text: peers.ca },
  ...Object.entries(realms).flatMap(([realm, { tls }]): CredentialSource[] => {
    if (tls === undefined) return [];
    const authority = {
      use: 'realm_ca',
      title: `a CA of the realm ${realm}`,
      realm,
      text: tls.issuer,
    };
    if (tls.crl === undefined) return [authority];
    const facts = lists.filter((list) => list.realm === realm).map(listFacts);
    const title = `a revocation list of the realm ${realm}`;
    // If the gateway has no list, the file may show why.
    const list = { use: 'revocation_list', title, realm, file: tls.crl, ...(facts.length > 0 && { facts }) };
    return [authority, list];
  }),
];

const listFacts = ({
  name,
  fromMs,
  untilMs,
}: GatewayCredentials['revocationLists'][number]): CredentialFacts => ({
  role: 'revocation list',
  name,
  issuer: name,
  serial: undefined,
  fromMs,
  untilMs,
});

const agentsProblem = ({ expiringAgents }: GatewayCredentials): string | undefined => {
  if (expiringAgents.length === 0) return undefined;
  const names: string[] = [];
  for (const { principal, untilMs } of expiringAgents) {
    const name = `${principal} (${isoTime(untilMs).slice(0, 'YYYY-MM-DD'.length)})`;
    if ([...names, name].join(', ').length > namesLengthMax) break;
    names.push(name);
  }
  const omitted = expiringAgents.length - names.length;
  return (
    `agents are connected with certificates that expire soon: ${names.join(', ')}${omitted > 0 ? ` and ${omitted} more` : ''}: ` +
    'renew them with futurestore cert renew or your CA, and restart the programs that keep their connection'
  );
};

export class ServerWarnings {
  readonly #certificates: CertificateWatch;
  readonly #logger: WarningsLogger;
  readonly #now: () => number;
  readonly #timer: NodeJS.Timeout;
  #server: RunningServer | undefined;
  #ofGateway: GatewayCredentials = { expiringAgents: [], revocationLists: [] };
  #agentsProblem: string | undefined;
  #clockProblem: string | undefined;
  #clusterTimeProblem: string | undefined;
  #clockLoggedMs = -Infinity;

  /** Checks immediately, and then every minute until `close`. `now`: milliseconds since 1970. */
  constructor(
    configuration: ServerConfiguration,
    loaded: () => LoadedCertificates,
    logger: WarningsLogger,
    now: () => number = Date.now,
  ) {
    this.#logger = logger;
    this.#now = now;
    this.#certificates = new CertificateWatch({
      sources: () => {
        const { realms } = this.#server?.status().policies ?? loaded();
        return sourcesOf(configuration, { ...loaded(), realms }, this.#ofGateway.revocationLists);
      },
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

  /** What the gateway has reported last. */
  get ofGateway(): GatewayCredentials {
    return this.#ofGateway;
  }

  gatewayReported(credentials: GatewayCredentials): void {
    this.#ofGateway = credentials;
    this.#agentsProblem = agentsProblem(credentials);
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
    return [
      this.#clusterTimeProblem,
      this.#clockProblem,
      ...this.#certificates.warnings,
      this.#agentsProblem,
    ].filter((problem) => problem !== undefined);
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
