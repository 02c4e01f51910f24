/** What programs in plain JavaScript pass to the library. */
import process from 'node:process';
import { runInNewContext } from 'node:vm';
import * as fc from 'fast-check';
import { beforeAll, describe, expect, test, vi } from 'vitest';
import * as library from '../../src/client/index.ts';
import { BatchBuilder, Client, FuturestoreError, resolveOperation } from '../../src/client/index.ts';
import { sealsWith } from '../../src/client/seal-files.ts';
import { isObject } from '../../src/lib/values/index.ts';
import { Orchestration, planTexts } from '../../src/orchestration/index.ts';
import { issue, makeCa } from '../support/certificates.ts';
import { shortOrLong } from '../support/length.ts';
import { World, failed, watch, written } from './support/world.ts';

let credentials: { readonly ca: string; readonly cert: string; readonly key: string };
beforeAll(async () => {
  const ca = await makeCa('agents');
  const { cert, key } = await issue(ca, { cn: 'web1', client: true });
  credentials = { ca: ca.cert, cert, key };
});

const nothing = (): void => undefined;
const bytes = Buffer.from('{}');
const request = { timeoutMs: 1000, signal: new AbortController().signal };
const conditions = { ifRevision: 1, ifGeneration: 1, ifAbsent: false };
const settling = { ...conditions, ttlMs: 5, supersede: true };
const resolving = { ...settling, contentType: 'text/plain', sensitive: true };
const reading = { ...request, stale: true, asStored: true };
const listing = { ...reading, after: 'a', limit: 5, values: true };
const place = { what: 'a', file: 'b', line: 1 };
const awaiting = { ...request, leastGeneration: 1, blocking: { ...place, owes: ['o'] } };
const position = { clusterId: 'c1', epoch: 1, revision: 1 };
const prepared = resolveOperation('k', 'v', resolving);
const writes = (more: object) => ({
  declare: [['k', { ...conditions, renew: true, deadlineMs: 5, tied: false, ...more }]],
  resolve: [['k', { json: [1] }, { ...resolving, ...more }]],
  reject: [
    ['k', { ...settling, code: 'NO', message: 'no', ...more }],
    ['k', new Error('no'), { ...settling, ...more }],
  ],
  delete: [['k', { ...conditions, ...more }]],
  touch: [['k', 5, { ...conditions, ...more }]],
});
const connecting = {
  name: 'test',
  timeoutMs: 1000,
  sessionGraceMs: 1000,
  connectTimeoutMs: 1000,
  reconnectPauseMs: 1000,
  closeWhenRefused: true,
  token: 'a.b.c',
  logger: { debug: nothing, info: nothing, warn: nothing },
  serverMemory: { load: nothing, save: nothing },
  session: { id: 'a'.repeat(32), opened: nothing, lost: nothing },
  seen: position,
  onStateChange: nothing,
};
const run = { plan: 'p', run: '20260101-0000-abcdef' };
const starting = { parameters: { a: 1 }, noop: true, windowMs: 5 };
const publishing = { fixed: {}, nodes: ['web1'], commit: 'abc', prune: false, force: true };
const confirming = { confirm: nothing };

type Calls = Readonly<Record<string, readonly (readonly unknown[])[]>>;

