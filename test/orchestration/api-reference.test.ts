/** Checks `futurestore/orchestration` against its reference page, with a real server, orchestrator and relay in this process. */
import { readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest';
import { FuturestoreError, takeTurn } from '../../src/client/index.ts';
import type { Client } from '../../src/client/index.ts';
import {
  InvalidPlanError,
  Orchestration,
  OrchestrationError,
  planDirectory,
} from '../../src/orchestration/index.ts';
import type {
  Notice,
  OrchestrationOptions,
  Preview,
  RefusalReason,
  RunAddress,
  RunReference,
  RunStatus,
  ScheduleRequest,
} from '../../src/orchestration/index.ts';
import { planOfWork } from '../../src/orchestration/plans/engine/index.ts';
import { readPlanRun, writeNodeRecord, writePlanRun } from '../../src/orchestration/plans/records/index.ts';
import { scheduleKey, nodeRecordKey, planRunKey, publicationKey } from '../../src/protocol/keys/index.ts';
import type { NodeRecord } from '../../src/orchestration/plans/model/index.ts';
import { makeOperatorKey } from '../../src/orchestration/work/index.ts';
import { Operator, write } from '../relay/support/operator.ts';
import { Site } from '../relay/support/site.ts';

const page = readFileSync('docs/reference/orchestration.md', 'utf8');
const documentedCodes = new Map(
  [...page.matchAll(/^\| `([a-z_]+)` \| `([A-Z_]+)` \|/gm)].map(([, reason, code]) => [reason, code]),
);

let operator: Operator;
let api: Orchestration;
/** Has no permission for plans. */
let guest: Orchestration;

const apiOf = (client: Client, options: OrchestrationOptions = {}): Orchestration =>
  new Orchestration(client, {
    plans: planDirectory(operator.local()),
    timeoutMs: 50_000,
    onNotice: () => undefined,
    ...options,
  });

beforeAll(async () => {
  operator = await Operator.start({
    limits: { publishedRunsMax: 2 },
    access: {
      policies: { all: [{ allow: ['*'], on: '**' }], guest: [{ allow: ['get'], on: 'public/**' }] },
      bindings: [
        { realm: 'agents', principal: 'web1', policies: ['all'] },
        { realm: 'agents', principal: 'guest', policies: ['guest'] },
      ],
    },
  });
  await operator.relay({ take: ['command', 'script', 'task'] });
  api = apiOf(operator.client);
  guest = apiOf(operator.site.connect(await operator.site.certificateOf('guest')));
  write(
    operator.local('modules/shop/tasks/login.sh'),
    `#!/bin/sh\necho '{"user":"a","_sensitive":"b"}'\n`,
    0o755,
  );
});
afterAll(() => operator.close());

let nameCount = 0;
const newName = (): string => `name${(nameCount += 1)}`;
const hourMs = 3_600_000;
const parameters = { word: 'given' };

const echoOn = (targets: string): string => `{ name: echo, command: echo $word, targets: '${targets}' }`;
const echo = echoOn('web1');
const failing = '{ name: fail, command: /bin/false, targets: web1 }';
const misspelled = '{ name: a, comand: echo, targets: web1 }';
const refusedByNode = '{ name: a, agent: true, targets: web1 }';
const gate = '{ name: gate, approve: Ready? }';
const twoGates = `${gate}, { name: other, approve: Sure?, require: [] }`;
const ruledGate = (requester = true): string =>
  `{ name: gate, approve: { question: Ready?, requester: ${requester} } }, ${echo}`;

/** Writes a plan, and returns its name. */
const plan = (steps = echo, name = newName(), directory = 'orchestration'): string => {
  const word = "word: { type: 'Enum[default, given]', default: default }";
  write(
    operator.local(directory, `${name}.yaml`),
    `{ publish: true, parameters: { ${word} }, steps: [${steps}] }`,
  );
  return name;
};
const published = async (steps = echo): Promise<string> => {
  const name = plan(steps);
  await api.publish(name);
  return name;
};
const directoryOfOnePlan = (): string => {
  const directory = newName();
  plan(echo, newName(), directory);
  return directory;
};
/** Writes the record of a node whose relay never answers. */
const node = async (record: Partial<NodeRecord> = {}, name = newName()): Promise<string> => {
  const value = writeNodeRecord({ version: '1', takes: ['command'], variables: {}, start: '1', ...record });
  await operator.client.resolve(nodeRecordKey(name), value, { supersede: true });
  return name;
};
/** Prepares something for a node, which then stops accepting commands. */
const beforeNodeRefuses = async <T>(prepare: (steps: string) => Promise<T>): Promise<T> => {
  const name = await node();
  const prepared = await prepare(echoOn(name));
  await node({ takes: [] }, name);
  return prepared;
};

const followUntil = async (
  run: RunReference | Promise<RunAddress>,
  isReached: (status: RunStatus) => boolean,
): Promise<RunStatus> => {
  for await (const status of api.follow(await run)) if (isReached(status)) return status;
  throw new Error('the run finished without reaching that status');
};
const finished = (run: RunReference | Promise<RunAddress>): Promise<RunStatus> =>
  followUntil(run, ({ outcome }) => outcome !== undefined);
const ran = (steps = echo): Promise<RunStatus> => finished(api.start(plan(steps)));
const asking = (steps = gate, name = plan(steps)): Promise<RunStatus> =>
  followUntil(api.start(name), (status) => status.steps[0]?.asks !== undefined);
const askingByRule = async (requester = true): Promise<RunStatus> => {
  const run = await asking(ruledGate(requester));
  await expect.poll(() => api.questions(run)).toHaveLength(1);
  return run;
};
const cancelled = async (run: RunAddress | Promise<RunAddress>): Promise<RunAddress> => api.cancel(await run);
const printed = async (run: Promise<RunAddress>): Promise<readonly string[]> =>
  (await api.output(await finished(run))).outputs.map(({ text }) => text);
const storedRun = async ({ plan: name, run }: RunAddress) => {
  const read = readPlanRun((await operator.client.get(planRunKey(name, run)))?.value ?? new Uint8Array());
  if (!read.ok) throw new Error(read.problem);
  return read.value;
};
const windowHours = async (run: Promise<RunAddress>): Promise<number> =>
  Math.round((((await storedRun(await run)).untilMs ?? 0) - Date.now()) / hourMs);
const failedRequest = async (): Promise<RunStatus> => finished(api.startPublished(await published(failing)));

/** A run whose work has a signature of its own, which only the command can add. */
const signedRun = async (): Promise<RunStatus> => {
  const work = {
    kind: 'command',
    command: '/bin/false',
    signed: { text: '{}', key: 'ops', signature: 'AA' },
  } as const;
  const run = { plan: newName(), run: newName() };
  const value = writePlanRun({ plan: planOfWork(run.plan, work, ['web1'], {}), noop: false, skip: [] });
  await operator.client.resolve(planRunKey(run.plan, run.run), value);
  return finished(run);
};

const schedule = (request: Partial<ScheduleRequest> = {}): ScheduleRequest => ({
  name: newName(),
  plan: plan(),
  zone: 'UTC',
  begins: { kind: 'once', atMs: Date.now() + hourMs },
  ...request,
});
const scheduled = async (request: Partial<ScheduleRequest> = {}): Promise<string> =>
  (await api.addSchedule(schedule(request))).name;
const runScheduled = async (request: Partial<ScheduleRequest> = {}): Promise<RunAddress> =>
  api.runSchedule(await scheduled(request));
const listedSchedule = async (name: string) => (await api.listSchedules()).find((one) => one.name === name);

/** Stores a record that this version cannot read, and returns its name. */
const unreadable = async (keyOf: (name: string) => string): Promise<string> => {
  const name = newName();
  await operator.client.resolve(keyOf(name), { json: { fromNewerVersion: true } });
  return name;
};

/** Lets web1 take a new turn, and returns the turn's name. */
const turnOfWeb1 = async (state: 'in use' | 'kept'): Promise<string> => {
  const { client } = operator;
  const name = newName();
  const turn = await takeTurn(
    { node: 'web1', turn: name, atMost: 1 },
    {
      get: (key) => client.get(key),
      batch: (operations) => client.batch(operations),
      write: () => Promise.reject(new Error('batch is used instead')),
      settled: (key, leastGeneration, signal) =>
        client.await(key, { leastGeneration, ...(signal && { signal }) }),
      pause: (ms, signal) => sleep(ms, undefined, { signal }),
    },
  );
  if (state === 'kept') await turn.keep('it broke');
  return name;
};

/** Returns what `confirm` received, after checking that its error prevented the run. */
const declined = async (
  call: (options: { confirm: (preview: Preview) => Promise<void> }) => Promise<unknown>,
): Promise<Preview | undefined> => {
  const confirm = vi.fn<(preview: Preview) => Promise<void>>().mockRejectedValue(new Error('declined'));
  const runIds = async (): Promise<readonly string[]> => (await api.list()).map(({ run }) => run);
  const before = await runIds();
  await expect(call({ confirm })).rejects.toThrow('declined');
  expect(before).toEqual(expect.arrayContaining([...(await runIds())]));
  return confirm.mock.lastCall?.[0];
};

/** A plan whose older run waits for an approval, and whose newest run has failed. */
const withOlderRun = async (): Promise<string> => {
  const { plan: name } = await askingByRule();
  await finished(api.start(plan(`${echo}, ${failing}`, name), { parameters }));
  return name;
};

/** Performs an action on a subject, and then reads its effect. */
const effect = async <T>(
  subject: T | Promise<T>,
  act: (subject: T) => Promise<unknown>,
  read: (subject: T) => Promise<unknown>,
): Promise<unknown> => {
  await act(await subject);
  return read(await subject);
};
const rejection = (call: Promise<unknown>): Promise<unknown> =>
  call.then(
    () => 'no error',
    (error: unknown) => error,
  );
const containing = (text: string): unknown => expect.stringContaining(text);
const including = (item: object): unknown => expect.arrayContaining([expect.objectContaining(item)]);
const missingRun = { plan: 'missing', run: 'missing' };

type Call = () => Promise<unknown>;

interface MethodCases {
  /** A well-formed call. Whatever it names in the store does not exist. */
  readonly call: (orchestration: Orchestration) => Promise<unknown>;
  /** Each title starts with the options that its case checks, if any. */
  readonly results: Readonly<Record<string, readonly [Call, expected: unknown]>>;
  /** `call` stands for the call above. */
  readonly errors?: Partial<Record<RefusalReason, 'call' | Call | readonly Call[]>>;
}

/** The errors of every method that compiles a plan from the plan source. */
const compileErrors = (compile: (name: string) => Promise<unknown>): NonNullable<MethodCases['errors']> => ({
  invalid_request: () => compile('missing'),
  invalid_plan: [misspelled, echoOn('missing'), `${refusedByNode}, ${echoOn('missing')}`].map(
    (steps) => () => compile(plan(steps)),
  ),
});

/** Publishing does not check whether the nodes accept the work: each request does. */
const targetErrors = (compile: (name: string) => Promise<unknown>): NonNullable<MethodCases['errors']> => ({
  ...compileErrors(compile),
  unfit_nodes: [
    () => compile(plan(refusedByNode)),
    async () =>
      compile(
        plan(
          `{ name: a, command: /bin/true, run_as: shop, targets: ${await node({ version: '0.4.2942' })} }`,
        ),
      ),
  ],
});

/** The errors of every request for a published plan. */
const requestErrors = (
  method: 'startPublished' | 'previewPublished',
): NonNullable<MethodCases['errors']> => ({
  not_found: 'call',
  invalid_request: () => api[method]('a/b'),
  invalid_plan: async () => api[method](await published(), { parameters: { word: 'other' } }),
  unfit_nodes: async () => api[method](await beforeNodeRefuses(published)),
  not_permitted: async () => guest[method](await published()),
  unreadable: async () => api[method](await unreadable(publicationKey)),
  unanswered: async () => {
    const withoutOrchestrator = await Site.start();
    onTestFinished(() => withoutOrchestrator.close());
    const client = withoutOrchestrator.connect();
    // With a short timeoutMs instead, another request could time out on a busy machine.
    vi.spyOn(client, 'await').mockRejectedValue(new FuturestoreError('TIMED_OUT', 'no value'));
    return apiOf(client)[method]('any');
  },
});

const answerErrors = (method: 'approve' | 'refuse'): NonNullable<MethodCases['errors']> => ({
  not_found: 'call',
  invalid_request: async () => api[method](await asking(twoGates)),
  no_question: [
    async () => api[method](await ran()),
    async () => api[method](await asking(), { step: 'other' }),
  ],
  answer_ignored: async () => api[method](await askingByRule(false)),
});

const methods: Readonly<Record<keyof Orchestration, MethodCases>> = {
  check: {
    call: (one) => one.check(plan()),
    results: {
      'parameters: are filled in': [
        () => api.check(plan(), { parameters }),
        { sound: true, steps: [{ name: 'echo', targets: ['web1'], work: containing('given') }] },
      ],
      'compile: asks for catalogs unless it is false': [
        async () => {
          const name = plan(
            `{ name: a, agent: true, targets: ${await node({ takes: ['agent'], classes: 'server' })} }`,
          );
          const onNotice = ({ kind, text }: Notice): void => {
            if (kind === 'progress') throw new Error(text);
          };
          const interrupted = apiOf(operator.client, { onNotice });
          return [
            await interrupted.check(name, { compile: false }),
            await rejection(interrupted.check(name)),
          ];
        },
        [{ sound: true }, { message: 'Compiling 1 catalog on the Puppet server.' }],
      ],
    },
    errors: targetErrors((name) => api.check(name)),
  },
  start: {
    call: (one) => one.start(plan()),
    results: {
      'parameters: reach the node': [() => printed(api.start(plan(), { parameters })), ['given\n']],
      'noop: executes nothing': [
        () => finished(api.start(plan(failing), { noop: true })),
        { noop: true, outcome: 'ok' },
      ],
      'from: skips earlier steps': [
        () => printed(api.start(plan(`${gate}, ${echo}`), { from: 'echo' })),
        ['default\n'],
      ],
      'beside: is stored with the run': [
        async () => storedRun(await api.start(plan(), { beside: true })),
        { beside: true },
      ],
      'skip: skips a step': [
        () => finished(api.start(plan(`${echo}, ${failing}`), { skip: ['fail'] })),
        { outcome: 'ok' },
      ],
      'windowMs: limits the run': [() => windowHours(api.start(plan(gate), { windowMs: 2 * hourMs })), 2],
    },
    errors: {
      ...targetErrors((name) => api.start(name)),
      invalid_request: [
        () => api.start('missing'),
        () => api.start(plan(), { from: 'missing' }),
        () => api.start(plan(), { skip: ['echo'] }),
        () => api.start(plan(), { windowMs: 0 }),
      ],
      approval_required: () => api.start(plan(ruledGate()), { skip: ['gate'] }),
    },
  },
  publish: {
    call: (one) => one.publish(plan()),
    results: {
      'adds a plan': [
        () => api.publish(plan()),
        [{ change: 'added', version: 1, proof: { nodes: ['web1'] } }],
      ],
      'keeps an unchanged plan': [
        async () => api.publish(await published()),
        [{ change: 'unchanged', version: 1, differences: [] }],
      ],
      'fixed, nodes, beside, commit: are stored': [
        () =>
          effect(
            plan(),
            (name) =>
              api.publish(name, { fixed: parameters, nodes: ['web*'], beside: true, commit: 'abc1234' }),
            (name) => api.showPublished(name),
          ),
        { fixed: parameters, nodes: ['web*'], beside: true, commit: 'abc1234', parameters: [] },
      ],
      'prune: withdraws other plans': [
        () =>
          effect(
            published(),
            () => api.publish(directoryOfOnePlan(), { prune: true }),
            (name) => rejection(api.showPublished(name)),
          ),
        { reason: 'not_found' },
      ],
      'force: writes a new version': [
        async () => api.publish(await published(), { force: true }),
        [{ change: 'replaced', version: 2 }],
      ],
      'key: signs the plan': [
        async () => {
          const key = { name: 'ops', privateKey: makeOperatorKey().privateKey, validForMs: 2 * hourMs };
          const signature = (await api.publish(plan(), { key }))[0]?.signature;
          return [signature?.key, Math.round((Date.parse(signature?.until ?? '') - Date.now()) / hourMs)];
        },
        ['ops', 2],
      ],
    },
    errors: compileErrors((name) => api.publish(name)),
  },
  compare: {
    call: (one) => one.compare(plan()),
    results: {
      'fixed: is a difference': [
        async () => api.compare(await published(), { fixed: parameters }),
        [{ change: 'replaced', version: 1 }],
      ],
      'nodes: is a difference': [
        async () => api.compare(await published(), { nodes: ['web*'] }),
        [{ change: 'replaced', version: 1 }],
      ],
      'beside: is a difference': [
        async () => api.compare(await published(), { beside: true }),
        [{ differences: [{ what: 'queue', lines: ['+ beside'] }] }],
      ],
      'prune: withdraws nothing': [
        async () => {
          const name = await published();
          const outcomes = await api.compare(directoryOfOnePlan(), { prune: true });
          return [outcomes.find((one) => one.plan === name), await api.showPublished(name)];
        },
        [{ change: 'withdrawn' }, { version: 1 }],
      ],
    },
    errors: compileErrors((name) => api.compare(name)),
  },
  listPublished: {
    call: (one) => one.listPublished(),
    results: {
      'lists the plans': [
        () => api.publish(plan(echo, 'listed')).then(() => api.listPublished()),
        including({ plan: 'listed', version: 1, by: 'web1' }),
      ],
    },
  },
  showPublished: {
    call: (one) => one.showPublished('missing'),
    results: {
      'has the parameters': [
        async () => api.showPublished(await published()),
        { parameters: [{ name: 'word', type: containing('Enum') }] },
      ],
    },
    errors: {
      not_found: 'call',
      invalid_request: () => api.showPublished('*'),
      unreadable: async () => api.showPublished(await unreadable(publicationKey)),
    },
  },
  withdraw: {
    call: (one) => one.withdraw('missing'),
    results: {
      'refuses new runs, and lets those in progress continue': [
        async () => {
          const run = await api.startPublished(
            await published(`${echo.replace('echo $word', '/bin/sleep 0.2')}, ${failing}`),
          );
          await api.withdraw(run.plan);
          return [await rejection(api.startPublished(run.plan)), await finished(run)];
        },
        [{ reason: 'not_found' }, { steps: [{ status: 'changed' }, { status: 'failed' }] }],
      ],
    },
    errors: { not_found: 'call', invalid_request: () => api.withdraw('*') },
  },
  previewPublished: {
    call: (one) => one.previewPublished('missing'),
    results: {
      'parameters: are filled in': [
        async () => api.previewPublished(await published(), { parameters }),
        {
          version: 1,
          nodes: ['web1'],
          nodeCount: 1,
          stepCount: 1,
          isShortened: false,
          steps: [{ work: containing('given') }],
        },
      ],
      'noop: changes nothing': [
        async () => api.previewPublished(await published(), { noop: true }),
        { nodes: ['web1'], stepCount: 1 },
      ],
    },
    errors: requestErrors('previewPublished'),
  },
  startPublished: {
    call: (one) => one.startPublished('missing'),
    results: {
      'parameters: reach the node': [
        async () => printed(api.startPublished(await published(), { parameters })),
        ['given\n'],
      ],
      'noop: executes nothing': [
        async () => finished(api.startPublished(await published(failing), { noop: true })),
        { noop: true, outcome: 'ok' },
      ],
      'windowMs: limits the run': [
        async () => windowHours(api.startPublished(await published(), { windowMs: 2 * hourMs })),
        2,
      ],
      'idempotencyKey: starts one run': [
        () =>
          effect(
            published(),
            (name) => Promise.all([1, 2].map(() => api.startPublished(name, { idempotencyKey: 'a' }))),
            (name) => api.list(name),
          ),
        [{ by: 'web1' }],
      ],
    },
    errors: {
      ...requestErrors('startPublished'),
      key_reused: () =>
        effect(
          published(),
          (name) => api.startPublished(name, { idempotencyKey: 'a' }),
          (name) => api.startPublished(name, { idempotencyKey: 'a', noop: true }),
        ),
      too_many_requests: async () => {
        const name = await published(echoOn(await node()));
        for (let count = 0; count < 3; count += 1) await api.startPublished(name);
      },
    },
  },
  status: {
    call: (one) => one.status(missingRun),
    results: {
      'finds a run by its id': [
        async () => api.status((await asking()).run),
        { outcome: undefined, steps: [{ asks: 'Ready?' }] },
      ],
      'a name selects the newest run': [
        async () => api.status(await withOlderRun()),
        { outcome: 'failed', cause: containing('fail'), endedAtMs: expect.any(Number) as unknown },
      ],
    },
    errors: { not_found: 'call', invalid_request: () => api.status('a b') },
  },
  follow: {
    call: (one) => one.follow(missingRun).next(),
    results: {
      'a name selects the newest run': [
        async () => api.follow(await withOlderRun()).next(),
        { value: { outcome: 'failed' } },
      ],
      'signal: stops following, but not the run': [
        async () => {
          const [run, stop] = [await asking(), new AbortController()];
          const statuses = api.follow(run, { signal: stop.signal });
          await statuses.next();
          stop.abort();
          return [await rejection(statuses.next()), await api.status(run)];
        },
        [{ code: 'CANCELLED' }, { outcome: undefined }],
      ],
      'throws if the client is closed': [
        async () => {
          const client = operator.site.connect();
          const statuses = apiOf(client).follow(await asking());
          await statuses.next();
          await client.close();
          return rejection(statuses.next());
        },
        { code: 'CONNECTION_CLOSED' },
      ],
    },
    errors: { not_found: 'call' },
  },
  list: {
    call: (one) => one.list(),
    results: {
      'has the newest run first': [
        async () => (await api.list(await withOlderRun())).map(({ outcome }) => outcome),
        ['failed', undefined],
      ],
    },
    errors: { invalid_request: () => api.list('a b') },
  },
  questions: {
    call: (one) => one.questions(missingRun),
    results: {
      'a name selects the run in progress': [
        async () => api.questions(await withOlderRun()),
        [{ step: 'gate', text: 'Ready?', steps: [{ name: 'gate' }, { targets: ['web1'] }] }],
      ],
    },
    errors: { not_found: 'call' },
  },
  approve: {
    call: (one) => one.approve(missingRun),
    results: {
      'a name selects the run in progress': [async () => api.approve(await withOlderRun()), 'gate'],
      'step: selects one of several': [
        () =>
          effect(
            asking(twoGates),
            (run) => api.approve(run, { step: 'other' }),
            (run) => api.status(run),
          ),
        { steps: [{ asks: 'Ready?' }, { status: 'unchanged' }] },
      ],
      'question: approves what was shown': [
        () =>
          effect(
            askingByRule(),
            async (run) => api.approve(run, { question: (await api.questions(run))[0]?.question ?? 0 }),
            finished,
          ),
        { outcome: 'ok' },
      ],
    },
    errors: {
      ...answerErrors('approve'),
      run_changed: async () => api.approve(await askingByRule(), { question: 1 }),
    },
  },
  refuse: {
    call: (one) => one.refuse(missingRun),
    results: {
      'a name selects the run in progress': [async () => api.refuse(await withOlderRun()), 'gate'],
      'step: selects one of several': [
        async () => api.refuse(await asking(twoGates), { step: 'other' }),
        'other',
      ],
      'reason: becomes the cause': [
        () => effect(asking(), (run) => api.refuse(run, { reason: 'not today' }), finished),
        { outcome: 'failed', cause: containing('not today') },
      ],
    },
    errors: answerErrors('refuse'),
  },
  cancel: {
    call: (one) => one.cancel(missingRun),
    results: {
      'a name selects the run in progress': [
        async () => api.cancel(await withOlderRun()),
        { cancelled: true },
      ],
      'reports a finished run': [async () => api.cancel((await ran()).plan), { cancelled: false }],
      'reason: becomes the cause': [
        () => effect(asking(), (run) => api.cancel(run, { reason: 'too late' }), finished),
        { outcome: 'cancelled', cause: 'cancelled by web1: too late' },
      ],
    },
    errors: { not_found: 'call' },
  },
  resume: {
    call: (one) => one.resume(missingRun),
    results: {
      'confirm: gets the remaining work of the newest run': [
        () => withOlderRun().then((name) => declined((options) => api.resume(name, options))),
        [{ name: 'fail', targets: ['web1'], author: 'web1' }],
      ],
      'confirm: is called for a published plan': [
        () => failedRequest().then((run) => declined((options) => api.resume(run, options))),
        [{ name: 'fail' }],
      ],
      'windowMs: limits the run': [
        async () => windowHours(api.resume(await ran(failing), { windowMs: 2 * hourMs })),
        2,
      ],
      'beside: is stored with the run': [
        async () => storedRun(await api.resume(await ran(failing), { beside: true })),
        { beside: true },
      ],
      'windowMs: limits the run of a published plan': [
        async () => windowHours(api.resume(await failedRequest(), { windowMs: 2 * hourMs })),
        2,
      ],
      'idempotencyKey: starts one run': [
        () =>
          effect(
            failedRequest(),
            (run) => Promise.all([1, 2].map(() => api.resume(run, { idempotencyKey: 'a' }))),
            async (run) => (await api.list(run.plan)).length,
          ),
        2,
      ],
    },
    errors: {
      not_found: 'call',
      invalid_request: async () => api.resume(await ran(failing), { idempotencyKey: 'a' }),
      still_running: async () => api.resume(await asking()),
      nothing_to_resume: async () => api.resume(await ran()),
      unfit_nodes: async () =>
        api.resume(await beforeNodeRefuses((steps) => cancelled(api.start(plan(steps))))),
      signed_work: async () => api.resume(await signedRun()),
      run_changed: async () => {
        const run = await ran(failing);
        const changed = writePlanRun({ ...(await storedRun(run)), noop: true });
        await operator.client.resolve(planRunKey(run.plan, run.run), changed, { supersede: true });
        return api.resume(run);
      },
      plan_replaced: [
        () =>
          effect(
            failedRequest(),
            (run) => api.publish(plan(echo, run.plan)),
            (run) => api.resume(run),
          ),
        () =>
          effect(
            failedRequest(),
            (run) => api.withdraw(run.plan).then(() => api.publish(plan(echo, run.plan))),
            (run) => api.resume(run),
          ),
      ],
    },
  },
  rerun: {
    call: (one) => one.rerun('missing'),
    results: {
      'repeats the last step': [
        () => finished(api.start(plan(), { parameters })).then(() => printed(api.rerun(['web1']))),
        ['given\n'],
      ],
      'confirm: gets that step': [
        () => ran().then(() => declined((options) => api.rerun('web1', options))),
        [{ name: 'echo', author: 'web1' }],
      ],
    },
    errors: {
      invalid_request: 'call',
      not_found: async () => api.rerun(await node()),
      signed_work: () => signedRun().then(() => api.rerun('web1')),
      approval_required: () =>
        effect(askingByRule(), (run) => api.approve(run), finished).then(() => api.rerun('web1')),
    },
  },
  startRerunWait: {
    call: (one) => one.startRerunWait({ from: 'web3', consumers: 'missing' }),
    results: {
      'from, consumers, timeoutMs: are those of the step': [
        async () =>
          (
            await storedRun(
              await api.startRerunWait({ from: ['gone', 'web*'], consumers: 'web1', timeoutMs: 9000 }),
            )
          ).plan.steps,
        [{ work: { producers: ['gone', 'web1'], consumers: ['web1'] }, timeoutMs: 9000 }],
      ],
      'fails while reruns are off': [
        () => finished(api.startRerunWait({ from: 'web1' })),
        { outcome: 'failed', cause: containing('reruns are off') },
      ],
    },
    errors: {
      invalid_request: [
        () => api.startRerunWait({ from: 'missing*' }),
        () => api.startRerunWait({ from: [] }),
      ],
    },
  },
  output: {
    call: (one) => one.output(missingRun),
    results: {
      'a name selects the newest run': [
        async () => api.output(await withOlderRun()),
        { outputs: including({ step: 'echo', text: 'given\n' }), offlineNodes: [], runningNodes: [] },
      ],
      'includes what a check printed': [
        async () =>
          api.output(
            await ran(
              '{ name: a, command: echo deployed, check: { command: echo unhealthy; exit 1 }, targets: web1 }',
            ),
          ),
        { outputs: [{ text: 'deployed\n' }, { phase: 'check', text: 'unhealthy\n' }] },
      ],
      'nodes: selects among the targets': [
        async () =>
          api.output(
            await cancelled(
              followUntil(
                api.start(plan(echoOn(`web1, ${await node()}`))),
                ({ steps }) => steps[0]?.targets[0]?.status === 'changed',
              ),
            ),
            { nodes: 'web*' },
          ),
        { outputs: [{ node: 'web1', text: 'default\n' }], offlineNodes: [] },
      ],
    },
    errors: {
      not_found: 'call',
      invalid_request: async () => api.output(await ran(), { nodes: ['missing'] }),
    },
  },
  taskResults: {
    call: (one) => one.taskResults(missingRun),
    results: {
      'showSensitive: reveals _sensitive': [
        async () => {
          const run = await ran('{ name: a, task: shop::login, targets: web1 }');
          return [...(await api.taskResults(run)), ...(await api.taskResults(run, { showSensitive: true }))];
        },
        [containing('redacted'), 'b'].map((shown) => ({
          step: 'a',
          node: 'web1',
          value: { user: 'a', _sensitive: shown },
        })),
      ],
    },
    errors: { not_found: 'call' },
  },
  events: {
    call: (one) => one.events(),
    results: {
      'after, limit: select a page': [
        async () => {
          for (let count = 0; count < 2; count += 1) await cancelled(asking());
          const { events } = await api.events({ after: 'start', limit: 1 });
          return api.events({ after: events[0]?.id, limit: 2 });
        },
        { events: [{ number: 2 }, { number: 3 }], missed: 0, isRewound: false },
      ],
    },
    errors: { invalid_request: [() => api.events({ after: 'yesterday' }), () => api.events({ limit: 0 })] },
  },
  selectNodes: {
    call: (one) => one.selectNodes('missing'),
    results: {
      'accepts a list': [async () => api.selectNodes(['web*', await node({}, 'db1')]), ['web1', 'db1']],
    },
    errors: { invalid_request: 'call' },
  },
  addSchedule: {
    call: (one) => one.addSchedule(schedule()),
    results: {
      'name, begins, zone: define the schedule': [
        () =>
          api
            .addSchedule(
              schedule({
                name: 'yearly',
                zone: 'Asia/Tokyo',
                begins: { kind: 'again', calendar: '0 12 1 6 *' },
              }),
            )
            .then(({ name, nextMs = 0 }) => [name, new Date(nextMs).toISOString()]),
        ['yearly', containing('-06-01T03:00')],
      ],
      'plan, parameters: define its runs': [() => printed(runScheduled({ parameters })), ['given\n']],
      'windowMs: limits its runs': [() => windowHours(runScheduled({ windowMs: 2 * hourMs })), 2],
      'noop: executes nothing': [
        () => finished(runScheduled({ plan: plan(failing), noop: true })),
        { noop: true, outcome: 'ok' },
      ],
      'beside: is stored with its runs': [
        async () => storedRun(await runScheduled({ beside: true })),
        { beside: true },
      ],
      'replace: overwrites a schedule': [
        async () => api.addSchedule(schedule({ name: await scheduled(), zone: 'Asia/Tokyo', replace: true })),
        { zone: 'Asia/Tokyo' },
      ],
      'published: requests the published plan': [
        async () =>
          storedRun(await runScheduled({ plan: await published(), published: true, parameters, noop: true })),
        { noop: true, publication: { version: 1, parameters } },
      ],
    },
    errors: {
      ...targetErrors((name) => scheduled({ plan: name })),
      name_taken: async () => scheduled({ name: await scheduled() }),
      not_found: () => scheduled({ published: true }),
    },
  },
  listSchedules: {
    call: (one) => one.listSchedules(),
    results: {
      'has the next time': [
        () => scheduled({ begins: { kind: 'once', atMs: 4e12 } }).then(listedSchedule),
        { nextMs: 4e12 },
      ],
    },
  },
  pauseSchedule: {
    call: (one) => one.pauseSchedule('missing'),
    results: {
      pauses: [
        () => effect(scheduled(), (name) => api.pauseSchedule(name), listedSchedule),
        { isPaused: true },
      ],
    },
    errors: { not_found: 'call', invalid_request: () => api.pauseSchedule('a b') },
  },
  resumeSchedule: {
    call: (one) => one.resumeSchedule('missing'),
    results: {
      resumes: [
        () =>
          effect(
            scheduled(),
            (name) => api.pauseSchedule(name).then(() => api.resumeSchedule(name)),
            listedSchedule,
          ),
        { isPaused: false },
      ],
    },
    errors: { not_found: 'call', invalid_request: () => api.resumeSchedule('a b') },
  },
  removeSchedule: {
    call: (one) => one.removeSchedule('missing'),
    results: {
      removes: [() => effect(scheduled(), (name) => api.removeSchedule(name), listedSchedule), undefined],
    },
    errors: {
      not_found: 'call',
      invalid_request: async () => api.removeSchedule(`${await scheduled()}/state`),
    },
  },
  runSchedule: {
    call: (one) => one.runSchedule('missing'),
    results: {
      'confirm: gets the steps': [
        () => scheduled().then((name) => declined((options) => api.runSchedule(name, options))),
        [{ name: 'echo', author: 'web1' }],
      ],
      'confirm: gets the steps of a published plan': [
        async () => {
          const name = await scheduled({ plan: await published(), published: true, parameters });
          return declined((options) => api.runSchedule(name, options));
        },
        [{ name: 'echo', targets: ['web1'], work: containing('given'), author: 'web1' }],
      ],
    },
    errors: {
      not_found: 'call',
      unreadable: async () => api.runSchedule(await unreadable(scheduleKey)),
      unfit_nodes: async () =>
        api.runSchedule(await beforeNodeRefuses((steps) => scheduled({ plan: plan(steps) }))),
      plan_replaced: async () => {
        const name = await published();
        const confirm = async (): Promise<void> => void (await api.publish(plan(failing, name)));
        return api.runSchedule(await scheduled({ plan: name, published: true }), { confirm });
      },
    },
  },
  listTurns: {
    call: (one) => one.listTurns(),
    results: {
      'lists the holder': [
        async () => api.listTurns(await turnOfWeb1('in use')),
        [{ node: 'web1', status: 'has its turn' }],
      ],
    },
    errors: { invalid_request: () => api.listTurns('*') },
  },
  releaseTurn: {
    call: (one) => one.releaseTurn('missing', 'web1', { reason: 'fixed' }),
    results: {
      'reason: is recorded': [
        () =>
          effect(
            turnOfWeb1('kept'),
            (turn) => api.releaseTurn(turn, 'web1', { reason: 'fixed' }),
            (turn) => api.listTurns(turn),
          ),
        [{ status: 'released', detail: containing('fixed') }],
      ],
      'force: releases a turn in use': [
        () =>
          effect(
            turnOfWeb1('in use'),
            (turn) => api.releaseTurn(turn, 'web1', { reason: 'hung', force: true }),
            (turn) => api.listTurns(turn),
          ),
        [{ status: 'released' }],
      ],
    },
    errors: {
      not_found: 'call',
      invalid_request: () => api.releaseTurn('any', 'web1', { reason: '' }),
      turn_in_use: async () => api.releaseTurn(await turnOfWeb1('in use'), 'web1', { reason: 'hung' }),
    },
  },
};

const table = Object.entries(methods);

test('the table covers every documented method, option and reason', () => {
  const signatures = [
    ...page.slice(page.indexOf('## Methods')).matchAll(/`(\w+)\([^`{]*(?:\{ (.*?) \})?\)`/g),
  ];
  const documented = signatures.map(([, name, options]) => [name, new Set(options?.split(', '))]);
  const covered = table.map(([name, { results }]) => [
    name,
    new Set(Object.keys(results).flatMap((title) => /^(.+): /.exec(title)?.[1]?.split(', ') ?? [])),
  ]);
  expect(Object.fromEntries(covered)).toEqual(Object.fromEntries(documented));
  const onlyFromCommand = ['node_connected', 'node_has_values'];
  expect(
    new Set([...table.flatMap(([, { errors = {} }]) => Object.keys(errors)), ...onlyFromCommand]),
  ).toEqual(new Set(documentedCodes.keys()));
});

describe.each(table)('%s', (_name, { call, results, errors = {} }) => {
  test.each(Object.entries(results))('%s', async (_title, [perform, expected]) => {
    expect({ result: await perform() }).toMatchObject({ result: expected });
  });

  test.each(Object.entries(errors))('throws %s', async (reason, calls) => {
    for (const perform of calls === 'call' ? [() => call(api)] : [calls].flat()) {
      const error = await rejection(perform());
      expect(error, String(error)).toBeInstanceOf(
        reason === 'invalid_plan' ? InvalidPlanError : OrchestrationError,
      );
      expect(error, String(error)).toMatchObject({ reason, code: documentedCodes.get(reason) });
    }
  });
});

test.each([
  [
    'approve',
    async () => {
      const older = await asking(`${gate}, ${echo}`);
      return [older, () => api.approve(older).then(() => older)] as const;
    },
  ],
  [
    'resume',
    async () => {
      const older = await ran(failing);
      return [older, () => api.resume(older)] as const;
    },
  ],
] as const)('after %s, an older run stops for the work of a newer one', async (_, begin) => {
  const [older, proceed] = await begin();
  const newer = await finished(api.start(plan(echo, older.plan)));
  expect(await api.status(await finished(proceed()))).toMatchObject({
    outcome: 'failed',
    cause: containing(`the newer run ${newer.run} has already worked on web1`),
  });
});

describe('while the cluster is unreachable', () => {
  let disconnected: Client;
  let closed: Client;

  beforeAll(async () => {
    [disconnected, closed] = [operator.site.connect(), operator.site.connect()];
    await Promise.all([disconnected.clock(), closed.close()]);
    await operator.site.away();
  });
  afterAll(() => operator.site.back());

  test.each(table)('%s throws the error of the store', async (_name, { call }) => {
    const errors = [disconnected, closed].map((client) => rejection(call(apiOf(client, { timeoutMs: 10 }))));
    expect(await Promise.all(errors)).toMatchObject([{ code: 'TIMED_OUT' }, { code: 'CONNECTION_CLOSED' }]);
  });

  test.each([missingRun, 'missing'])('follow(%j) can be aborted', async (run) => {
    const statuses = apiOf(disconnected, { timeoutMs: hourMs }).follow(run, {
      signal: AbortSignal.timeout(1),
    });
    await expect(statuses.next()).rejects.toMatchObject({ code: 'CANCELLED' });
  });
});
