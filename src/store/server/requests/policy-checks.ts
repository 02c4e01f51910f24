/**
 * Asks the servers whether they can use new policies, before these go into the log. Each server reads its own revocation lists, so only
 * that server can tell. All reachable servers must agree, and they must be a majority.
 *
 * A `PolicyTrial` holds the policies to check.
 */
import type { Failure } from '../../../protocol/index.ts';
import type { PolicyAnswer, PolicyQuestion, PolicyTrial } from '../../peers/index.ts';
import type { Membership } from '../members/membership.ts';
import type { Outgoing } from '../outgoing.ts';
import type { InFlight } from './in-flight.ts';

/** How long the servers have to answer. The longest revocation list takes 16 s to read. */
const answerMsMax = 20_000;
/** When a question is repeated, because a broken link may have lost it or its answer. */
const askAgainMs = 2000;

export interface PolicyChecksOptions {
  readonly self: number;
  readonly membership: Pick<Membership, 'isReachable' | 'isMajority' | 'directory'>;
  readonly outgoing: Pick<Outgoing, 'askAboutPolicies' | 'answerAboutPolicies'>;
  readonly nowMs: () => number;
  /** Calls `done` with the reason why this server cannot use the policies, if there is one. */
  readonly tryHere: (trial: PolicyTrial, done: (problem: string | undefined) => void) => void;
  /** Where the ids of checks start. It differs after each restart, so that a late answer cannot confirm a different check. */
  readonly firstId: number;
}

/** The check of one policy change, on the server that received the request. A member is a server, given by its id. */
interface Check {
  /** The client's request to apply the policies. */
  readonly inFlight: InFlight;
  readonly trial: PolicyTrial;
  readonly done: (failure: Failure | undefined) => void;
  readonly deadlineMs: number;
  /** The members that can use the policies. */
  readonly confirmed: Set<number>;
  /** When each member was last asked. */
  readonly askedAtMs: Map<number, number>;
}

export class PolicyChecks {
  readonly #options: PolicyChecksOptions;
  readonly #checks = new Map<number, Check>();
  /** The questions of peers that are being answered, each as the peer's id and the question's id. */
  readonly #answering = new Set<string>();
  #lastId: number;

  constructor(options: PolicyChecksOptions) {
    this.#options = options;
    this.#lastId = options.firstId;
  }

  get isIdle(): boolean {
    return this.#checks.size === 0;
  }

  /** Calls `done` once, unless the request is over before that. */
  start(inFlight: InFlight, trial: PolicyTrial, done: Check['done']): void {
    const { self, nowMs, tryHere } = this.#options;
    this.#lastId += 1;
    const id = this.#lastId;
    const deadlineMs = nowMs() + answerMsMax;
    const check = {
      inFlight,
      trial,
      done,
      deadlineMs,
      confirmed: new Set<number>(),
      askedAtMs: new Map<number, number>(),
    };
    this.#checks.set(id, check);
    this.#advance(id, check);
    tryHere(trial, (problem) => this.receiveAnswer(self, { id, problem }));
  }

  tick(): void {
    for (const [id, check] of this.#checks) this.#advance(id, check);
  }

  /** Answers a peer's question. A repetition is ignored while the check is running. */
  receiveQuestion(from: number, { id, ...trial }: PolicyQuestion): void {
    const questionKey = `${from} ${id}`;
    if (this.#answering.has(questionKey)) return;
    this.#answering.add(questionKey);
    this.#options.tryHere(trial, (problem) => {
      this.#answering.delete(questionKey);
      this.#options.outgoing.answerAboutPolicies(from, { id, problem });
    });
  }

  /** Handles the answer of a peer, or of this server. */
  receiveAnswer(from: number, { id, problem }: PolicyAnswer): void {
    const check = this.#checks.get(id);
    if (check === undefined) return;
    if (problem === undefined) {
      check.confirmed.add(from);
      return this.#advance(id, check);
    }
    const message = `the policies were not applied, because on ${this.#nameOf(from)} ${problem}`;
    this.#finish(id, check, { code: 'ACCESS_REFUSED', message });
  }

  /** Finishes the check if it has succeeded, timed out or been abandoned. Otherwise asks the servers that have not confirmed yet. */
  #advance(id: number, check: Check): void {
    const { self, membership, nowMs } = this.#options;
    const isAbandoned = check.inFlight.isFinished;
    if (isAbandoned) {
      this.#checks.delete(id);
      return;
    }
    const agrees = (member: number): boolean => check.confirmed.has(member);
    const awaitedMembers = membership.directory.current
      .map((member) => member.id)
      .filter((member) => membership.isReachable(member) && !agrees(member));
    const hasSucceeded =
      awaitedMembers.length === 0 && check.confirmed.has(self) && membership.isMajority(agrees);
    if (hasSucceeded) this.#finish(id, check, /* failure */ undefined);
    else if (nowMs() >= check.deadlineMs) this.#finish(id, check, this.#timeoutFailure(awaitedMembers));
    else this.#askIfDue(id, check, awaitedMembers);
  }

  #timeoutFailure(awaitedMembers: readonly number[]): Failure {
    // If no answer is awaited, all reachable servers agree, but they are too few.
    const silentServers =
      awaitedMembers.length === 0
        ? 'a majority of the servers'
        : awaitedMembers.map((member) => this.#nameOf(member)).join(' and ');
    const message = `the policies were not applied, because ${silentServers} did not confirm them within ${answerMsMax / 1000} s: see futurestore status`;
    return { code: 'UNAVAILABLE', message };
  }

  #askIfDue(id: number, { trial, askedAtMs }: Check, members: readonly number[]): void {
    const { self, outgoing, nowMs } = this.#options;
    for (const member of members) {
      if (member === self) continue;
      const lastAskedAtMs = askedAtMs.get(member) ?? -Infinity;
      if (nowMs() - lastAskedAtMs < askAgainMs) continue;
      const wasSent = outgoing.askAboutPolicies(member, { id, ...trial });
      if (wasSent) askedAtMs.set(member, nowMs());
    }
  }

  #finish(id: number, { inFlight, done }: Check, failure: Failure | undefined): void {
    this.#checks.delete(id);
    if (!inFlight.isFinished) done(failure);
  }

  #nameOf(member: number): string {
    return (
      this.#options.membership.directory.current.find(({ id }) => id === member)?.name ?? `member ${member}`
    );
  }
}
