/**
 * A server's policy file is in force only until policies are applied to the cluster, which stores them in the replicated state. This class
 * warns if the file differs from the applied policies, and applies the file for `futurestore acl recover`.
 */
import { errorMessage } from '../../lib/values/index.ts';
import { policyChanges, canonicalJson } from '../../protocol/scopes/index.ts';
import type { PolicyChange, PolicyDocument } from '../../protocol/scopes/index.ts';
import { FuturestoreError, type AnswerBody } from '../../protocol/index.ts';
import { fileReader, type RunningMember } from '../../store/index.ts';
import { shellWord } from '../command/output.ts';
import type { ServerConfiguration } from '../configuration/server-configuration.ts';
import { readCheckedPolicies, refuseWideBindings } from './policy-file-checks.ts';
import { readText } from './server-files.ts';
import { driftWarningStart } from '../access/drift.ts';

/** The first line of a file that configuration management writes. The second form is in files that Puppet has not rewritten since. */
const managedPattern = /^# (Managed by |Puppet writes this file\. `)/;
const applyTimeoutMs = 30_000;
const warningIntervalMs = 3_600_000;

export interface Recovery {
  /** From the applied policies to the file. Empty if they are equal, or if none were applied and so the file is in force. */
  readonly changes: readonly PolicyChange[];
  /** Set if the file has been applied. */
  readonly revision?: number;
}

type Member = Pick<RunningMember, 'status' | 'attachGateway'>;
/** The server's in-process interface for gateways, which takes requests without a network connection. */
type Port = ReturnType<Member['attachGateway']>;

/** The result of comparing one version of the file with the applied policies. */
interface Comparison {
  readonly fileVersion: string | undefined;
  readonly applied: PolicyDocument;
  readonly atMs: number;
  readonly warnings: readonly string[];
}

export class PolicyFileKeeper {
  readonly #configuration: ServerConfiguration;
  readonly #logger: { warn(fields: object, message: string): void };
  #port: Port | undefined;
  readonly #answerCallbacks = new Map<number, (answer: AnswerBody) => void>();
  #lastRequestId = 0;
  /** The policies that were applied to the cluster, if any. */
  #applied: PolicyDocument | undefined;
  #lastComparison: Comparison | undefined;

  constructor(configuration: ServerConfiguration, logger: { warn(fields: object, message: string): void }) {
    this.#configuration = configuration;
    this.#logger = logger;
  }

  /** Attaches to the running server as a gateway without clients, to learn of applied policies and to submit requests. */
  watch(member: Member): void {
    this.#applied = member.status().policies;
    this.#port = member.attachGateway({
      connections: 0,
      deliver: (events) => {
        for (const event of events) {
          if (event.kind === 'access') this.#applied = event.document;
          else if (event.kind === 'answer') this.#answerCallbacks.get(event.request)?.(event.body);
        }
      },
    });
  }

  /**
   * Warns if a file that configuration management writes differs from the applied policies. The server's status reads this every second, so
   * the result is cached until either side changes, or the warning is due to be logged again.
   */
  get warnings(): readonly string[] {
    const applied = this.#applied;
    if (applied === undefined) return [];
    const fileVersion = fileReader.version(this.#configuration.policyFile);
    const nowMs = performance.now();
    const last = this.#lastComparison;
    const isUnchanged = last !== undefined && last.applied === applied && last.fileVersion === fileVersion;
    if (isUnchanged && nowMs - last.atMs < warningIntervalMs) return last.warnings;
    const warnings = this.#computeWarnings();
    for (const problem of warnings) this.#logger.warn({ problem }, 'the policy file is not in effect');
    this.#lastComparison = { fileVersion, applied, atMs: nowMs, warnings };
    return warnings;
  }

  #computeWarnings(): readonly string[] {
    const { policyFile, file: configurationFile } = this.#configuration;
    try {
      const isManaged = managedPattern.test(readText(policyFile, 'the policy'));
      if (!isManaged) return [];
      const changes = this.#changesTo(this.#readFile());
      if (changes.length === 0) return [];
      return [
        `${driftWarningStart} ${policyFile}, so that file is ignored, ` +
          'and an administrator who is removed from it keeps all permissions: to apply the file, ' +
          `run futurestore acl recover --config ${shellWord(configurationFile)} on this server`,
      ];
    } catch (error) {
      return [errorMessage(error)];
    }
  }

  /** Returns what `recover` would change. Throws CONFIGURATION_INVALID if the file is invalid. */
  compare(): Recovery {
    // The applied policies are unknown until `watch` has attached to the server.
    this.#requirePort();
    return { changes: this.#changesTo(this.#readFile()) };
  }

  /** Applies the file to the whole cluster, whatever the current policies allow. Revocations stay. */
  async recover({ force }: { readonly force: boolean }): Promise<Recovery> {
    const document = this.#readFile();
    const changes = this.#changesTo(document);
    const port = this.#requirePort();
    if (!force)
      refuseWideBindings(this.#configuration.policyFile, document, {
        ifIntended: 'use --force',
        inForce: this.#applied,
      });
    const server = { realm: 'server', name: this.#configuration.self.name };
    this.#lastRequestId += 1;
    const request = this.#lastRequestId;
    const answer = await new Promise<AnswerBody>((resolve) => {
      this.#answerCallbacks.set(request, resolve);
      port.submit([
        {
          kind: 'acl_apply',
          // There is no real connection, so the number is arbitrary.
          connection: 1,
          request,
          timeoutMs: applyTimeoutMs,
          // `byServer` bypasses the policies, and `by` only names this server in the audit log.
          by: { principal: server, credential: server },
          byServer: true,
          document: Buffer.from(canonicalJson(document)),
        },
      ]);
    });
    this.#answerCallbacks.delete(request);
    if (answer.kind === 'access_changed') return { changes, revision: answer.revision };
    if (answer.kind === 'failed') throw new FuturestoreError(answer.failure.code, answer.failure.message);
    throw new Error(`unexpected response to applying the policies: ${answer.kind}`);
  }

  #requirePort(): Port {
    if (this.#port !== undefined) return this.#port;
    throw new FuturestoreError('UNAVAILABLE', 'the server is still starting: try again');
  }

  #readFile(): PolicyDocument {
    return readCheckedPolicies(this.#configuration.policyFile).document;
  }

  #changesTo(document: PolicyDocument): readonly PolicyChange[] {
    return this.#applied === undefined ? [] : policyChanges(this.#applied, document);
  }
}
