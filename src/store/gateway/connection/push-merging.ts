/**
 * The pushes of one frame. If several subscriptions get the same changes, the frame has them once, provided that the
 * client understands this.
 *
 * A push is a message with changes for a subscription. Its field `also` lists further subscriptions that get the same changes.
 */
import type { SharedPush } from '../../../protocol/index.ts';

const areEqual = (one: SharedPush, other: SharedPush): boolean => {
  if (one.revision !== other.revision || one.caughtUp !== other.caughtUp) return false;
  if (one.catchingUpTo !== other.catchingUpTo) return false;
  if (one.ended !== undefined || other.ended !== undefined) return false;
  const { length } = one.changes;
  if (other.changes.length !== length) return false;
  // Comparing by identity is enough: the feed uses one object for all subscriptions that get a change at about the same time.
  for (let at = 0; at < length; at += 1) if (one.changes[at] !== other.changes[at]) return false;
  return true;
};

export class PushesOfFrame {
  /** Whether the client understands one push for several subscriptions. */
  readonly #canMerge: boolean;
  readonly #pushes: SharedPush[] = [];
  /** The same array as the last push's `also`, so appending to it extends that push. Undefined until a push is merged into the last. */
  #alsoOfLastPush: number[] | undefined;

  constructor(canMerge: boolean) {
    this.#canMerge = canMerge;
  }

  get all(): readonly SharedPush[] {
    return this.#pushes;
  }

  /**
   * Merges the push only with the last one, so that the order stays the same. That is enough, because the feed sends
   * equal pushes one after the other.
   */
  add(push: SharedPush): void {
    const last = this.#canMerge ? this.#pushes.at(-1) : undefined;
    if (last === undefined || !areEqual(last, push)) {
      this.#pushes.push(push);
      this.#alsoOfLastPush = undefined;
      return;
    }
    if (this.#alsoOfLastPush === undefined) {
      // Pushes are read-only, so the first merge replaces the last push with a copy that has `also`.
      const { subscription, changes, revision, caughtUp, catchingUpTo } = last;
      this.#alsoOfLastPush = [];
      this.#pushes[this.#pushes.length - 1] = {
        subscription,
        changes,
        revision,
        caughtUp,
        also: this.#alsoOfLastPush,
        ...(catchingUpTo !== undefined && { catchingUpTo }),
      };
    }
    this.#alsoOfLastPush.push(push.subscription);
  }
}
