/** Node groups and classes. They can be large, so the subscription starts only when a filter first uses them. */
import { classesIn, groupsIn } from '../../../orchestration/plans/records/index.ts';
import type { SelectorData } from '../../../orchestration/plans/language/index.ts';
import { groupKey, groupOfKey, nodeClassesKey, nodeOfKey } from '../../../protocol/keys/index.ts';
import { FollowedKeys, type FollowedKeysOptions } from './followed-keys.ts';

/** A group's selectors, or a node's classes. */
type List = readonly string[];

/** Parses futures into their lists, by the name of the group or node. */
type ParseLists = typeof groupsIn;

interface Subscription {
  readonly keys: FollowedKeys<List>;
  /** By the name of the group or node. */
  readonly lists: Map<string, List>;
}

export class FollowedSelectorFacts implements SelectorData {
  readonly #options: Pick<FollowedKeysOptions<List>, 'client' | 'changed' | 'signal'>;
  readonly #subscriptionsByPattern = new Map<string, Subscription>();

  constructor(options: Pick<FollowedKeysOptions<List>, 'client' | 'changed' | 'signal'>) {
    this.#options = options;
  }

  get groups(): ReadonlyMap<string, List> | undefined {
    return this.#follow(groupKey('*'), groupsIn);
  }

  get classes(): ReadonlyMap<string, List> | undefined {
    return this.#follow(nodeClassesKey('*'), classesIn);
  }

  /** Subscribes at the first call. Returns undefined until the subscription has caught up. */
  #follow(pattern: string, parse: ParseLists): ReadonlyMap<string, List> | undefined {
    const { keys, lists } = this.#subscriptionsByPattern.get(pattern) ?? this.#subscribe(pattern, parse);
    return keys.isComplete ? lists : undefined;
  }

  #subscribe(pattern: string, parse: ParseLists): Subscription {
    const lists = new Map<string, List>();
    const keys = new FollowedKeys<List>({
      ...this.#options,
      patterns: [pattern],
      read: (future) => {
        const [onlyList] = parse([future]).values();
        return onlyList;
      },
      put: (key, list) => {
        const name = groupOfKey(key) ?? nodeOfKey(key) ?? '';
        if (list === undefined) lists.delete(name);
        else lists.set(name, list);
      },
    });
    const subscription = { keys, lists };
    this.#subscriptionsByPattern.set(pattern, subscription);
    return subscription;
  }
}