/** Valid calls of every method, with every option. */
const calls = {
  client: {
    ...writes(request),
    resolve: [...writes(request).resolve, ['k', 'v', { sealedFor: ['web1'], ttlMs: 5 }]],
    get: [['k', reading]],
    list: [['*', listing]],
    listAll: [['*', listing]],
    await: [['k', awaiting], [['k', 'l']], [{ anyOf: ['k', ['l', 'm']] }]],
    awaitMany: [['*', { ...awaiting, atLeast: 1 }], [{ anyOf: ['k', ['l']] }]],
    lock: [['k', { ...request, ttlMs: 500, value: 'v' }]],
    register: [['k', 'v', { ...request, ttlMs: 500, contentType: 'a/b', sensitive: true, onError: nothing }]],
    claim: [['k', { ...request, as: 'me', ttlMs: 500 }]],
    announceWait: [
      [
        'id',
        { run: 'r', waits: [{ kind: 'sets', sets: [['k']], ...place }], owes: [{ key: 'o', after: [0] }] },
      ],
    ],
    waits: [['*', { ...request, after: '1.1.1.1', limit: 5 }]],
    resolveSealed: [[prepared, ['web1'], request]],
    isResolvedSealed: [[prepared, ['web1'], request]],
    sealPackage: [[bytes, ['web1'], request]],
    openPackage: [[Buffer.from('{"recipients":[]}'), 5]],
    batch: [
      [[prepared, library.rejectOperation('l', 'no'), library.touchOperation('m', 5)], request],
      [
        [library.declareOperation('k'), library.deleteOperation('l')],
        { name: { session: 's', sequence: 1 } },
      ],
    ],
    subscribe: [[['*'], { from: position, signal: request.signal, markStates: true }]],
    mirror: [['*', { signal: request.signal, localExpiry: false }]],
    openStream: [
      [
        {
          ...request,
          order: 'nodes/a/orders/r/s.1',
          kind: 'output',
          isPrivate: false,
          offset: 1,
          parameters: '',
        },
      ],
    ],
    acceptStreams: [[{ handlerOf: nothing, callerKey: nothing }]],
    callerKey: [[]],
    clock: [[request]],
    restoreFloor: [[request]],
    reconnect: [[]],
    status: [[request]],
    members: [[request]],
    addMember: [[{ name: 's', peersAddress: 's:1', agentsUrl: 'wss://s:2', replaces: 1 }, request]],
    promoteMember: [[1, request]],
    removeMember: [[1, request]],
    transferLeader: [[{ ...request, to: 1 }]],
    drainServer: [[1, { ...request, graceMs: 5, end: true }]],
    rebalance: [[{ ...request, graceMs: 5 }]],
    access: [[request]],
    rights: [[request]],
    rightsOf: [['web1', { '1.2': 'a' }, request]],
    applyPolicies: [[bytes, { ...request, ifRevision: 1, force: true }]],
    revoke: [
      [
        { kind: 'issued_before', realm: 'r', name: 'n', atMs: 1 },
        { ...request, untilMs: 5 },
      ],
      [{ kind: 'token', realm: 'r', tokenId: 't' }],
    ],
    restore: [
      [{ kind: 'certificate', realm: 'r', serial: 'a' }, request],
      [{ kind: 'principal', realm: 'r', name: 'n' }],
    ],
    readSnapshot: [[{ ...request, stale: true }]],
    close: [[{ graceMs: 5 }]],
  },
  batch: writes({}),
  library: {
    ...Object.fromEntries(Object.entries(writes({})).map(([kind, all]) => [`${kind}Operation`, all])),
    textOf: [[{ key: 'k', state: 'resolved', value: bytes }]],
    newClient: [[{ endpoints: ['wss://a'], ...connecting }]],
  },
  orchestration: {
    check: [['p', { parameters: {}, compile: true }]],
    start: [['p', { ...starting, from: 'a', skip: ['b'] }]],
    publish: [['p', { ...publishing, key: { name: 'n', privateKey: 'k', validForMs: 5 } }]],
    compare: [['p', publishing]],
    listPublished: [[]],
    showPublished: [['p']],
    withdraw: [['p']],
    previewPublished: [['p', { parameters: {} }]],
    startPublished: [['p', { ...starting, idempotencyKey: 'k' }]],
    status: [[run], ['p']],
    follow: [[run, { signal: request.signal }]],
    list: [['p']],
    events: [[{ limit: 5 }]],
    questions: [[run]],
    approve: [[run, { step: 's', question: 1 }]],
    refuse: [[run, { step: 's', reason: 'r' }]],
    cancel: [[run, { reason: 'r' }]],
    resume: [[run, { windowMs: 5, idempotencyKey: 'k', ...confirming }]],
    rerun: [[['web1'], confirming]],
    startRerunWait: [[{ from: 'db1', consumers: ['web1'], timeoutMs: 5 }]],
    output: [[run, { nodes: ['web1'] }]],
    taskResults: [[run, { showSensitive: true }]],
    selectNodes: [['web1']],
    addSchedule: [
      [
        {
          name: 'n',
          plan: 'p',
          ...starting,
          begins: { kind: 'again', calendar: 'daily' },
          zone: 'UTC',
          replace: true,
        },
      ],
    ],
    listSchedules: [[]],
    pauseSchedule: [['n']],
    resumeSchedule: [['n']],
    removeSchedule: [['n']],
    runSchedule: [['n', confirming]],
    listTurns: [['t']],
    releaseTurn: [['t', 'web1', { reason: 'r', force: true }]],
  },
} satisfies Record<string, Calls>;

