/**
 * Checks the replicated state. The first server that applies an entry determines its effects, and all others must get the
 * same. Each change also has to follow the rules of futures: they settle at most once, no generation is used twice, and
 * nothing expires early by cluster time.
 */
import { crc32 } from 'node:zlib';
import type { Change, Future } from '../../../src/protocol/index.ts';
import type { Command, CommandResult } from '../../../src/store/state/index.ts';
import { AccessChecks } from './access-checks.ts';
import { ApprovalChecks } from './approval-checks.ts';
import { EventChecks } from './event-checks.ts';
import { PlanChecks } from './plan-checks.ts';
import { RenewalChecks, type ShownExpiry } from './renewal-checks.ts';
import { RequestChecks } from './request-checks.ts';
import { changesOfCommands, QuotaChecks } from './quota-checks.ts';
import { SessionChecks } from './session-checks.ts';
import { violated } from './violation.ts';

export interface AppliedEntry {
  readonly index: number;
  /** The cluster time of the state after the entry. */
  readonly timeMs: number;
  readonly changes: readonly Change[];
  readonly commands: readonly Command[];
  /** One for each command. */
  readonly results: readonly CommandResult[];
}

type Write = Extract<Command, { readonly kind: 'write' }>;

const contentOf = (future: Future): string => {
  if (future.state === 'resolved') {
    return `resolved ${future.contentType} ${future.value === undefined ? '-' : crc32(future.value)}`;
  }
  if (future.state === 'rejected') return `rejected ${future.rejection?.code} ${future.rejection?.message}`;
  return future.state;
};

const describe = (change: Change): string => {
  if (change.kind === 'deleted') return `${change.key}@${change.revision} deleted`;
  const { key, generation, revision, expiresAtMs, deadlineAtMs } = change.future;
  return `${key}@${revision} generation ${generation} ${contentOf(change.future)} ${expiresAtMs} ${deadlineAtMs}`;
};

const instantOf = ({ state, deadlineAtMs, expiresAtMs }: Future): number | undefined => {
  if (state === 'expired') return undefined;
  return state === 'pending' ? deadlineAtMs : expiresAtMs;
};

const resultText = (result: CommandResult): string => {
  if (result.kind === 'done') return 'done';
  if (result.kind === 'failed') return `failed ${result.failure.code}`;
  if (result.kind === 'member') return `member ${result.member}`;
  if (result.kind === 'access') return `access ${result.revision} ${result.unchanged}`;
  const { revision, results } = result.result;
  const each = results.map((one) => `${one.generation} ${one.state} ${one.revision} ${one.unchanged}`);
  return `written ${revision} [${each.join(', ')}]`;
};

/** Errors for writes that were not executed, and whose answers are not remembered. */
const notRemembered = new Set(['SESSION_EXPIRED', 'STALE_REQUEST', 'LIMIT_EXCEEDED', 'UNAVAILABLE']);

const noQuotas = { pending: Infinity, keys: Infinity, storedBytes: Infinity };

/** An expiry is proposed, committed and applied within this time, if there is a leader. */
const overdueMs = 5000;

export class StateChecks {
  readonly sessions = new SessionChecks();
  readonly access = new AccessChecks();
  /** By principal: how many writes the log has refused temporarily. Their clients may never get that answer. */
  readonly deferredWrites = new Map<string, number>();
  readonly #quotas = new QuotaChecks();
  readonly #plans = new PlanChecks();
  readonly #approvals = new ApprovalChecks();
  readonly #events = new EventChecks();
  readonly #requests = new RequestChecks();
  readonly #renewals = new RenewalChecks();
  /** Whether nothing has been applied since `converged`. */
  #isIdle = false;
  /** The effects of each entry, by the first member that applied it. */
  readonly #entries = new Map<number, { readonly checksum: number; readonly member: number }>();
  readonly #digests = new Map<number, { readonly digest: string; readonly member: number }>();
  /** Every change, by key and revision. */
  readonly #history = new Map<string, Map<number, Change>>();
  readonly #latest = new Map<string, Change>();
  readonly #generations = new Map<string, number>();
  readonly #outcomes = new Map<string, { readonly outcome: string; readonly revision: number }>();
  readonly #answers = new Map<string, string>();
  #index = 0;
  #timeMs = 0;
  #revision = 0;

  /** The last entry that any server has applied. */
  get index(): number {
    return this.#index;
  }

  /** The latest cluster time in any server's state. */
  get timeMs(): number {
    return this.#timeMs;
  }

  get revision(): number {
    return this.#revision;
  }

  /** Each key's latest change. */
  get latest(): ReadonlyMap<string, Change> {
    return this.#latest;
  }

