/** The stage of programs that run in a real process. */
import { request } from 'node:http';
import { json } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Tolerances } from '../history/index.ts';
import { seededRandom } from '../store/raft/support/random.ts';
import type { Stage } from './recorder.ts';
import type { RelayAnswer, RelayPort } from './relay-recorder.ts';

/** Milliseconds since 1970, by a clock that never jumps. */
export const nowMs = (): number => performance.timeOrigin + performance.now();

/** Servers and clients use the same clock. On a busy machine some time may pass between two readings of it. */
export const realTolerances: Tolerances = { earlySlackMs: 50, lateSlackMs: 1000, deliveryMs: 6000 };

export const realStage = (seed: number, isOver: () => boolean): Stage => ({
  history: [],
  nowMs,
  isWallClock: true,
  sleep: (ms) => sleep(ms),
  random: seededRandom(seed),
  isOver,
});

export const relayAt = (name: string, socketPath: string): RelayPort => ({
  name,
  request: (path, body) =>
    new Promise((resolve) => {
      const headers = { 'content-type': 'application/json', 'user-agent': 'workload' };
      const method = body === undefined ? 'GET' : 'POST';
      const unanswered = (): void => resolve(undefined);
      request({ socketPath, path, method, headers, agent: false }, (response) => {
        json(response).then((answer) => resolve(answer as RelayAnswer), unanswered);
      })
        .on('error', unanswered)
        .end(body && JSON.stringify(body));
    }),
});