type Target = keyof typeof calls;

interface Call {
  readonly target: Target;
  readonly method: string;
  readonly values: readonly unknown[];
}

const allCalls: readonly Call[] = Object.entries<Calls>(calls).flatMap(([target, methods]) =>
  Object.entries(methods).flatMap(([method, all]) =>
    all.map((values) => ({ target: target as Target, method, values })),
  ),
);

/** Makes the call on a connected client, whose server accepts writes and awaits, tells the time, and refuses all else. */
const attempt = async ({ target, method, values }: Call) => {
  const world = Object.assign(new World(), { seals: () => Promise.resolve(sealsWith(credentials)) });
  const server = world.server('wss://a');
  server.handle = ({ body }) => {
    if (body.kind === 'open_session') return { kind: 'session_opened' };
    if (body.kind === 'clock') return { kind: 'clock', clusterTimeMs: 1 };
    if (body.kind === 'await') return undefined;
    return body.kind === 'write' ? written(1, body.operations.length) : failed('PERMISSION_DENIED');
  };
  const client = world.client();
  await world.settle();
  const self = {
    client,
    batch: new BatchBuilder(),
    library: { ...library, newClient: (options: library.ClientOptions) => new Client(options, world) },
    orchestration: new Orchestration(client, {
      plans: planTexts({ p: 'steps: { a: { nodes: web1, command: "true" } }' }),
    }),
  }[target];
  const call = async (): Promise<unknown> => {
    const result: unknown = Reflect.apply(Reflect.get(self, method) as () => unknown, self, values);
    return isObject(result) && typeof result['next'] === 'function'
      ? (result as unknown as AsyncIterator<unknown>).next()
      : result;
  };
  const outcome = watch(call());
  await world.settle();
  // A blocking await publishes its record after 100 ms.
  if (outcome.state === 'pending') await world.advance(200);
  const requests = server.connections.flatMap((connection) => connection.requests).map(({ body }) => body);
  const operations = requests.flatMap((body) => (body.kind === 'write' ? body.operations : []));
  return { outcome, error: outcome.error, requests, operations };
};

const onClient = (method: string, ...values: unknown[]) => attempt({ target: 'client', method, values });

type Path = readonly string[];

const hasParts = (value: unknown): value is Readonly<Record<string, unknown>> =>
  Array.isArray(value) || (isObject(value) && Object.getPrototypeOf(value) === Object.prototype);

const pathsIn = (value: unknown): Path[] =>
  hasParts(value)
    ? Object.entries(value).flatMap(([name, part]) => [
        [name],
        ...pathsIn(part).map((path) => [name, ...path]),
      ])
    : [];

/** A copy in which `change` has replaced the entry at the path. */
function changed<Whole>(
  whole: Whole,
  [first, ...rest]: Path,
  change: (entry: [string, unknown]) => [string, unknown],
): Whole {
  const entries = Object.entries(whole as object).map(([name, part]): [string, unknown] => {
    if (name !== first) return [name, part];
    return rest.length === 0 ? change([name, part]) : [name, changed(part, rest, change)];
  });
  return (Array.isArray(whole) ? entries.map(([, part]) => part) : Object.fromEntries(entries)) as Whole;
}