  /** A server has applied an entry with commands (again, after a restart). */
  applied(member: number, entry: AppliedEntry): void {
    // Sorted, because the futures of an ended session end in any order: a snapshot keeps no order within a revision.
    const changes = entry.changes.map(describe).sort();
    const texts = [...changes, ...entry.results.map(resultText), String(entry.timeMs)];
    const checksum = crc32(texts.join('\n'));
    const known = this.#entries.get(entry.index);
    if (known !== undefined) {
      if (known.checksum !== checksum) {
        violated(
          'state machine safety',
          `entry ${entry.index} had other effects at member ${member} than at ${known.member}: ${texts.join('; ')}`,
        );
      }
      return;
    }
    if (entry.index <= this.#index) {
      violated(
        'state machine safety',
        `member ${member} applied entry ${entry.index}, which the others had skipped`,
      );
    }
    this.#entries.set(entry.index, { checksum, member });
    this.#index = entry.index;
    this.#isIdle = false;
    // A new leader may not have applied its predecessor's last entries, and write an earlier time. The state keeps the later.
    this.#timeMs = Math.max(this.#timeMs, entry.timeMs);
    const accessRevisions = entry.results.flatMap((result) =>
      result.kind === 'access' && !result.unchanged ? [result.revision] : [],
    );
    const deletedByClients = entry.commands.flatMap((command) =>
      command.kind === 'write' ? command.operations.filter(({ kind }) => kind === 'delete') : [],
    );
    const hasEviction = entry.commands.some(({ kind }) => kind === 'evict');
    for (const change of entry.changes) {
      if (hasEviction && !deletedByClients.some(({ key }) => key === change.key)) this.#checkEviction(change);
      this.#passAccess(accessRevisions, change.revision);
      this.#changed(change);
    }
    this.#passAccess(accessRevisions, Infinity);
    this.#plans.applied(entry.changes);
    this.#approvals.applied(entry.changes);
    this.#requests.applied(entry.changes);
    const { ofEach, certain } = changesOfCommands(entry.commands, entry.results, entry.changes);
    for (const [position, command] of entry.commands.entries()) {
      const result = entry.results[position];
      const changes = ofEach[position] ?? [];
      this.sessions.applied(command, result);
      this.access.applied(command, result);
      if (command.kind === 'write' && result?.kind === 'failed' && result.failure.code === 'UNAVAILABLE')
        this.deferredWrites.set(command.principal, (this.deferredWrites.get(command.principal) ?? 0) + 1);
      const isFirst = command.kind === 'write' && result !== undefined && this.#executed(command, result);
      if (isFirst && result.kind === 'written' && result.result.results.some(({ unchanged }) => !unchanged)) {
        const own = entry.changes.filter(({ revision }) => revision === result.result.revision);
        this.#events.written(command.principal, own);
      }
      if (isFirst && certain) this.#judgeQuotas(command, result, changes);
      else this.#quotas.applied(command, result, changes);
    }
  }

  /** A server has told a reader that the key has expired. */
  shownExpired({ key, revision }: Future, shown: ShownExpiry): void {
    const history = this.#history.get(key);
    const stored = history?.get(revision);
    // An expiry in the log is true of its own revision, whatever has followed it.
    if (stored?.kind === 'future' && stored.future.state !== 'expired')
      this.#renewals.shown(key, shown, [...(history?.values() ?? [])]);
  }

  /** Nothing but time has passed for a while, so everything that was due must have happened. */
  converged(): void {
    this.#isIdle = true;
    for (const [key, change] of this.#latest) {
      if (change.kind === 'deleted') continue;
      const atMs = instantOf(change.future);
      if (atMs === undefined || atMs + overdueMs > this.#timeMs) continue;
      violated(
        'nothing overdue',
        `${key} is still ${change.future.state}, but that should have ended at ${atMs}, and it is ${this.#timeMs}`,
      );
    }
  }

  /** The digest of a server's whole state after an entry. It must be the same on every server. */
  digest(member: number, index: number, digest: string): void {
    if (this.#isIdle) this.sessions.idle(member);
    const known = this.#digests.get(index);
    if (known === undefined) this.#digests.set(index, { digest, member });
    else if (known.digest !== digest) {
      violated(
        'same state',
        `after entry ${index} the state of member ${member} differs from that of member ${known.member}`,
      );
    }
  }

  /** Returns whether the write was executed for the first time. If not, its answer is compared with the first one. */
  #executed(command: Write, result: CommandResult): boolean {
    if (result.kind === 'failed' && notRemembered.has(result.failure.code)) {
      this.sessions.putOff(command);
      return false;
    }
    const id = `${command.session}/${command.sequence}`;
    const text = resultText(result);
    const before = this.#answers.get(id);
    if (before === undefined) {
      this.#answers.set(id, text);
      this.sessions.executed(command);
      this.access.judged(command, result);
      return true;
    }
    this.sessions.repeated(command);
    if (before !== text) violated('same answer', `write ${id} was answered "${before}", and then "${text}"`);
    return false;
  }

  #judgeQuotas(command: Write, result: CommandResult, changes: readonly Change[]): void {
    const quotas = this.#quotas;
    const limits = this.access.limitsOf(command) ?? command.limits?.quotas ?? noQuotas;
    const limitBytes = command.limits?.storeBytes ?? Infinity;
    const before = quotas.usedBy(command.principal);
    const bytesBefore = limitBytes < Infinity ? quotas.storeBytes : 0;
    const settlesOwn = quotas.settlesOwn(command);
    quotas.applied(command, result, changes);
    if (result.kind === 'written') {
      quotas.admitted(command, limits, before, settlesOwn);
      if (limitBytes < Infinity) quotas.grew(command, limitBytes, bytesBefore);
    } else if (result.kind === 'failed' && result.failure.code === 'QUOTA_EXCEEDED') {
      if (!quotas.mightFill(command, limitBytes))
        quotas.refused(command, limits, result.failure.operation ?? 0);
    }
  }

