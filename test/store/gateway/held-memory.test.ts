/** The memory that one principal takes up is limited over all of its connections. */
import { fc } from '@fast-check/vitest';
import { afterEach, describe, expect, test } from 'vitest';
import { defaultBytesPerPrincipal, HeldMemory } from '../../../src/store/gateway/quotas/held-memory.ts';
import { LocalMemory } from '../../../src/store/gateway/quotas/principal-memory.ts';
import { LocalPrincipals } from '../../../src/store/gateway/quotas/principals.ts';
import type { AnswerBody, Future, RequestBody } from '../../../src/protocol/index.ts';
import { openSession, startGateway, subscribe } from './harness.ts';
import type { Rig, TestAgent } from './harness.ts';

const mebibyte = 1024 * 1024;

/** Remembers its peak, since the kernel may take more from a socket at any moment. */
class ObservedMemory extends LocalMemory {
  peak = 0;

  override add(kibibytes: number): void {
    super.add(kibibytes);
    this.peak = Math.max(this.peak, this.kibibytes);
  }
}

class ObservedPrincipals extends LocalPrincipals {
  readonly memory = new ObservedMemory();

  override memoryOf(): ObservedMemory {
    return this.memory;
  }
}

let rig: Rig;
let memory: ObservedMemory;

const start = async (bytesPerPrincipalMax: number): Promise<void> => {
  const principals = new ObservedPrincipals();
  memory = principals.memory;
  rig = await startGateway({ bytesPerPrincipalMax }, { principals });
};

/** 64 patterns, each as long as the grammar allows. */
const longPatterns = (number: number): readonly string[] =>
  Array.from({ length: 64 }, (_, at) =>
    ['shared', ...Array.from({ length: 15 }, (__, part) => `${number}-${at}-${part}`.padEnd(32, 'x'))].join(
      '/',
    ),
  );

const valueOf = (bytes: number): Future => ({
  key: 'shared/a',
  generation: 1,
  state: 'resolved',
  revision: 1,
  value: new Uint8Array(bytes),
  contentType: 'text/plain',
  sensitive: false,
  producer: 'puppet:web1',
  changedAtMs: 1,
});

const got = (bytes: number): AnswerBody => ({ kind: 'got', revision: 1, future: valueOf(bytes) });
const get: RequestBody = { kind: 'get', key: 'shared/a', stale: false };

const answerAll = (body: (request: RequestBody['kind']) => AnswerBody | undefined): void => {
  rig.port.onSubmit = (requests) => {
    for (const { connection, request, kind } of requests) {
      const answer = body(kind as RequestBody['kind']);
      if (answer === undefined) continue;
      setImmediate(() => rig.port.deliver([{ kind: 'answer', connection, request, body: answer }]));
    }
  };
};

const subscribed: AnswerBody = {
  kind: 'subscribed',
  position: { clusterId: 'c0ffee', epoch: 1, revision: 1 },
  reset: false,
};

