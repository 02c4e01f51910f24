/**
 * Turns clients' writes into commands, in the order of each session. The log decides every write, and its session remembers the answer:
 *
 * - The size limit and the policy file's quotas are this server's settings. They go into the command, so all servers decide alike.
 * - A write that the gateway denies, or that would expose a secret, goes to the log as its refusal alone. Its values reach no disk.
 */
import type { Failure, Operation } from '../../../protocol/index.ts';
import { isNeededForOrders } from '../../../protocol/keys/index.ts';
import { parsePrincipal, type Principal, type ScopeLimits } from '../../../protocol/scopes/index.ts';
import { growthBytesMaxOf } from '../../state/index.ts';
import type { CommandBody, Quotas, Store, Subject, WriteAnswer, WriteLimits } from '../../state/index.ts';
import type { GatewayRequest } from '../port.ts';
import type { SizeLimit } from '../state/size-limit.ts';
import type { AccessRequests } from './access-requests.ts';
import type { Commands } from './commands.ts';
import type { InFlight } from './in-flight.ts';
import { protectionFailure } from './protection.ts';
import type { Reads } from './reads.ts';

type Write = Extract<GatewayRequest, { readonly kind: 'write' }>;
type WriteCommand = Extract<CommandBody, { readonly kind: 'write' }>;

export interface WritesOptions {
  readonly store: () => Store;
  readonly clusterMs: () => number;
  readonly commands: Commands;
  readonly reads: Reads;
  readonly access: AccessRequests;
  readonly sizeLimit: SizeLimit;
  readonly fileLimits: ((principal: Principal) => ScopeLimits) | undefined;
  readonly schedule: () => void;
}

/** What the writes need from the table of requests. */
export interface WritesOwner {
  readonly subjectOf: (inFlight: InFlight) => Subject | undefined;
  readonly submitCommand: (command: CommandBody, waiter: InFlight) => void;
  readonly dispatch: (inFlight: InFlight) => void;
}

/**
 * A write that seems to expose a secret. It is judged once the state has all writes before
 * it: those of its session, and those that were acknowledged anywhere. The session's later requests wait behind it.
 */
interface Suspect {
  readonly inFlight: InFlight;
  readonly write: Write;
  isStateCurrent: boolean;
  readonly behind: InFlight[];
}

/** Only such an operation has another effect in a `revised_write`. Whether its key has a TTL is for the log to say. */
const endsAnyTtl = (operation: Operation): boolean =>
  operation.kind === 'resolve' && operation.supersede && operation.ttlMs === undefined;

export class Writes {
  readonly #options: WritesOptions;
  readonly #owner: WritesOwner;
  readonly #suspectsBySession = new Map<string, Suspect>();
  /** Null if the subject has none. */
  readonly #fileQuotas = new WeakMap<Subject, Quotas | null>();

  constructor(options: WritesOptions, owner: WritesOwner) {
    this.#options = options;
    this.#owner = owner;
  }

  /** Returns true if the request must wait behind an earlier write of its session. It is then dispatched again later. */
  holdsBack(inFlight: InFlight, session: string): boolean {
    const ahead = this.#suspectsBySession.get(session);
    ahead?.behind.push(inFlight);
    return ahead !== undefined;
  }

