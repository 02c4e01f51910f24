/** Which symptoms are one incident, and which incident comes first. */
import { describe, expect, test } from 'vitest';
import { fc, test as property } from '@fast-check/vitest';
import { incidentsOf } from '../../src/dashboard/server/incidents/incidents.ts';
import type { Symptom, Subject } from '../../src/dashboard/server/incidents/symptom.ts';
import { nameRangesText } from '../../src/dashboard/server/incidents/texts.ts';
import { summarizeIncident } from '../../src/dashboard/server/incidents/summary.ts';

const symptom = (of: Subject, rest: Partial<Symptom> = {}): Symptom => ({
  subject: of,
  severity: 'bad',
  because: [],
  broken: [],
  blocked: [],
  what: of,
  moment: 'since',
  effect: '',
  advice: '',
  detailsLink: { text: of, topic: { kind: 'cluster' } },
  ...rest,
});
const groups = (...symptoms: readonly Symptom[]): readonly (readonly string[])[] =>
  incidentsOf(symptoms).map((incident) => incident.symptoms.map(({ subject }) => subject));

describe('an incident', () => {
  test('is a cause with all that follows from it, over any number of steps', () => {
    const away = symptom('node db9', { broken: ['db9'] });
    const plan = symptom('run r1', { because: ['node db9'], broken: ['web1'] });
    const wait = symptom('key nodes/web1/out/url', { because: ['node web1'], broken: ['web1'] });
    expect(groups(wait, plan, away)).toEqual([['node db9', 'key nodes/web1/out/url', 'run r1']]);
    expect(groups(wait, plan)).toEqual([['run r1', 'key nodes/web1/out/url']]);
    expect(groups(wait)).toEqual([['key nodes/web1/out/url']]);
  });

  test('is kept apart from unrelated problems', () => {
    const failure = symptom('failure no space', { broken: ['web3'] });
    const away = symptom('node db9', { broken: ['db9'] });
    expect(groups(failure, away)).toHaveLength(2);
  });

  test('counts everybody once, and nobody who is broken as held up', () => {
    const both = new Set(['web1', 'lb1']);
    const [incident] = incidentsOf([
      symptom('node db9', { broken: ['db9'], blocked: [both], failsAtMs: 7, sinceMs: 2 }),
      symptom('key x', { because: ['node db9'], broken: ['lb1'], blocked: [both], failsAtMs: 5, sinceMs: 1 }),
    ]);
    expect([...(incident?.blocked ?? [])]).toEqual(['web1']);
    // It began when the cause began, and the first error is what matters.
    expect(incident).toMatchObject({ sinceMs: 2, failsAtMs: 5 });
  });

  test('stalls a plan whose active nodes are all affected', () => {
    const away = symptom('node db9', { broken: ['db9'], blocked: [new Set(['web1'])] });
    const plan = (...activeNodes: readonly string[]) => [{ plan: 'release', run: 'r1', activeNodes }];
    const then = (...activeNodes: readonly string[]): readonly string[] =>
      incidentsOf([away], plan(...activeNodes)).map((incident) => summarizeIncident(incident).effect);
    expect(then('db9', 'web1')).toEqual(['release is stalled.']);
    expect(then('db9', 'web2')).toEqual(['']);
    expect(then()).toEqual(['']);
  });

  test('keeps its address while more follows from it', () => {
    const away = symptom('node db9', { broken: ['db9'] });
    const wait = symptom('key x', { because: ['node db9'] });
    const ids = [[away], [wait, away]].map((all) => incidentsOf(all).map((one) => summarizeIncident(one).id));
    expect(ids[0]).toEqual(ids[1]);
  });
});

test('what does most harm comes first', () => {
  const held = (count: number) => [new Set(Array.from({ length: count }, (_, index) => `n${index}`))];
  const order = incidentsOf([
    symptom('server 2: its certificate ends soon', { severity: 'caution' }),
    symptom('node a', { blocked: held(2), failsAtMs: 900 }),
    symptom('node b', { blocked: held(2), failsAtMs: 500 }),
    symptom('node c', { blocked: held(2) }),
    symptom('node d', { blocked: held(40) }),
    symptom('the cluster'),
  ]);
  expect(order.map(({ subject }) => subject)).toEqual([
    'the cluster',
    'node d',
    'node b',
    'node a',
    'node c',
    'server 2: its certificate ends soon',
  ]);
});

const subject = fc.constantFrom<Subject>('node a', 'node b', 'node c', 'run a', 'run b', 'key a');
const anySymptom = fc
  .record({
    of: subject,
    because: fc.array(subject, { maxLength: 2 }),
    broken: fc.subarray(['a', 'b', 'c']),
  })
  .map(({ of, ...rest }) => symptom(of, rest));

property.prop([fc.array(anySymptom, { maxLength: 8 })])(
  'each symptom is in one incident, even if causes form a cycle',
  (symptoms) => {
    const all = incidentsOf(symptoms).flatMap((incident) => incident.symptoms);
    expect(new Set(all)).toEqual(new Set(symptoms));
    expect(all).toHaveLength(symptoms.length);
  },
);

test.each([
  [['web1', 'web2', 'web3', 'web4'], 'web1–web4'],
  [['web1', 'web2'], 'web1 and web2'],
  [
    ['db1', 'web01.example.com', 'web02.example.com', 'web03.example.com'],
    'db1 and web01.example.com–web03.example.com',
  ],
  [['a', 'b', 'c', 'd', 'e', 'f'], 'a, b, c and others, 6 in total'],
  [['mon'], 'mon'],
])('nodes are named as people would: %j', (names, text) => expect(nameRangesText(names)).toBe(text));
