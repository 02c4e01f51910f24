/** The clients of `storm-model.ts`. */
import { busyPauseMs, fullJitter, reconnectBackoff } from '../../../src/client/connection/backoff.ts';
import { emptyHistory } from '../../../src/client/connection/connection-attempts.ts';
import {
  afterAlarm,
  afterFailure,
  afterProgress,
  searchAlarmAtMs,
  startDialing,
} from '../../../src/client/connection/dialing.ts';
import type { DialInputs, Search, SearchStep } from '../../../src/client/connection/dialing.ts';
import { problemOfClose } from '../../../src/client/connection/link-problems.ts';
import type { ClientWorld } from './storm-model.ts';

/** Retries as release 0.2.0 does with three servers. */
export const earlierClient = (world: ClientWorld, failures = 0): void => {
  let isOver = false;
  const retry = (): void => {
    if (isOver) return;
    isOver = true;
    abort();
    const ceilingMs = failures % 3 === 2 ? Math.min(10_000, 100 * 2 ** Math.floor(failures / 3)) : 100;
    world.at(world.nowMs() + world.random() * ceilingMs, () => earlierClient(world, failures + 1));
  };
  const abort = world.dial({ progressed: () => undefined, refused: retry, welcomed: () => (isOver = true) });
  world.at(world.nowMs() + world.timeoutMs, retry);
};

const busy = problemOfClose('balancer', 1006, '', { kind: 'busy', text: '' }, undefined);

/** The real search for a server. All of its parallel dials reach the same gateway. */
export const currentClient = (world: ClientWorld): void => {
  const aborts = new Map<number, () => void>();
  let search: Search;
  let isServed = false;
  const inputs = (): DialInputs => ({
    nowMs: world.nowMs(),
    endpointCount: 1,
    connectTimeoutMs: world.timeoutMs,
    nextLink: () => aborts.size,
    nextEndpoint: () => 'balancer',
    backoffMs: (attempt) => fullJitter(reconnectBackoff, attempt, world.random()),
    busyPauseMs: (busyForMs) => busyPauseMs(reconnectBackoff, busyForMs, world.random()),
    stayAwayMs: (ms) => ms,
  });
  const dial = (link: number): (() => void) =>
    world.dial({
      progressed: () => enter(afterProgress(search, { link }, inputs())),
      refused: () => enter(afterFailure(search, link, busy, inputs())),
      welcomed: () => {
        isServed = true;
        for (const abort of aborts.values()) abort();
      },
    });
  const enter = (state: Search): void => {
    search = state;
    world.at(searchAlarmAtMs(state), () => {
      if (search === state && !isServed) take(afterAlarm(state, inputs()));
    });
  };
  const take = ({ state, effects }: SearchStep): void => {
    enter(state);
    for (const { kind, link } of effects) {
      if (kind === 'open') aborts.set(link, dial(link));
      else aborts.get(link)?.();
    }
  };
  take(startDialing({ history: emptyHistory }, inputs()));
};
