/**
 * Detects a rewind: the store has gone back, so what the client and its program remember of it may be wrong.
 *
 * A welcome proves a rewind if it names another history, as after a restore from a snapshot. A cold backup keeps the cluster's identity, and
 * only its revision is lower. That alone proves nothing, because the server may lag, so a linearizable answer must confirm it.
 */
import type { AnswerBody, ReceivedServerFrame, Position, Welcome } from '../protocol/index.ts';

/** The latest that a client has seen of the store. */
export interface SeenStore extends Position {
  readonly foundingId?: string | undefined;
}

/** What a confirmed revision has shown. */
export interface Verdict {
  /** The history is the same by name, so neither the welcome nor the servers could tell that the store has gone back. */
  readonly isNewRewind: boolean;
  /** The store may use revisions and generations again that this client has seen. */
  readonly mayReuseNumbers: boolean;
}

/** No cluster counts this far. Such a revision comes from a restore that has derived it from the time. */
const renumberedRevisionMin = 1e13;

const isOtherHistory = (seen: SeenStore, welcome: Welcome): boolean => {
  if (seen.clusterId !== welcome.clusterId) return true;
  // A server that has yet to receive the cluster's data does not know its epoch.
  if (welcome.revision === 0 && welcome.foundingId === undefined) return false;
  const areFoundingsKnown = seen.foundingId !== undefined && welcome.foundingId !== undefined;
  return seen.epoch !== welcome.epoch || (areFoundingsKnown && seen.foundingId !== welcome.foundingId);
};

export class Rewinds {
  #history: Omit<SeenStore, 'revision'> | undefined;
  /** The highest revision that the client has seen in this history. */
  #revision: number;
  /** Set until a confirmed revision can be compared with `revision`, which the client had seen before its present connection. */
  #doubt: { readonly revision: number; readonly isOtherHistory: boolean } | undefined;
  #count = 0;

  /** `seen`: what an earlier client has seen. */
  constructor(seen: SeenStore | undefined) {
    this.#history = seen;
    this.#revision = seen?.revision ?? 0;
  }

  get count(): number {
    return this.#count;
  }

  get seen(): SeenStore | undefined {
    return this.#history && { ...this.#history, revision: this.#revision };
  }

  /** Whether `confirmed` needs a revision. */
  get isInDoubt(): boolean {
    return this.#doubt !== undefined;
  }

  welcomed(welcome: Welcome): void {
    const before = this.seen;
    const { clusterId, epoch, foundingId, revision } = welcome;
    if (before === undefined || isOtherHistory(before, welcome)) {
      this.#history = { clusterId, epoch, foundingId };
      this.#revision = revision;
      if (before === undefined) return;
      this.#count += 1;
      this.#doubt = { revision: before.revision, isOtherHistory: true };
      return;
    }
    this.#history = { ...before, foundingId: foundingId ?? before.foundingId };
    if (revision < before.revision) this.#doubt ??= { revision: before.revision, isOtherHistory: false };
    this.#saw(revision);
  }

  /** Call it for each frame, after `confirmed`. */
  received({ answers, pushes, revision }: ReceivedServerFrame): void {
    for (const { body } of answers) this.#saw(revisionIn(body));
    for (const push of pushes) this.#saw(push.revision);
    if (revision !== undefined) this.#saw(revision);
  }

  /** `revision` is from a linearizable answer on the present connection. Undefined if there was no doubt. */
  confirmed(revision: number): Verdict | undefined {
    const doubt = this.#doubt;
    if (doubt === undefined) return undefined;
    this.#doubt = undefined;
    const isBehind = revision < doubt.revision;
    if (doubt.isOtherHistory)
      return { isNewRewind: false, mayReuseNumbers: isBehind || revision < renumberedRevisionMin };
    if (isBehind) {
      this.#count += 1;
      this.#revision = revision;
    }
    return { isNewRewind: isBehind, mayReuseNumbers: isBehind };
  }

  #saw(revision: number): void {
    if (revision > this.#revision) this.#revision = revision;
  }
}

/** The highest revision that an answer shows, or 0. */
const revisionIn = (body: AnswerBody): number => {
  if (body.kind === 'written') return body.result.revision;
  if (body.kind === 'awaited') return body.futures.reduce((max, { revision }) => Math.max(max, revision), 0);
  return body.kind === 'got' || body.kind === 'listed' || body.kind === 'clock' ? (body.revision ?? 0) : 0;
};
