/**
 * Checks the quotas of principals: no write takes more than its principal may have, and a write is only refused if there is no
 * room for it. Counts what each principal has from the changes in the log, by the rules in docs/reference/policies.md.
 */
import type { Change, Future, Operation } from '../../../src/protocol/index.ts';
import type { Command, CommandResult, Quotas } from '../../../src/store/state/index.ts';
import { violated } from './violation.ts';

interface Used {
  readonly pending: number;
  readonly keys: number;
  readonly storedBytes: number;
}

const nothing: Used = { pending: 0, keys: 0, storedBytes: 0 };

const names = ['pending', 'keys', 'storedBytes'] as const satisfies readonly (keyof Used)[];

/** A key's future, and who pays for its value or rejection. */
interface Charged {
  readonly future: Future;
  readonly payer: string;
}

type Write = Extract<Command, { readonly kind: 'write' }>;

/** Commands that change futures although their results do not say so. */
const silent: ReadonlySet<Command['kind']> = new Set<Command['kind']>(['expire', 'evict', 'session_open']);

const sizeOf = ({ value, rejection }: Pick<Future, 'value' | 'rejection'>): number =>
  (value?.length ?? 0) + (rejection === undefined ? 0 : rejection.code.length + rejection.message.length);

const sizeWritten = (operation: Operation): number => {
  if (operation.kind === 'resolve') return operation.value.length;
  return operation.kind === 'reject' ? sizeOf({ rejection: operation.rejection }) : 0;
};

/** The revision of the changes that the command made; undefined if it made none, or if its result does not say so. */
const revisionOf = (result: CommandResult | undefined): number | undefined =>
  result?.kind === 'written' && result.result.results.some(({ unchanged }) => !unchanged)
    ? result.result.revision
    : undefined;

export interface CommandChanges {
  /** For each command of the entry: the changes that it made. */
  readonly ofEach: readonly (readonly Change[])[];
  /** Whether it is certain which command made which change. */
  readonly certain: boolean;
}

/** Finds out which command of an entry made which changes. Each command that changes anything takes a revision. */
export const changesOfCommands = (
  commands: readonly Command[],
  results: readonly (CommandResult | undefined)[],
  changes: readonly Change[],
): CommandChanges => {
  const groups = new Map<number, Change[]>();
  for (const change of changes) {
    const group = groups.get(change.revision);
    if (group === undefined) groups.set(change.revision, [change]);
    else group.push(change);
  }
  const take = (revision: number | undefined): readonly Change[] => {
    const group = revision === undefined ? undefined : groups.get(revision);
    if (revision !== undefined) groups.delete(revision);
    return group ?? [];
  };
  const ofWrites = results.map((result) => take(revisionOf(result)));
  const mayChange = commands.filter(({ kind }) => silent.has(kind)).length;
  const left = groups.size;
  if (left > mayChange) {
    const what = [...groups.values()].flat().map(({ key, revision }) => `${key}@${revision}`);
    violated('a refused write does nothing', `no command made these changes: ${what.join(', ')}`);
  }
  const ofEach = commands.map(({ kind }, position) =>
    silent.has(kind) ? take(groups.keys().next().value) : (ofWrites[position] ?? []),
  );
  return { ofEach, certain: left === 0 || left === mayChange };
};

export class QuotaChecks {
  readonly #charged = new Map<string, Charged>();
  readonly #used = new Map<string, Used>();
  /** Whether a value counts for whoever wrote it, even if another principal declared the key. */
  #strict = false;

  usedBy(principal: string): Used {
    return this.#used.get(principal) ?? nothing;
  }

