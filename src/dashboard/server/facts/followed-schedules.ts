/** Plan schedules. The subscription starts when they are first viewed. */
import { knownSchedule, type KnownSchedule } from '../../../orchestration/schedules/index.ts';
import type { Future } from '../../../client/index.ts';
import {
  parseScheduleKey,
  scheduleRecordsPattern,
  stateKeyOfSchedule,
} from '../../../protocol/keys/index.ts';
import { FollowedKeys, type FollowedKeysOptions } from './followed-keys.ts';

type Options = Pick<FollowedKeysOptions<Future>, 'client' | 'changed' | 'signal'>;

export class FollowedSchedules {
  readonly #options: Options;
  /** By key. Each schedule has one future for its definition, and one for its state. */
  readonly #futures = new Map<string, Future>();
  #isFollowing = false;

  constructor(options: Options) {
    this.#options = options;
  }

  /** The schedules received so far, except those that this version cannot read. */
  get known(): readonly KnownSchedule[] {
    if (!this.#isFollowing) this.#follow();
    const schedules: KnownSchedule[] = [];
    for (const [key, future] of this.#futures) {
      if (parseScheduleKey(key)?.kind !== 'schedule') continue;
      const schedule = knownSchedule(future, this.#futures.get(stateKeyOfSchedule(key)));
      if (schedule !== undefined) schedules.push(schedule);
    }
    return schedules;
  }

  #follow(): void {
    this.#isFollowing = true;
    // The constructor subscribes, and the subscription lasts until `signal` aborts.
    void new FollowedKeys<Future>({
      ...this.#options,
      patterns: [scheduleRecordsPattern],
      read: (future) => future,
      put: (key, future) => {
        if (future === undefined) this.#futures.delete(key);
        else this.#futures.set(key, future);
      },
    });
  }
}