const places = allCalls
  .flatMap((call) => pathsIn(call.values).map((path) => ({ call, path })))
  // The test's world throws at another address, or at a session id that a real server refuses.
  .filter(({ path }) => path.at(-2) !== 'endpoints' && path.join('.') !== '0.session.id');

const spyOnWarnings = (): (() => unknown[]) => {
  const spy = vi.spyOn(process, 'emitWarning').mockImplementation(nothing);
  return () => spy.mock.calls.map(([message]) => message);
};

test('the calls above cover every method, and are accepted', async () => {
  const classes = { client: Client, batch: BatchBuilder, orchestration: Orchestration };
  for (const [target, { prototype }] of Object.entries(classes)) {
    const methods = Object.entries(Object.getOwnPropertyDescriptors(prototype))
      .filter(([name, { value }]) => name !== 'constructor' && typeof value === 'function')
      .map(([name]) => name);
    expect(Object.keys(calls[target as Target]).toSorted()).toEqual(methods.toSorted());
  }
  for (const call of allCalls)
    expect(String((await attempt(call)).error), call.method).not.toMatch(
      /TypeError|: it must be|unknown option/,
    );
});

describe('a wrong argument', () => {
  const odd: readonly unknown[] = [
    undefined,
    null,
    7,
    'text',
    true,
    Symbol('odd'),
    1n,
    nothing,
    {},
    Object.create(null),
    [],
    [null],
    new Error('odd'),
    new Map([[1, 2]]),
    new Set(['odd']),
    Buffer.from('odd'),
    new BigInt64Array(1),
    new AbortController(),
  ];

  const expectNoRawError = async ({ call, path }: (typeof places)[number], value: unknown): Promise<void> => {
    const { error } = await attempt({
      ...call,
      values: changed(call.values, path, ([name]) => [name, value]),
    });
    if (error !== undefined && !(error instanceof FuturestoreError))
      throw new Error(`${call.target}.${call.method} at ${path.join('.')} has caused a raw error`, {
        cause: error,
      });
  };

  test.each(odd.map((value) => [value]))(
    'such as %o causes no raw error, at any place of any method',
    async (value) => {
      for (const one of places) await expectNoRawError(one, value);
    },
  );

  test('of any shape causes no raw error', async () => {
    const anything = fc.anything({
      withBigInt: true,
      withBoxedValues: true,
      withDate: true,
      withMap: true,
      withSet: true,
      withNullPrototype: true,
      withSparseArray: true,
      withTypedArray: true,
      stringUnit: 'binary',
    });
    const property = fc.property(fc.constantFrom(...places), anything, expectNoRawError);
    await fc.assert(property, { numRuns: shortOrLong(1500, 100_000) });
  });

  test('is named, but not shown', async () => {
    expect(String((await onClient('await', { anyOf: ['a', ['b', 5]] })).error)).toContain(
      'await: keys.anyOf[1][1] is a number: it must be a string',
    );
    expect(String((await onClient('resolve', 'k', 'v', 'secret')).error)).toMatch(
      /resolve: options is a string: it must be an object with options$/,
    );
    expect(() => library.textOf(undefined as never)).toThrow('no such key');
  });

  test.each([[undefined], [{}], [{ endpoints: 'wss://a' }], [{ endpoints: ['wss://a'], proxy: 5 }]])(
    'of connect is refused: %j',
    (options) => {
      expect(() => library.connect(options as never)).toThrow(FuturestoreError);
      expect(() => library.connectWithProfile(options as never)).toThrow(FuturestoreError);
    },
  );
});

test('collections, nulls and truthy flags that work without types are accepted', async () => {
  const { requests } = await onClient('subscribe', new Map([['a', 1]]).keys(), { signal: null });
  expect(requests).toMatchObject([{ kind: 'subscribe', patterns: ['a'] }]);
  expect((await onClient('await', new Set(['a']))).requests).toMatchObject([{ alternatives: [['a']] }]);
  expect((await onClient('resolve', 'k', 'v', { sensitive: 1 })).operations).toMatchObject([
    { sensitive: true },
  ]);
  for (const cause of [
    'SIGTERM',
    Object.assign(new Error('no'), { code: 'EPIPE' }),
    Object.assign(new Event('abort'), { mine: 1 }),
  ])
    expect((await onClient('close', cause)).outcome.state).toBe('fulfilled');
});