// Promise: quotas
describe('the memory of one principal', () => {
  afterEach(() => rig.close());

  test('limits subscriptions to long patterns over all connections', async () => {
    await start(4 * mebibyte);
    answerAll(() => subscribed);
    const [one, other] = [await rig.greeted(), await rig.greeted()];
    const answers: string[] = [];
    for (let number = 0; number < 20; number += 1) {
      const agent = number % 2 === 0 ? one : other;
      const answer = await agent.answer(agent.request(subscribe(...longPatterns(number))));
      answers.push(answer.kind === 'failed' ? answer.failure.code : answer.kind);
    }
    const accepted = answers.indexOf('LIMIT_EXCEEDED');
    expect(accepted).toBeGreaterThan(8);
    expect(new Set(answers.slice(accepted))).toEqual(new Set(['LIMIT_EXCEEDED']));
    // What an agent gives up is free for its other connections.
    await one.answer(one.request({ kind: 'cancel', request: 1 }));
    expect((await other.answer(other.request(subscribe(...longPatterns(20))))).kind).toBe('subscribed');
    one.ws.terminate();
    other.ws.terminate();
    await expect.poll(() => memory.kibibytes).toBe(0);
  });

  test('limits awaited keys, and the refusal says what to do', async () => {
    await start(mebibyte);
    const agent = await rig.greeted();
    const keys = Array.from({ length: 256 }, (_, at) =>
      `shared/${at}/`.padEnd(130, 'k').padEnd(131, '/').padEnd(250, 'k'),
    );
    const requests = Array.from({ length: 20 }, () => agent.request({ kind: 'await', alternatives: [keys] }));
    const { code, message } = await agent.failure(requests.at(-1) ?? 0);
    expect(code).toBe('LIMIT_EXCEEDED');
    expect(message).toMatch(/ of the 1048576 bytes .*: cancel awaits or subscriptions/);
    expect(rig.port.requests.length).toBeGreaterThan(8);
    expect(rig.port.requests.length).toBeLessThan(14);
    // What holds nothing is still answered.
    agent.request(openSession);
    await rig.port.until(({ requests: all }) => all.some(({ kind }) => kind === 'session_open'));
  });

  test('leaves some room for each connection, because agents may share a certificate', async () => {
    await start(mebibyte);
    memory.add(2 * 1024);
    answerAll((kind) => (kind === 'subscribe' ? subscribed : kind === 'get' ? got(100) : undefined));
    const agent = await rig.greeted();
    expect(await agent.answer(agent.request(subscribe('shared/a')))).toMatchObject({ kind: 'subscribed' });
    expect((await agent.answer(agent.request(get))).kind).toBe('got');
    const awaits = Array.from({ length: 100 }, () =>
      agent.request({ kind: 'await', alternatives: [['shared/a']] }),
    );
    expect((await agent.failure(awaits.at(-1) ?? 0)).code).toBe('LIMIT_EXCEEDED');
    expect(rig.port.requests.length).toBeGreaterThan(40);
  });

  test('limits writes in flight, which the client may repeat', async () => {
    await start(2 * mebibyte);
    answerAll((kind) => (kind === ('session_open' as string) ? { kind: 'session_opened' } : undefined));
    const agent = await rig.greeted();
    await agent.answer(agent.request(openSession));
    const write = (sequence: number): number =>
      agent.request({
        kind: 'write',
        sequence,
        answeredBelow: 1,
        operations: [
          {
            kind: 'resolve',
            key: 'nodes/web1/out/a',
            preconditions: {},
            value: new Uint8Array(900 * 1024),
            contentType: 'text/plain',
            sensitive: false,
            supersede: false,
          },
        ],
      });
    const [, , third] = [write(1), write(2), write(3)];
    expect((await agent.failure(third ?? 0)).code).toBe('TOO_MANY_REQUESTS');
  });

  test('limits answers that nobody reads', async () => {
    await start(16 * mebibyte);
    const agents: TestAgent[] = [await rig.greeted(), await rig.greeted()];
    answerAll(() => got(mebibyte - 1024));
    for (const agent of agents) {
      agent.ws.pause();
      agent.send({ requests: Array.from({ length: 40 }, (_, at) => ({ id: at + 1, body: get })) });
    }
    await rig.port.until(({ requests }) => requests.length === 80);
    await expect.poll(() => memory.peak).toBeGreaterThan(14 * 1024);
    for (const agent of agents) agent.ws.resume();
    const kinds = new Set<string>();
    for (const agent of agents)
      for (let id = 1; id <= 40; id += 1) {
        const answer = await agent.answer(id);
        kinds.add(answer.kind === 'failed' ? answer.failure.code : answer.kind);
      }
    expect(kinds).toEqual(new Set(['got', 'TOO_MANY_REQUESTS']));
    expect(memory.peak).toBeLessThan(18 * 1024);
    await expect.poll(() => memory.kibibytes).toBeLessThan(256);
  });

  test('is free again after any sequence of requests', async () => {
    await start(64 * mebibyte);
    const kinds = fc.constantFrom('get', 'await', 'subscribe', 'cancel', 'answer' as const);
    const [steps] = await fc.sample(
      fc.array(fc.tuple(kinds, fc.integer({ min: 1, max: 60 })), { minLength: 400, maxLength: 400 }),
      {
        seed: 7,
        numRuns: 1,
      },
    );
    const agent = await rig.greeted();
    let last = 0;
    for (const [kind, number] of steps ?? []) {
      last += 1;
      if (kind === 'get') agent.request(get, last);
      else if (kind === 'await')
        agent.request({ kind: 'await', alternatives: [['shared/a', `shared/${number}`]] }, last);
      else if (kind === 'subscribe') agent.request(subscribe(`shared/${number}/*`, 'shared/b'), last);
      else if (kind === 'cancel') agent.request({ kind: 'cancel', request: number }, last);
      else answerSome(number);
    }
    const ended = last;
    await agent.answer(agent.request({ kind: 'cancel', request: 1 }, ended + 1));
    answerSome(Infinity);
    for (let request = 1; request <= ended; request += 1)
      agent.request({ kind: 'cancel', request }, ended + 1 + request);
    await agent.answer(2 * ended + 1);
    expect(memory.kibibytes).toBe(0);
  });

  /** The oldest requests without an answer. */
  const answerSome = (count: number): void => {
    const open = rig.port.requests.slice(answered, answered + count);
    answered += open.length;
    for (const { connection, request, kind } of open) {
      const body = kind === 'subscribe' ? subscribed : got(100);
      rig.port.deliver([{ kind: 'answer', connection, request, body }]);
    }
  };
  let answered = 0;
});

describe('the budget', () => {
  test('is a sixteenth of the heap, but at least 16 MiB', () => {
    expect(defaultBytesPerPrincipal(4096 * mebibyte)).toBe(256 * mebibyte);
    expect(defaultBytesPerPrincipal(64 * mebibyte)).toBe(16 * mebibyte);
    const held = new HeldMemory(100 * 1024);
    held.chargeTo(new LocalMemory());
    held.add(99 * 1024);
    expect([held.hasRoomFor(1024), held.hasRoomFor(1025)]).toEqual([true, false]);
  });
});
