/** Which version of a plan is published. Each plan has its own subscription, because a viewer may be allowed only some plans. */
import type { Future } from '../../../client/index.ts';
import { noBytes } from '../../../lib/values/index.ts';
import { readPublication } from '../../../orchestration/plans/records/index.ts';
import { publicationKey } from '../../../protocol/keys/index.ts';
import { FollowedKeys, type FollowedKeysOptions } from './followed-keys.ts';

interface Published {
  readonly kind: 'published';
  readonly version: number;
  /** The publisher's identity, which the plan's runs have too. */
  readonly author: string | undefined;
  /** When its signature expires. Infinity if it has none. */
  readonly expiresAtMs: number;
}

/** `hidden`: the viewer may not read the publication. */
export type PublicationFact = Published | { readonly kind: 'loading' | 'hidden' | 'withdrawn' };

type Options = Pick<FollowedKeysOptions<Published>, 'client' | 'changed' | 'signal'>;

const publishedIn = ({ state, generation, author, value = noBytes }: Future): Published | undefined => {
  if (state !== 'resolved') return undefined;
  const read = readPublication(value);
  const signature = read.ok ? read.value.signature : undefined;
  return { kind: 'published', version: generation, author, expiresAtMs: signature?.untilMs ?? Infinity };
};

export class FollowedPublications {
  readonly #options: Options;
  /** Both by plan. */
  readonly #subscriptions = new Map<string, FollowedKeys<Published>>();
  readonly #published = new Map<string, Published | undefined>();

  constructor(options: Options) {
    this.#options = options;
  }

  /** The first call for a plan starts its subscription. */
  of(plan: string): PublicationFact {
    const { isComplete, pattern } = this.#subscriptions.getOrInsertComputed(plan, () => this.#follow(plan));
    if (!isComplete) return { kind: 'loading' };
    return pattern === undefined ? { kind: 'hidden' } : (this.#published.get(plan) ?? { kind: 'withdrawn' });
  }

  #follow(plan: string): FollowedKeys<Published> {
    return new FollowedKeys({
      ...this.#options,
      patterns: [publicationKey(plan)],
      read: publishedIn,
      put: (_, published) => this.#published.set(plan, published),
    });
  }
}