  add(inFlight: InFlight, request: Write): void {
    if (request.refusal !== undefined) this.#refuse(inFlight, request, request.refusal);
    else if (this.#protectionFailure(request) === undefined) this.#submit(inFlight, request);
    else {
      this.#suspectsBySession.set(request.session, {
        inFlight,
        write: request,
        isStateCurrent: false,
        behind: [],
      });
      this.#options.reads.add(inFlight);
      this.#options.schedule();
    }
  }

  /** The read index of a suspect write has been applied. */
  stateIsCurrent(inFlight: InFlight, { session }: Write): void {
    const suspect = this.#suspectsBySession.get(session);
    if (suspect?.inFlight === inFlight) suspect.isStateCurrent = true;
  }

  /** Judges the suspects that need not wait any longer. Call it at the end of each iteration. */
  advance(): void {
    if (this.#suspectsBySession.size === 0) return;
    const released: InFlight[][] = [];
    const writing = this.#options.commands.writingSessions();
    for (const [session, { inFlight, write, isStateCurrent, behind }] of this.#suspectsBySession) {
      if (!inFlight.isFinished) {
        if (!isStateCurrent || writing.has(session)) continue;
        const failure = this.#protectionFailure(write);
        if (failure === undefined) this.#submit(inFlight, write);
        else this.#refuse(inFlight, write, failure);
      }
      this.#suspectsBySession.delete(session);
      released.push(behind);
    }
    for (const next of released.flat()) if (!next.isFinished) this.#owner.dispatch(next);
  }

  /**
   * The answer to a refused write, which may be the retry of one that has succeeded. Only this server has its operations, and so can tell a
   * retry from another write with the same number.
   */
  answerOfRefused(write: Write, answer: WriteAnswer): WriteAnswer {
    return this.#options.store().rememberedAnswer(write) ?? answer;
  }

  #protectionFailure(write: Write): Failure | undefined {
    return protectionFailure(write, this.#options.store(), this.#options.clusterMs);
  }

  #refuse(inFlight: InFlight, write: Write, refusal: Failure): void {
    const { session, principal, sequence, answeredBelow } = write;
    this.#owner.submitCommand(
      { kind: 'write', session, principal, sequence, answeredBelow, operations: [], refusal },
      inFlight,
    );
  }

  #submit(inFlight: InFlight, write: Write): void {
    const { session, principal, sequence, answeredBelow, operations, author } = write;
    const { access } = this.#options;
    let command: WriteCommand = { kind: 'write', session, principal, sequence, answeredBelow, operations };
    // A few keys, such as runs and schedules, are stored with their author.
    const authorship = author === undefined ? undefined : access.authorship(author, operations);
    if (authorship !== undefined) command = { ...command, authorship };
    const events = access.writeEvents(principal, operations);
    if (events !== undefined) command = { ...command, events };
    const limits = this.#limitsFor(inFlight, write);
    if (limits !== undefined) command = { ...command, limits };
    const { byServer } = write;
    if (byServer ?? operations.some(endsAnyTtl))
      command = { ...command, isRevised: true, ...(byServer && { byServer }) };
    this.#owner.submitCommand(command, inFlight);
  }

  /** Undefined if no limit can refuse the write. */
  #limitsFor(inFlight: InFlight, write: Write): WriteLimits | undefined {
    // The servers' own records have other limits.
    if (write.principal.startsWith('system:')) return undefined;
    const storeBytes = this.#sizeLimitFor(write);
    const quotas = this.#fileQuotasOf(this.#owner.subjectOf(inFlight));
    if (storeBytes === undefined && quotas === undefined) return undefined;
    return { ...(storeBytes !== undefined && { storeBytes }), ...(quotas !== undefined && { quotas }) };
  }

  #sizeLimitFor({ principal, operations }: Write): number | undefined {
    const { sizeLimit, commands } = this.#options;
    if (!sizeLimit.isNear(commands.growthBytesMax + growthBytesMaxOf(operations))) return undefined;
    // An operator must be able to stop the program that fills the store, with an order for its node.
    const store = this.#options.store();
    const node = parsePrincipal(principal)?.name ?? '';
    const exists = (key: string): boolean => store.get(key) !== undefined;
    const isForOrders = operations.every(({ key }) => isNeededForOrders(key, node, exists));
    return isForOrders ? undefined : Math.floor(sizeLimit.limitBytes);
  }

  /** Undefined if there are none. Once policies are applied, the log has theirs. */
  #fileQuotasOf(subject: Subject | undefined): Quotas | undefined {
    const { store, fileLimits } = this.#options;
    if (subject === undefined || fileLimits === undefined || store().access?.policies !== undefined)
      return undefined;
    let quotas = this.#fileQuotas.get(subject);
    if (quotas === undefined) {
      const { pending, keys, storedBytes } = fileLimits(subject.principal);
      quotas = Math.min(pending, keys, storedBytes) < Infinity ? { pending, keys, storedBytes } : null;
      this.#fileQuotas.set(subject, quotas);
    }
    return quotas ?? undefined;
  }
}
