import { describe, expect, test } from 'vitest';
import { digestOf } from '../../../src/orchestration/reruns/digests.ts';
import { ModelSite } from './support/model-site.ts';
import { balanced, codesOf, names, runAll } from './support/sites.ts';

/** a and b keep changing each other. */
const pingPong = (kind: 'exports' | 'values'): ModelSite => {
  const site = new ModelSite();
  for (const [node, other] of [
    ['a', 'b'],
    ['b', 'a'],
  ] as const)
    site.add(
      node,
      kind === 'values'
        ? { reads: [`shared/${other}`, 'shared/version'], publishes: `shared/${node}` }
        : { reads: ['shared/version'], collects: ['Peer'], exports: ([value]) => ({ Peer: `${value}+` }) },
    );
  return site;
};

// Promise: reruns-are-bounded
describe('a chain of reruns that cause each other', () => {
  test.each(['exports', 'values'] as const)('is stopped, through %s and across elections', (kind) => {
    const site = pingPong(kind);
    for (let round = 0; round < 40; round += 1) {
      site.pass(25);
      site.changeLeader();
    }
    expect(site.reruns.length).toBeLessThanOrEqual(10);
    expect(site.reports().find(({ code }) => code === 'loop')?.detail).toMatch(
      /keeps repeating: [ab] (changed|published)/,
    );
  });

  test('holds no other change back', () => {
    const site = pingPong('exports');
    site.pass(1000);
    const { length } = site.reruns;
    site.put('shared/version', {});
    site.pass(40);
    for (const node of ['a', 'b'])
      expect(site.reruns.slice(length).find((line) => line.startsWith(node))).toContain(
        'published shared/version',
      );
  });

  test('continues after a resume', () => {
    const site = pingPong('values');
    site.pass(1000);
    const { length } = site.reruns;
    for (const node of ['a', 'b']) site.resume(node);
    site.pass(1000);
    expect(site.reruns.length - length).toBe(10);
  });

  test('is left alone if it settles', () => {
    const site = new ModelSite();
    for (const node of ['a', 'b'])
      site.add(node, { collects: ['Peer'], exports: ([value = '']) => ({ Peer: `${value}+`.slice(0, 7) }) });
    site.pass(600);
    expect(site.reruns.length).toBeGreaterThan(5);
    expect(codesOf(site)).toEqual(['current', 'current']);
  });

  test('is no loop if it passes each node once, however long it is', () => {
    const site = new ModelSite();
    for (let tier = 1; tier <= 30; tier += 1)
      site.add(`tier${tier}`, {
        collects: [`T${tier - 1}`],
        exports: ([value = '']) => ({ [`T${tier}`]: value }),
      });
    site.pass(600);
    site.export('first', 'T0', 'new');
    site.pass(600);
    expect(new Set(codesOf(site))).toEqual(new Set(['current']));
    expect(site.isUpToDate('tier30')).toBe(true);
  });
});

// Promise: reruns-are-bounded
describe('a node whose inputs keep changing', () => {
  test.each([3, 5000])('is slowed down after 30 reruns, with %i producers', (count) => {
    const site = new ModelSite();
    site.add('monitor', { collects: ['Check'] });
    site.pass(30);
    for (let step = 0; step < 60; step += 1) {
      site.export(`node${(step * 83) % count}`, 'Check', String(site.nowMs));
      site.pass(30);
    }
    // 30 in the first 15 minutes, and then one in four minutes.
    expect(site.reruns).toHaveLength(33);
    expect(site.report('monitor')).toMatchObject({ status: 'waiting', code: 'slowed' });
  });

  test('still gets another change within five minutes, and is fast again after a quiet time', () => {
    const site = new ModelSite();
    site.add('app', { collects: ['QueryUptime', 'QueryAddress'] });
    for (let step = 0; step < 32; step += 1) {
      site.pass(30);
      site.export('worker', 'QueryUptime', String(step));
    }
    site.export('db1', 'QueryAddress', '10.0.0.2');
    site.pass(300);
    expect(site.isUpToDate('app')).toBe(true);
    site.pass(600);
    for (const value of ['10.0.0.3', '10.0.0.4']) {
      site.export('db1', 'QueryAddress', value);
      site.pass(25);
      expect(site.isUpToDate('app')).toBe(true);
    }
  });

  test.each(['Member', 'Query'])('follows a rollout over 22 producers at full speed, with a %s', (type) => {
    const site = new ModelSite();
    for (const node of names('web', 22)) site.export(node, type, '80');
    site.add('lb', { collects: [type] });
    site.pass(30);
    for (const node of names('web', 22)) {
      site.export(node, type, '81');
      site.pass(25);
      expect(site.isUpToDate('lb'), node).toBe(true);
    }
  });

  test('follows an autoscaled name that keeps joining and leaving', () => {
    const site = balanced();
    for (let round = 0; round < 12; round += 1) {
      if (round % 2 === 0) site.export('extra', 'Member', `10.0.0.${round}`);
      else site.deactivate('extra');
      site.pass(25);
      expect(site.isUpToDate('lb')).toBe(true);
    }
  });
});

test('a loop that an earlier release has stopped causes no rerun after the upgrade', () => {
  const site = balanced();
  const state = site.stateOf('lb');
  const streak = { cause: digestOf('Member <<| |>> web1'), count: 5, atMs: site.nowMs, quietRuns: 0 };
  site.put('reruns/nodes/lb', { ...state, streaks: [streak] });
  site.export('web1', 'Member', '81');
  site.pass(60);
  expect([site.reruns, codesOf(site)]).toEqual([[], ['loop']]);
  runAll(site, 1);
  site.export('web1', 'Member', '82');
  site.pass(30);
  expect(site.reruns).toHaveLength(1);
});
