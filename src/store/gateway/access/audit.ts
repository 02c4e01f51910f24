/**
 * Writes the audit log: refused requests, changes to the cluster, and optionally writes. Lines never contain values. Refusals are
 * rate-limited, so that a client cannot flood the log. docs/guides/monitoring.md lists all lines.
 */
import type { AnswerBody, Failure, Operation } from '../../../protocol/index.ts';
import {
  auditRequestFields,
  auditedName,
  outcomeFields,
  outcomeUnknown,
  snapshotRequest,
} from './audited-changes.ts';
import type { AuditedRequest } from './audited-changes.ts';
import { writeLines, type AuditedOperation } from './audited-writes.ts';
import type { GatewaySetup } from '../setup.ts';

export interface AuditedRefusal {
  readonly failure: Failure;
  /** The verb, or the kind of the request if it has none. */
  readonly verb: string;
  /** The key or pattern of the request, if it has one. */
  readonly key?: string;
  /** The failure's message, if the state machine refused the request. It names the verb and key, which the gateway no longer knows. */
  readonly reason?: string;
}

/** The audit log of one connection. */
export class Audit {
  readonly #setup: GatewaySetup;
  readonly #connection: number;
  /** 'realm:name', once the agent is identified. */
  principal = 'nobody';
  /**
   * The names of audited requests without an answer, by request id. Created on demand, because most connections
   * never make any.
   */
  #unanswered: Map<number, string> | undefined;
  /** The ids of unanswered writes whose refusal is already logged. */
  #deniedWrites: Set<number> | undefined;
  /** The operations of unanswered writes, if writes are audited. */
  #unansweredWrites: Map<number, readonly AuditedOperation[]> | undefined;

  constructor(setup: GatewaySetup, connection: number) {
    this.#setup = setup;
    this.#connection = connection;
  }

  refused({ verb, key, reason, failure }: AuditedRefusal): void {
    this.#setup.principalLog.refusal({ ...this.#clientFields, verb, key, reason, code: failure.code });
  }

  /** The gateway has denied a write, whose answer will come from the server. */
  writeDenied(id: number, refusal: AuditedRefusal): void {
    (this.#deniedWrites ??= new Set()).add(id);
    this.refused(refusal);
  }

  /** Logs a refusal by the state machine, which checks policies and quotas when it applies a command. Call it before `answered`. */
  failed(id: number, verb: 'write' | 'change', failure: Failure): void {
    const { code, message } = failure;
    if (code !== 'PERMISSION_DENIED' && code !== 'QUOTA_EXCEEDED' && code !== 'VALUE_TOO_LARGE') return;
    if (this.#deniedWrites?.has(id) !== true) this.refused({ failure, verb, reason: message });
  }

  /** Logs that this client has opened a private stream, which carries input to the order's node. */
  streamOpened(order: string, kind: string): void {
    this.#setup.logger.info(
      { audit: 'stream', ...this.#clientFields, order, kind },
      'a private stream was opened',
    );
  }

  /** To be called for a request that is audited. `answered` then logs its outcome. */
  asked(id: number, body: AuditedRequest): void {
    const request = auditedName(body);
    this.#unanswered ??= new Map();
    this.#unanswered.set(id, request);
    this.#setup.logger.info(
      { audit: 'asked', ...this.#clientFields, request, ...auditRequestFields(body) },
      'an audited request was made',
    );
  }

  /** To be called for every write that is passed to the server. `answered` then logs its keys. */
  writing(id: number, operations: readonly Operation[]): void {
    if (!this.#setup.auditsWrites) return;
    const withoutValues = operations.map(({ kind, key }) => ({ kind, key }));
    (this.#unansweredWrites ??= new Map()).set(id, withoutValues);
  }

  #logWrite(id: number, answer: AnswerBody | undefined): void {
    const operations = this.#unansweredWrites?.get(id);
    if (operations === undefined) return;
    this.#unansweredWrites?.delete(id);
    // The refusal is in the log already. Only the retry of an earlier write can still succeed.
    if (this.#deniedWrites?.has(id) === true && answer?.kind !== 'written') return;
    for (const fields of writeLines(operations, answer))
      this.#setup.logger.info({ audit: 'write', ...this.#clientFields, ...fields }, 'a client wrote keys');
  }

  /** To be called for every answer. Does nothing if the request is not audited. */
  answered(id: number, body: AnswerBody): void {
    this.#logWrite(id, body);
    this.#deniedWrites?.delete(id);
    const request = this.#unanswered?.get(id);
    if (request !== undefined) {
      this.#unanswered?.delete(id);
      this.#logOutcome(request, outcomeFields(body));
    } else if (body.kind === 'snapshot_part' && body.part.last) {
      // A snapshot is downloaded with many requests, of which only the first is audited. This records that the download completed.
      this.#logOutcome(snapshotRequest, outcomeFields(body));
    }
  }

  /** Call it when the connection ends. Logs the outcome of unanswered requests as unknown. */
  ended(): void {
    for (const request of this.#unanswered?.values() ?? []) this.#logOutcome(request, outcomeUnknown);
    this.#unanswered = undefined;
    for (const id of this.#unansweredWrites?.keys() ?? []) this.#logWrite(id, undefined);
  }

  #logOutcome(request: string, outcome: Readonly<Record<string, unknown>>): void {
    this.#setup.logger.info(
      { audit: 'answered', ...this.#clientFields, request, ...outcome },
      'an audited request was answered',
    );
  }

  get #clientFields(): { readonly connection: number; readonly principal: string } {
    return { connection: this.#connection, principal: this.principal };
  }
}
