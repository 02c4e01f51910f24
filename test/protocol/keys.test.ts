import { readdirSync, readFileSync } from 'node:fs';
import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import * as keys from '../../src/protocol/keys/index.ts';
import { isSegment } from '../../src/protocol/scopes/index.ts';

/** Names that are also fixed parts of keys are the ones that confuse a parser. */
const fixedParts =
  'nodes plans schedules groups relay connection certificate classes run runs orders result approvals state turns granted at_work why plan waiting verdict query'.split(
    ' ',
  );
const name = fc.oneof(
  fc.constantFrom(...fixedParts),
  fc.stringMatching(/^[\w.-]{1,12}$/).filter((one) => isSegment(one) && one !== 'tasks'),
);

const parsers = {
  node: keys.parseNodeKey,
  order: keys.parseOrderKey,
  plan: keys.parsePlanKey,
  schedule: keys.parseScheduleKey,
  group: keys.groupOfKey,
  turn: keys.parseTurnKey,
  waiting: keys.parseWaitingKey,
};

/** What all parsers make of a key, without those that refuse it. */
const parsed = (key: string): object =>
  Object.fromEntries(
    Object.entries(parsers)
      .map(([kind, parse]) => [kind, parse(key)] as const)
      .filter(([, part]) => part !== undefined),
  );

/** Every kind of key: as it is built, as it is stored, and as it is parsed. */
const everyKey = (a: string, b: string, c: string): readonly (readonly [string, string, object])[] => {
  const order = keys.orderKey(a, b, c);
  const ordered = { node: a, run: b, name: c, order };
  const turn = { node: a, turn: b };
  return [
    [keys.nodeRecordKey(a), `nodes/${a}/relay`, { node: { kind: 'nodeRecord', node: a } }],
    [keys.nodeClassesKey(a), `nodes/${a}/classes`, { node: { kind: 'classes', node: a } }],
    [keys.connectionKey(a), `nodes/${a}/relay/connection`, { node: { kind: 'connection', node: a } }],
    [keys.certificateKey(a), `nodes/${a}/relay/certificate`, { node: { kind: 'certificate', node: a } }],
    [`nodes/${a}/run`, `nodes/${a}/run`, { node: { kind: 'last_run', node: a } }],
    [keys.nodeRunKey(a, b), `nodes/${a}/runs/${b}`, { node: { kind: 'run', node: a, run: b } }],
    [order, `nodes/${a}/orders/${b}/${c}`, { order: { kind: 'order', ...ordered } }],
    [keys.orderResultKey(order), `${order}/result`, { order: { kind: 'order_result', ...ordered } }],
    [keys.planRunKey(a, b), `plans/${a}/runs/${b}`, { plan: { kind: 'run', plan: a, run: b } }],
    [keys.planResultKey(a, b), `plans/${a}/runs/${b}/result`, { plan: { kind: 'result', plan: a, run: b } }],
    [
      keys.approvalKey(a, b, c),
      `plans/${a}/runs/${b}/approvals/${c}`,
      { plan: { kind: 'approval', plan: a, run: b, step: c } },
    ],
    [keys.scheduleKey(a), `schedules/${a}`, { schedule: { kind: 'schedule', name: a } }],
    [
      keys.stateKeyOfSchedule(keys.scheduleKey(a)),
      `schedules/${a}/state`,
      { schedule: { kind: 'state', name: a } },
    ],
    [keys.groupKey(a), `groups/${a}`, { group: a }],
    [keys.turnKey(a, b), `nodes/${a}/turns/${b}`, { turn: { kind: 'request', ...turn } }],
    [keys.turnGrantedKey(a, b), `nodes/${a}/turns/${b}/granted`, { turn: { kind: 'granted', ...turn } }],
    [keys.turnAtWorkKey(a, b), `nodes/${a}/turns/${b}/at_work`, { turn: { kind: 'at_work', ...turn } }],
    [keys.turnWaitReasonKey(a, b), `nodes/${a}/turns/${b}/why`, { turn: { kind: 'why', ...turn } }],
    [keys.turnPlanKey(a, b), `nodes/${a}/turns/${b}/plan`, { turn: { kind: 'plan', ...turn } }],
    [keys.waitingRecordKey(a, b), `nodes/${a}/waiting/${b}`, { waiting: { kind: 'record', name: a, id: b } }],
    [
      keys.verdictKey(keys.waitingRecordKey(a, b)),
      `nodes/${a}/waiting/${b}/verdict`,
      { waiting: { kind: 'verdict', name: a, id: b } },
    ],
  ];
};