  /** Changes of access take revisions too, between those of the keys. */
  #passAccess(revisions: number[], below: number): void {
    for (let next = revisions[0]; next !== undefined && next < below; next = revisions[0]) {
      if (next !== this.#revision + 1)
        violated(
          'revisions',
          `access changed at revision ${next}, although the last revision was ${this.#revision}`,
        );
      this.#revision = next;
      revisions.shift();
    }
  }

  /** Call it before `#changed`, for a key that no client deletes in this entry. */
  #checkEviction({ kind, key }: Change): void {
    const before = this.#latest.get(key);
    if (kind === 'deleted' && before?.kind === 'future' && before.future.state !== 'expired')
      violated('bounded store', `${key} was deleted to make room, although it was ${before.future.state}`);
  }

  #changed(change: Change): void {
    const { key, revision } = change;
    if (revision !== this.#revision && revision !== this.#revision + 1) {
      violated(
        'revisions',
        `${key} changed at revision ${revision}, although the last revision was ${this.#revision}`,
      );
    }
    this.#revision = revision;
    const before = this.#latest.get(key);
    if (before !== undefined && before.revision >= revision) {
      violated(
        'revisions',
        `${key} changed at revision ${revision}, after it had changed at ${before.revision}`,
      );
    }
    const present = before?.kind === 'future' ? before.future : undefined;
    if (change.kind === 'future') this.#checkFuture(present, change.future);
    this.#renewals.changed(change);
    this.#latest.set(key, change);
    let history = this.#history.get(key);
    if (history === undefined) this.#history.set(key, (history = new Map()));
    history.set(revision, change);
  }

  #checkFuture(before: Future | undefined, now: Future): void {
    const { key, generation } = now;
    if (before === undefined || before.generation !== generation) {
      const used = this.#generations.get(key) ?? 0;
      if (generation <= used) {
        violated('generations', `${key} begins generation ${generation}, but ${used} was used before`);
      }
      this.#generations.set(key, generation);
      if (now.state === 'expired') violated('generations', `${key} begins as expired in ${generation}`);
    }
    const same = before?.generation === generation ? before : undefined;
    if (same !== undefined) this.#checkSameGeneration(same, now);
    if (now.state !== 'resolved' && now.state !== 'rejected') return;
    const id = `${key}#${generation}`;
    const outcome = contentOf(now);
    const settled = this.#outcomes.get(id);
    if (settled === undefined) this.#outcomes.set(id, { outcome, revision: now.revision });
    else if (settled.outcome !== outcome) {
      violated(
        'settled at most once',
        `${key} in generation ${generation} was "${settled.outcome}" at ${settled.revision}, and "${outcome}" at ${now.revision}`,
      );
    }
  }

  #checkSameGeneration(before: Future, now: Future): void {
    const { key, generation } = now;
    const where = `${key} in generation ${generation} at revision ${now.revision}`;
    if (now.state === 'pending' && before.state !== 'pending') {
      violated('settled at most once', `${where} is pending again, after it was ${before.state}`);
    }
    if (now.state === 'expired') {
      if (before.state !== 'resolved' && before.state !== 'rejected') {
        violated('no early expiry', `${where} expired although it was ${before.state}`);
      }
      this.#checkInstant(where, 'its freshness ends', before.expiresAtMs);
    }
    if (before.state === 'expired' && now.state !== 'expired') {
      violated('settled at most once', `${where} is ${now.state} again, after it had expired`);
    }
    const byDeadline = now.state === 'rejected' && now.rejection?.code === 'DEADLINE_EXCEEDED';
    if (before.state === 'pending' && byDeadline) {
      this.#checkInstant(where, 'its deadline comes', before.deadlineAtMs);
    }
  }

  #checkInstant(where: string, what: string, atMs: number | undefined): void {
    if (atMs === undefined)
      violated('no early expiry', `${where} ended by time, but has no expiry or deadline`);
    else if (atMs > this.#timeMs) {
      violated('no early expiry', `${where}: ${what} at ${atMs}, cluster time is ${this.#timeMs}`);
    }
  }
}
