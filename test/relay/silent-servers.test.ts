import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest';
import { LivenessProbe } from '../../src/relay/liveness-probe.ts';
import { Site } from './support/site.ts';

describe('the liveness probe for the servers', () => {
  beforeEach(() => {
    vi.useFakeTimers();
  });
  afterEach(() => {
    vi.useRealTimers();
  });

  test('is lost when a question stays open for 3 s, and back with its answer', async () => {
    const answers: (() => void)[] = [];
    const heard: boolean[] = [];
    const liveness: LivenessProbe = new LivenessProbe(
      () => new Promise<void>((resolve) => answers.push(resolve)),
      () => heard.push(liveness.silent),
    );
    const checked = liveness.check();
    void liveness.check();
    await vi.advanceTimersByTimeAsync(2_999);
    expect(liveness.silent).toBe(false);
    await vi.advanceTimersByTimeAsync(1);
    await checked;
    expect(liveness.silent).toBe(true);
    await liveness.check();
    answers[0]?.();
    await vi.advanceTimersByTimeAsync(0);
    expect(heard).toEqual([true, false]);
    expect(answers).toHaveLength(1);
  });

  test('is not asked for again within 2 s of an answer', async () => {
    let asked = 0;
    const liveness = new LivenessProbe(
      () => Promise.resolve((asked += 1)),
      () => undefined,
    );
    await liveness.check();
    await vi.advanceTimersByTimeAsync(1_999);
    await liveness.check();
    expect(asked).toBe(1);
    await vi.advanceTimersByTimeAsync(1);
    await liveness.check();
    expect(asked).toBe(2);
  });
});

describe('servers that are connected but do not answer', () => {
  let site: Site;

  beforeEach(async () => {
    site = await Site.start();
  });
  afterEach(() => site.close());

  test('count as unreachable: values come from the cache, and writes are queued', async () => {
    let stalled = false;
    const relay = await site.relay({
      makeClient: (options) => {
        const client = site.connect(options);
        const never = <T>(): Promise<T> => new Promise(() => undefined);
        const [get, clock] = [client.get.bind(client), client.clock.bind(client)];
        const batch = client.batch.bind(client);
        client.get = (...parameters) => (stalled ? never() : get(...parameters));
        client.clock = (...parameters) => (stalled ? never() : clock(...parameters));
        client.batch = (...parameters) => (stalled ? never() : batch(...parameters));
        return client;
      },
    });
    await relay.connected();
    await relay.post('/v1/resolve', { key: 'nodes/a', value: 'one' });
    await relay.ask('/v1/futures/nodes/a');
    stalled = true;
    await relay.connected(false);
    expect((await relay.ask('/v1/status')).body).toMatchObject({ last_error: { code: 'UNAVAILABLE' } });
    expect(await relay.ask('/v1/futures/nodes/a')).toMatchObject({ status: 200, body: { from: 'cache' } });
    const queued = await relay.post('/v1/resolve', { key: 'nodes/b', value: 'two', wait: 'queued' });
    expect(queued).toMatchObject({ status: 202 });
  });
});
