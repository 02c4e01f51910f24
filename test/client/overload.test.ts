import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { DialPacer } from '../../src/client/connection/dial-pacer.ts';
import { connect, type ClientSocket, type SocketFailure } from '../../src/client/index.ts';
import { startGateway } from '../store/gateway/harness.ts';
import { World } from './support/world.ts';

/** Servers that queue each connection for 5 s, and then close it. */
const busyWorld = (names: string, kindOf: (dial: number) => SocketFailure['kind'] = () => 'busy'): World => {
  const world = new World();
  for (const name of names) {
    world.server(`wss://${name}`).accept = (handlers) => {
      const failure = { kind: kindOf(world.dials.length), text: 'closed' };
      world.defer(() => handlers.onActivity());
      world.setTimer(5_000, () => handlers.onClose(1006, '', failure));
      return idleSocket();
    };
  }
  return world;
};

const idleSocket = () => ({
  bufferedBytes: 0,
  send: vi.fn(),
  ping: vi.fn(),
  close: vi.fn(),
  terminate: vi.fn(),
});

describe('a client of busy servers', () => {
  test.each(['a', 'abc'])('dials one at a time, with pauses that grow to 30 s: %s', async (names) => {
    const world = busyWorld(names);
    world.random = () => 0.999;
    world.client();
    await world.advance(300_000);
    const gaps = world.dials
      .slice(1)
      .map(({ atMs }, index) => Math.round((atMs - (world.dials[index]?.atMs ?? 0)) / 1000));
    // The first three dials start before any refusal.
    expect(Math.min(...gaps.slice(2))).toBeGreaterThanOrEqual(5);
    expect(gaps[2]).toBeLessThan(10);
    expect([Math.max(...gaps), gaps.at(-1)]).toEqual([35, 35]);
  });

  test('does not take a dropped connection for a refusal of its certificate', async () => {
    const world = busyWorld('a', (dial) => (dial === 6 ? 'dropped' : 'busy'));
    const client = world.client();
    await world.advance(300_000);
    expect(client.state.kind).not.toBe('closed');
  });

  test("recognises a real gateway's refusal", async () => {
    const rig = await startGateway({ handshakesWaitingMax: 0 });
    const states: unknown[] = [];
    const client = connect({
      endpoints: [`wss://127.0.0.1:${rig.tcpPort}`],
      ca: rig.world.serverAuthority.pem,
      ...rig.world.web1,
      onStateChange: (state) => states.push(...Object.values(state)),
    });
    onTestFinished(() => client.close().then(() => rig.close()));
    await rig.log.until((lines) => lines.length > 4);
    expect(states.join()).toContain('the server is too busy');
  });
});

test('a process opens one socket per iteration, the newest first, and none that was closed meanwhile', () => {
  const due: (() => void)[] = [];
  const events: string[] = [];
  const pacer = new DialPacer((callback) => due.push(callback));
  const real = idleSocket();
  const open = (name: string): ClientSocket =>
    pacer.open(
      () => {
        events.push(`open ${name}`);
        return real;
      },
      { onClose: () => events.push(`closed ${name}`) },
    );
  const iterate = (): string[] => {
    for (const callback of due.splice(0)) callback();
    return events.splice(0);
  };
  const [, b, c] = ['a', 'b', 'c', 'd'].map(open);
  c?.terminate();
  c?.terminate();
  expect(events.splice(0)).toEqual(['open a']);
  expect([iterate(), iterate(), iterate(), due]).toEqual([['open d', 'closed c'], ['open b'], [], []]);
  b?.ping?.();
  b?.terminate();
  expect([real.ping.mock.calls.length, real.terminate.mock.calls.length]).toEqual([1, 1]);
});