describe('the key of a record', () => {
  test('has its stored form, and exactly one parser returns what it was built from', async () => {
    await fc.assert(
      fc.property(name, name, name, (a, b, c) => {
        for (const [key, stored, parts] of everyKey(a, b, c)) {
          expect(key).toBe(stored);
          expect(parsed(key)).toEqual(parts);
          expect(keys.nodeOfKey(key)).toBe(key.startsWith('nodes/') ? a : undefined);
        }
      }),
    );
  });

  test('is refused with a segment more, less or changed, unless that gives the key of another record', () => {
    const wrong = everyKey('a', 'b', 'c')
      .map(([key]) => key.split('/'))
      .flatMap((segments) =>
        [...segments.keys(), segments.length].flatMap((at) => [
          segments.toSpliced(at, 1),
          ...['x', ...fixedParts].flatMap((part) => [
            segments.toSpliced(at, 0, part),
            segments.toSpliced(at, 1, part),
          ]),
        ]),
      )
      .filter((segments) => {
        const [, a = '', , b = '', c = '', step = ''] = segments;
        const built = [...everyKey(a, b, c).map(([key]) => key), keys.approvalKey(a, b, step)];
        return (
          Object.keys(parsed(segments.join('/'))).length !== (built.includes(segments.join('/')) ? 1 : 0)
        );
      });
    expect(wrong).toEqual([]);
  });
});

describe('the key of a question', () => {
  test('gives back what was asked, and only to its own parser', async () => {
    await fc.assert(
      fc.property(name, name, name, name, (node, run, step, viewer) => {
        const order = keys.orderKey(node, run, step);
        const query = keys.puppetDbQueryKey(viewer);
        const task = keys.taskQuestionKey(node, step, viewer);
        const result = keys.orderResultKey(order);
        expect([query, task, result].map(keys.taskOfQuestionKey)).toEqual([undefined, step, undefined]);
        expect([query, task, result].map(keys.puppetDbAnswerKey)).toEqual([
          `nodes/~/orders/puppetdb~${viewer}/answer/result`,
          undefined,
          undefined,
        ]);
        expect(keys.taskOfQuestionKey(keys.taskQuestionKey(node, keys.allTasks, viewer))).toBe(keys.allTasks);
      }),
    );
  });
});

test('a pattern for all nodes is narrowed to one, and no other pattern is', () => {
  expect(keys.withNode(keys.puppetRunsPattern, '$&')).toBe('nodes/$&/runs/*');
  expect(keys.withNode(keys.runRecordsPattern, 'web1')).toBe(keys.runRecordsPattern);
  expect(keys.withNode('nodes/**', 'web1')).toBe('nodes/**');
});

describe('outside of protocol/keys', () => {
  const source = new URL('../../src/', import.meta.url);

  /** Taking a path apart, or writing out the start or the end of a record's key. */
  const handMade =
    /\.(?:split|indexOf|lastIndexOf)\('\/'|['`^(](?:nodes|plans|schedules|groups)\\?\/|['}]\/(?:result|state|verdict|granted|at_work)['`]/g;

  const countIn = (code: string): number =>
    code.replaceAll(/\/\*\*\s[^]*?\*\/|^\s*\/\/.*/gm, '').match(handMade)?.length ?? 0;

  /** These are not about the keys of records. Anything that is belongs into protocol/keys. */
  const exceptions = {
    // Policies, as operators read them.
    'cli/cluster/dev-nodes.ts': 1,
    // The dashboard's own keys.
    'dashboard/server/history/records.ts': 1,
    // Any key, whatever it is for.
    'cli/bulk/sizes-command.ts': 2,
    'cli/sync/named-values.ts': 1,
    'dashboard/server/incidents/texts.ts': 1,
    'dashboard/server/views/flow.ts': 1,
    'orchestration/operations/reads.ts': 1,
    'orchestration/operations/waits/wait-facts.ts': 1,
    'orchestration/reruns/headcounts.ts': 1,
    'orchestration/reruns/input-cover.ts': 1,
    'orchestration/waits/nearest-key.ts': 2,
    // Paths of files, and names in the relay's state directory.
    'cli/cluster/host-files.ts': 1,
    'cli/configuration/cgroup-limits.ts': 1,
    'cli/sync/directory-format.ts': 2,
    'orchestration/plans/records/catalogs/catalog-order.ts': 2,
    'orchestration/plans/language/programs.ts': 1,
    'orchestration/plans/model/orders/file-work.ts': 2,
    'orchestration/transfer/write-tree.ts': 1,
    'orchestration/work/task-library.ts': 1,
    'relay/orders/puppet-server.ts': 1,
    'relay/lease-records.ts': 1,
    'relay/record-totals.ts': 1,
    'relay/state-check.ts': 1,
  };

  test('no code builds or parses the key of a record', () => {
    const counts = readdirSync(source, { recursive: true, encoding: 'utf8' })
      .filter((file) =>
        /^(cli|client|dashboard\/server|orchestration|protocol\/waiting|relay)\/.*\.ts$/.test(file),
      )
      .map((file) => [file, countIn(readFileSync(new URL(file, source), 'utf8'))] as const)
      .filter(([, count]) => count > 0);
    expect(Object.fromEntries(counts)).toEqual(exceptions);
  });

  test.each([
    "const [, node] = key.split('/');",
    "key.slice(key.lastIndexOf('/') + 1)",
    "client.list('nodes/*/runs/*')",
    '/^plans\\/[^/]+$/.test(key)',
    "key.endsWith('/result')",
  ])('%s would be noticed', (code) => {
    expect(countIn(code)).toBe(1);
  });
});