  /** As docs/reference/limits.md defines it. */
  get storeBytes(): number {
    let bytes = 0;
    for (const { keys, pending, storedBytes } of this.#used.values())
      bytes += 384 * keys + 640 * pending + storedBytes;
    return bytes;
  }

  /** A command was applied, and has made these changes. */
  applied(command: Command, result: CommandResult | undefined, changes: readonly Change[]): void {
    if (command.kind === 'acl_apply' && command.strictQuotas === true && result?.kind === 'access')
      this.#strict = true;
    const isStrict = command.kind === 'write' && (this.#strict || command.limits !== undefined);
    const writer = isStrict ? command.principal : undefined;
    for (const change of changes) {
      const before = this.#charged.get(change.key);
      if (before !== undefined) this.#charge(before, -1);
      if (change.kind === 'deleted') {
        this.#charged.delete(change.key);
        continue;
      }
      const { future } = change;
      const after = { future, payer: this.#payerOf(future, before, writer) };
      this.#charged.set(change.key, after);
      this.#charge(after, 1);
    }
  }

  #payerOf(future: Future, before: Charged | undefined, writer: string | undefined): string {
    if (before?.future.generation !== future.generation) return future.producer;
    if (before.future.state !== 'pending') return before.payer;
    return writer ?? future.producer;
  }

  #charge({ future, payer }: Charged, sign: 1 | -1): void {
    const { producer, state } = future;
    this.#add(producer, { pending: state === 'pending' ? sign : 0, keys: sign, storedBytes: 0 });
    this.#add(payer, { ...nothing, storedBytes: sign * sizeOf(future) });
  }

  #add(principal: string, more: Used): void {
    const { pending, keys, storedBytes } = this.usedBy(principal);
    this.#used.set(principal, {
      pending: pending + more.pending,
      keys: keys + more.keys,
      storedBytes: storedBytes + more.storedBytes,
    });
  }

  /** Whether the write settles a future that its own principal declared. That is always allowed. Call it before `applied`. */
  settlesOwn({ principal, operations }: Write): boolean {
    return operations.some(({ kind, key }) => {
      const future = this.#charged.get(key)?.future;
      return (
        (kind === 'resolve' || kind === 'reject') &&
        future?.state === 'pending' &&
        future.producer === principal
      );
    });
  }

  /** The write was executed. Call it after `applied`. */
  admitted({ principal }: Write, limits: Quotas, before: Used, settledOwn: boolean): void {
    const after = this.usedBy(principal);
    for (const name of names) {
      if (after[name] <= Math.max(before[name], limits[name]) || (name === 'storedBytes' && settledOwn))
        continue;
      violated(
        'quotas',
        `${principal} may have ${limits[name]} ${name}, had ${before[name]}, and a write made it ${after[name]}`,
      );
    }
  }

  /** The write was executed. Call it after `applied`. */
  grew({ principal }: Write, limitBytes: number, bytesBefore: number): void {
    const { storeBytes } = this;
    if (storeBytes > Math.max(bytesBefore, limitBytes))
      violated(
        'bounded store',
        `${principal} took the store from ${bytesBefore} to ${storeBytes} of ${limitBytes} bytes`,
      );
  }

  /** Whether the write might take the store beyond 80 % of the limit, from where it may be refused. */
  mightFill({ operations }: Write, limitBytes: number): boolean {
    return operations.reduce((sum, one) => sum + 1024 + sizeWritten(one), this.storeBytes) > 0.8 * limitBytes;
  }

  /** The write was refused for a quota, because of this operation. */
  refused({ principal, operations }: Write, limits: Quotas, operation: number): void {
    const { pending, keys, storedBytes } = this.usedBy(principal);
    const tried = operations.slice(0, operation + 1);
    const bytes = tried.reduce((sum, one) => sum + sizeWritten(one), 0);
    if (pending + tried.length > limits.pending || keys + tried.length > limits.keys) return;
    if (storedBytes + bytes > limits.storedBytes) return;
    violated(
      'quotas',
      `${principal} was refused a write of ${bytes} bytes, but has only ${pending} of ${limits.pending} pending futures, ` +
        `${keys} of ${limits.keys} keys, and ${storedBytes} of ${limits.storedBytes} bytes`,
    );
  }
}
