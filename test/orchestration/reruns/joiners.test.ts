import { expect, test } from 'vitest';
import { ModelSite } from './support/model-site.ts';
import { names } from './support/sites.ts';

/** The application servers join the balancer once they have a database. */
const stack = (secondExports: boolean): ModelSite => {
  const site = new ModelSite();
  for (const node of names('app', 2))
    site.add(node, {
      collects: ['Database'],
      exports: ([database]) =>
        database !== undefined && (node === 'app1' || secondExports) ? { Member: database } : {},
      runSeconds: 30,
    });
  site.add('lb', { collects: ['Member'] });
  site.pass(60);
  site.export('db', 'Database', 'first');
  site.pass(200);
  return site;
};

/** Each rerun, with the seconds since the first. */
const timeline = ({ starts }: ModelSite): readonly string[] =>
  starts.map(({ node, atMs }) => `${node} ${(atMs - (starts[0]?.atMs ?? 0)) / 1000}`).sort();

test('members that one change makes join share a rerun of their consumer', () => {
  expect(timeline(stack(true))).toEqual(['app1 0', 'app2 30', 'lb 60']);
});

test('a rerun that brings no member delays the consumer by node_interval', () => {
  expect(timeline(stack(false))).toEqual(['app1 0', 'app2 30', 'lb 40']);
});

test('a changed member does not wait for the next, since the consumer could then reach neither', () => {
  const site = stack(true);
  site.starts.length = 0;
  site.export('db', 'Database', 'second');
  site.pass(200);
  expect(timeline(site)).toContain('lb 30');
});