test('a null signal drops no option that is inherited or a getter, nor the message of an error', async () => {
  class Options {
    readonly signal = null;
    readonly #isFirst = true;
    get ifAbsent(): boolean {
      return this.#isFirst;
    }
  }
  const inheriting: unknown = Object.freeze(
    Object.assign(Object.create({ ifAbsent: true }), { signal: null }),
  );
  for (const options of [new Options(), inheriting])
    expect((await onClient('resolve', 'k', 'v', options)).operations).toMatchObject([
      { preconditions: { ifAbsent: true } },
    ]);
  // As `child_process` throws it.
  const error = Object.assign(new Error('make failed'), { signal: null });
  expect((await onClient('reject', 'k', error)).operations).toMatchObject([
    { rejection: { message: 'make failed' } },
  ]);
});

test('lock refuses a callback, with advice', async () => {
  for (const rest of [[nothing], [{}, nothing], [undefined, nothing]]) {
    const { outcome, requests } = await onClient('lock', 'k', ...rest);
    expect(outcome.error).toMatchObject({
      code: 'INVALID_ARGUMENT',
      message: expect.stringContaining('release()'),
    });
    expect(requests).toEqual([]);
  }
});

test('null for options, false for a signal, and the extra arguments of an array callback are accepted', async () => {
  for (const options of [null, { signal: false }])
    expect((await onClient('delete', 'k', options)).operations).toMatchObject([{ key: 'k' }]);
  const deleteOperation = library.deleteOperation as (key: string, ...rest: unknown[]) => unknown;
  expect(['a', 'b'].map(deleteOperation)).toMatchObject([{ key: 'a' }, { key: 'b' }]);
  expect((await onClient('delete', 'k', 0)).error).toMatchObject({ code: 'INVALID_ARGUMENT' });
  expect((await onClient('resolve', 'k', 'v', 5000)).error).toMatchObject({ code: 'INVALID_ARGUMENT' });
});

test('so are the extra arguments of other callbacks, but no number that is not an index', () => {
  const keys = ['a', 'b', 'c'];
  const deletions = keys.map((key) => ({ kind: 'delete', key, preconditions: {} }));
  const deleteOperation = library.deleteOperation as (key: string, ...rest: unknown[]) => unknown;
  expect(Array.from(new Set(keys), deleteOperation)).toEqual(deletions);
  expect(() => deleteOperation('a', 7)).toThrow('options is a number');
  for (const collection of [keys, new Set(keys), new Map(keys.entries())]) {
    const batch = new BatchBuilder();
    (collection as string[]).forEach(Reflect.get(batch, 'delete') as (key: string) => unknown, batch);
    expect(batch.operations).toEqual(deletions);
  }
  expect(library.touchOperation('k', 0)).toMatchObject({ ttlMs: 0 });
});

test.each([
  [new Error('disk full'), 'disk full'],
  [28, '28'],
  [null, ''],
])('the message %o of a rejection becomes text', async (message, text) => {
  expect((await onClient('reject', 'k', { code: 'NO', message })).operations).toMatchObject([
    { rejection: { code: 'NO', message: text } },
  ]);
});

test('a client accepts a null session, and a logger that is a function with the methods', async () => {
  const world = new World();
  const server = world.server('wss://a');
  const logger = Object.assign(() => undefined, { debug: nothing, info: vi.fn(), warn: nothing });
  const client = new Client({ endpoints: ['wss://a'], session: null as never, logger }, world);
  await world.settle();
  expect([client.state.kind, server.connection.of('open_session')]).toEqual(['connected', []]);
  expect(logger.info).toHaveBeenCalled();
  expect(() => new Client({ endpoints: ['wss://a'], logger: nothing as never }, world)).toThrow(
    'logger.debug',
  );
});

