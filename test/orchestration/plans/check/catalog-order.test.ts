import { expect, test } from 'vitest';
import { readCatalog } from '../../../../src/orchestration/plans/records/index.ts';

type Written = readonly [container: string, name: string, parameters?: object];

const content = { __ptype: 'Deferred', name: 'futurestore::await', arguments: ['a/x'] };

/** The keys that the catalog publishes only after a wait. */
const heldKeys = (written: readonly Written[]): string[] => {
  const resources = written.map(([, name, parameters]) => {
    const [type, title] = name.split(/[[\]]/);
    return { type, title, parameters };
  });
  const edges = written.map(([source, target]) => ({ source, target }));
  const read = readCatalog(JSON.stringify({ name: 'web1', resources, edges }));
  if (!read.ok) throw new Error(read.problem);
  return read.values.owes.filter(({ after }) => after.length > 0).map(({ key }) => key);
};

test('a service, an exec and a publisher without a prerequisite stay behind a wait in their class', () => {
  expect(
    heldKeys([
      ['Class[App]', 'Futurestore_value[earlier]'],
      ['Class[App]', 'File[/config]', { content }],
      ['Class[App]', 'Service[app]'],
      ['Class[App]', 'File[/other]', { before: 'Futurestore_value[arrow]' }],
      ['Class[App]', 'Exec[prerequisite]', { before: 'File[/config]' }],
      ['Class[App]', 'Exec[check]'],
      ['Class[App]', 'Futurestore_turn[app]', { until: 'Exec[check]' }],
      ['Class[App]', 'Futurestore_value[bare]'],
      ['Class[App]', 'Futurestore_value[automatic]', { source: '/other' }],
      ['Class[App]', 'Futurestore_value[first]', { publish_first: true }],
      ['Class[App]', 'Futurestore_value[arrow]'],
      ['Class[App]', 'Futurestore_value[prepared]', { require: 'Exec[prerequisite]' }],
      ['Class[App]', 'Futurestore_value[checked]', { require: 'Exec[check]' }],
      ['Class[App]', 'Futurestore_value[ready]', { require: 'Service[app]' }],
      ['Class[Other]', 'Futurestore_value[other]'],
    ]),
  ).toEqual(['bare', 'automatic', 'ready']);
});

test('a resource also waits if something in it does, or its prerequisite in another class', () => {
  expect(
    heldKeys([
      ['Class[App]', 'Setting[one]'],
      ['Class[App]', 'Exec[start]'],
      ['Class[Web]', 'File[/web]', { require: 'Exec[start]' }],
      ['Class[Web]', 'Futurestore_value[web]'],
      ['Setting[one]', 'File[/config]', { content }],
    ]),
  ).toEqual(['web']);
});

test("the relay's service, and what it requires, stay behind no wait", () => {
  expect(
    heldKeys([
      ['Class[App]', 'File[/config]', { content }],
      ['Class[App]', 'Exec[install]'],
      ['Class[App]', 'Service[futurestore-relay]', { require: 'Exec[install]' }],
      ['Class[App]', 'Futurestore_value[relayed]', { require: 'Service[futurestore-relay]' }],
      ['Class[App]', 'Futurestore_value[bare]'],
    ]),
  ).toEqual(['bare']);
});
