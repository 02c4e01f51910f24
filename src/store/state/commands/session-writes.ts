/**
 * The one place that decides a client's write.
 *
 * Each write belongs to a session and has a sequence number. The session remembers the answer, whether it is a success or a refusal, until
 * the client confirms it with `answeredBelow`. So a retry never takes effect after a later write. A session's `subject` is the client's
 * principal and credential.
 */
import { limits, type Change, type Operation } from '../../../protocol/index.ts';
import type { Session } from '../records/key-record.ts';
import type { Answer, RememberedWrite } from '../records/remembered-answers.ts';
import type { Tables } from '../records/tables.ts';
import { QuotaCheck } from '../records/usage.ts';
import type { CommandOf, CommandResult } from '../types.ts';
import { recordEvents } from './events.ts';
import { requestHash, unknownHash } from './request-hash.ts';
import { failed } from './results.ts';
import { sizeCheck } from './size-check.ts';
import { write } from './writes.ts';

/**
 * The result of a write whose session has no recorded principal and credential yet. It is not remembered, so a retry can succeed: the
 * session's server sends them as soon as it applies the first policies or revocations.
 */
const identityNotRecorded = failed(
  'UNAVAILABLE',
  "the cluster's policies have just taken effect, and this session's identity is not recorded yet: retry the write",
);

/** Applies a write at most once: a repeated sequence number gets the answer that the session has remembered. */
export const applyWrite = (tables: Tables, command: CommandOf<'write'>, changes: Change[]): CommandResult => {
  const { principal, sequence } = command;
  const session = tables.sessions.find(command.session);
  if (session === undefined || session.principal !== principal) {
    return failed('SESSION_EXPIRED', 'the session of this write does not exist: open a new one');
  }
  tables.sessions.forgetAnswers(session, command.answeredBelow);
  if (sequence < session.answeredBelow) {
    return failed(
      'STALE_REQUEST',
      `write ${sequence} is below ${session.answeredBelow}, up to which the client has confirmed all responses: use a new sequence number`,
    );
  }
  // A refused write comes without its operations. Even their hash would let somebody guess a weak secret.
  const hash = command.refusal === undefined ? requestHash(command.operations) : unknownHash;
  const remembered = session.answers?.get(sequence);
  if (remembered !== undefined) return repeatedAnswer(remembered, hash);
  if ((session.answers?.size ?? 0) >= limits.rememberedAnswersMax) {
    return failed(
      'LIMIT_EXCEEDED',
      `the session has ${limits.rememberedAnswersMax} unconfirmed responses: confirm the received ones with answered_below`,
    );
  }
  const answer = decide(tables, command, session, changes);
  if (answer === undefined) return identityNotRecorded;
  tables.sessions.rememberAnswer(session, sequence, answer, hash);
  return answer;
};

export interface SessionWrite {
  readonly session: string;
  readonly principal: string;
  readonly sequence: number;
  readonly operations: readonly Operation[];
}

/** What a retry of the write would get. Undefined if its session remembers no answer for its number. */
export const rememberedAnswer = (tables: Tables, sent: SessionWrite): Answer | undefined => {
  const session = tables.sessions.find(sent.session);
  const remembered = session?.principal === sent.principal ? session.answers?.get(sent.sequence) : undefined;
  return remembered && repeatedAnswer(remembered, requestHash(sent.operations));
};

/** Refuses a sequence number that is reused for other operations. A stored answer without a hash is not checked. */
const repeatedAnswer = (remembered: RememberedWrite, hash: number): Answer => {
  const { sequence, answer, requestHash: firstHash } = remembered;
  if (firstHash === hash || firstHash === unknownHash || hash === unknownHash) return answer;
  return failed(
    'STALE_REQUEST',
    `sequence number ${sequence} of this session was used for a different write: the client has an older copy of its data, and must open a new session`,
  );
};

/** Checks and executes a write that the session has not seen before. Undefined if the session's subject is needed and missing. */
const decide = (
  tables: Tables,
  command: CommandOf<'write'>,
  session: Session,
  changes: Change[],
): Answer | undefined => {
  const { access, futures, counters } = tables;
  const { principal, operations, limits: serverLimits } = command;
  if (command.refusal !== undefined) return { kind: 'failed', failure: command.refusal };
  // With limits from a server, a value always counts for its writer. Otherwise one who only settles others' futures would hold nothing.
  const strictQuotas = access.strictQuotas || serverLimits !== undefined;
  let quotas = serverLimits?.quotas;
  // Once the log has policies or revocations, each write is checked against them here, in addition to the gateway's check.
  if (access.hasReplicatedRules && command.byServer !== true) {
    if (session.subject === undefined) return undefined;
    const permissions = access.permissionsOf(session.subject, session.cachedPermissions);
    session.cachedPermissions = permissions;
    const failure = access.refusal(permissions, operations, principal);
    if (failure !== undefined) return { kind: 'failed', failure };
    // Applied policies replace the policy file.
    quotas = permissions.limits ?? quotas;
  }
  const storeBytes = serverLimits?.storeBytes;
  const context = {
    nowMs: counters.timeMs,
    revision: counters.revision + 1,
    // Equal to `principal`. Using the session's string saves memory, because all its futures then share one copy.
    principal: session.principal,
    session,
    strictQuotas,
    restoreFloor: tables.renumbering.floor,
    authorship: command.authorship,
    isRevised: command.isRevised,
    quota: quotas && new QuotaCheck(principal, quotas, futures.usage.of(principal), strictQuotas),
    size: storeBytes === undefined ? undefined : sizeCheck(futures.usage, principal, storeBytes),
  };
  const answer = write(futures, counters.generationFloor, operations, context, counters.revision, changes);
  // A write can carry audit events, such as who started or approved a run.
  if (command.events !== undefined && answer.kind === 'written')
    recordEvents(tables, command.events, answer.result, changes);
  return answer;
};