test('an error in a callback becomes a warning of the process, unless there is a logger', async () => {
  const warnings = spyOnWarnings();
  const world = new World();
  world.server('wss://a');
  const logger = { debug: nothing, info: nothing, warn: vi.fn() };
  const onStateChange = (): void => {
    throw new Error('a bug');
  };
  world.client({ onStateChange, logger });
  world.client({ onStateChange: false as never });
  await world.settle();
  expect(logger.warn).toHaveBeenCalled();
  expect(warnings()).toEqual([]);
  world.client({ onStateChange });
  await world.settle();
  expect(warnings()).toContainEqual(expect.stringMatching(/onStateChange.*a bug/));
});

describe('an option', () => {
  const snakeCase = (name: string): string =>
    name.replaceAll(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`);
  /** The fields of these are data or methods, not options. */
  const isOption = ({ call, path }: (typeof places)[number]): boolean =>
    /[A-Z]/.test(path.at(-1) ?? '') && !['textOf', 'revoke'].includes(call.method);

  test('in another spelling is refused by every method, and nothing is sent', async () => {
    const options = places.filter(isOption);
    expect(options.length).toBeGreaterThan(100);
    for (const { call, path } of options) {
      const values = changed(call.values, path, ([name, value]) => [snakeCase(name), value]);
      const { error, requests } = await attempt({ ...call, values });
      expect({ error, requests }, `${call.method} ${path.join('.')}`).toMatchObject({
        error: { code: 'INVALID_ARGUMENT' },
        requests: [],
      });
    }
  });

  test.each(['sealed_for', 'sealed-for', 'SealedFor'])(
    '%s is refused with the right spelling',
    async (name) => {
      const { error } = await onClient('resolve', 'k', 'secret', { [name]: ['web1'] });
      expect(String(error)).toContain(`resolve: options has the unknown option "${name}": write sealedFor`);
    },
  );

  test.each(['sealedFor', 'sealed_for'])('%s never lets a batch store plain text', async (name) => {
    const sealed = { [name]: ['web1'] };
    for (const values of [
      [(batch: BatchBuilder) => batch.resolve('k', 'secret', sealed)],
      [[{ ...prepared, ...sealed }]],
      [[prepared], sealed],
    ])
      expect(await onClient('batch', ...values)).toMatchObject({
        error: { code: 'INVALID_ARGUMENT' },
        requests: [],
      });
  });

  test('in another spelling is refused when connecting', () => {
    expect(() => library.connectWithProfile('profile.yaml', { token_file: 't' } as never)).toThrow(
      'write tokenFile',
    );
    expect(() => library.connect({ endpoints: [], readers_ca: '' } as never)).toThrow('write readersCa');
  });

  /** Data, of which programs may pass on more than the library needs, and objects with methods. */
  const openEnded = new Set([
    'acceptStreams 0',
    'announceWait 1',
    'batch 1.name',
    'restore 0',
    'revoke 0',
    'rightsOf 1',
    'subscribe 1.from',
    'textOf 0',
  ]);
  const isClosed = ({ call, path }: (typeof places)[number]): boolean =>
    !path.some((_, at) => openEnded.has(`${call.method} ${path.slice(0, at + 1).join('.')}`)) &&
    !/^(logger|serverMemory|session|seen|parameters|fixed|begins|rejection)$/.test(path.at(-1) ?? '');

  test.each([1, undefined])(
    'that is unknown is refused by every method, and nothing is sent: %s',
    async (colour) => {
      let count = 0;
      for (const { call, path } of places.filter(isClosed)) {
        let isOptions = false;
        const values = changed(call.values, path, ([name, value]) => {
          isOptions = hasParts(value) && !Array.isArray(value) && value !== run && !('json' in value);
          return [name, { ...(value as object), colour }];
        });
        if (!isOptions) continue;
        count += 1;
        const { error, requests } = await attempt({ ...call, values });
        expect({ error, requests }, `${call.method} ${path.join('.')}`).toMatchObject({
          error: { code: 'INVALID_ARGUMENT', message: expect.stringContaining('unknown option "colour"') },
          requests: [],
        });
      }
      expect(count).toBeGreaterThan(80);
    },
  );

  test('that is unknown is refused with advice', async () => {
    const errorOf = async (options: object): Promise<string> =>
      String((await onClient('declare', 'k', options)).error);
    expect(await errorOf({ deadline: 5, deadlineMs: 5 })).toContain(
      'use deadlineMs, a number of milliseconds',
    );
    expect(await errorOf({ colour: 'red' })).toContain('declare accepts only ifRevision,');
  });

  test.each([undefined, null])(
    'that is a condition is refused by every method if it is %s',
    async (missing) => {
      const conditional = places.filter(({ path }) => Object.hasOwn(conditions, path.at(-1) ?? ''));
      expect(conditional.length).toBeGreaterThan(50);
      for (const { call, path } of conditional) {
        const values = changed(call.values, path, ([name]) => [name, missing]);
        const { error, requests } = await attempt({ ...call, values });
        expect({ error, requests }, `${call.method} ${path.join('.')}`).toMatchObject({
          error: { code: 'INVALID_ARGUMENT', message: expect.stringContaining('check the value first') },
          requests: [],
        });
      }
    },
  );
});

describe('reject', () => {
  const withCode = (code: unknown): Error => Object.assign(new Error('no disk'), { code, signal: 'SIGTERM' });

  test.each<[string, unknown[], string, string]>([
    ['a string', ['no disk'], 'REJECTED', 'no disk'],
    ['an error', [new TypeError('no disk')], 'REJECTED', 'no disk'],
    ["an error's code", [withCode('ENOSPC')], 'ENOSPC', 'no disk'],
    ['no numeric code', [withCode(28)], 'REJECTED', 'no disk'],
    ['no code of another form', [withCode('no-disk')], 'REJECTED', 'no disk'],
    ['the code of the options', [withCode('ENOSPC'), { code: 'FULL' }], 'FULL', 'no disk'],
    ['an error of another realm', [runInNewContext('new Error("no disk")')], 'REJECTED', 'no disk'],
    [
      'the parts of an aggregate',
      [new AggregateError([new Error('a'), new Error('b')], '')],
      'REJECTED',
      'a, b',
    ],
    ['options', [{ code: 'FULL', message: 'no disk' }], 'FULL', 'no disk'],
    ['half a surrogate pair', ['\ud800'], 'REJECTED', '\ufffd'],
    ['the start of a long message', [new Error('é'.repeat(3000))], 'REJECTED', `${'é'.repeat(2046)}…`],
  ])('sends %s, alone and in a batch', async (_what, values, code, message) => {
    const inBatch = (batch: BatchBuilder): unknown => batch.reject('k', ...(values as [string]));
    for (const { outcome, operations } of [
      await onClient('reject', 'k', ...values),
      await onClient('batch', inBatch),
    ]) {
      expect(outcome.state).toBe('fulfilled');
      expect(operations).toMatchObject([{ rejection: { code, message } }]);
    }
  });

  test('keeps the conditions of options that look like an error', async () => {
    const { operations } = await onClient('reject', 'k', {
      name: 'Error',
      message: 'no',
      ifRevision: 1,
      ttlMs: 5,
    });
    expect(operations).toMatchObject([
      { preconditions: { ifRevision: 1 }, ttlMs: 5, rejection: { message: 'no' } },
    ]);
  });

  test('refuses a condition without a value in options that look like an error', async () => {
    const options = { name: 'Error', message: 'no', ifGeneration: undefined };
    expect(await onClient('reject', 'k', options)).toMatchObject({
      error: { code: 'INVALID_ARGUMENT' },
      requests: [],
    });
  });

  test('takes options after the reason', async () => {
    expect((await onClient('reject', 'k', 'no', { ttlMs: 5 })).operations).toMatchObject([{ ttlMs: 5 }]);
    const { error } = await onClient('reject', 'k', new Error('no'), { signal: AbortSignal.abort() });
    expect(error).toMatchObject({ code: 'CANCELLED' });
  });
});
