import { readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { describe, expect, test } from 'vitest';
import { mutations } from './list.ts';

const source = join(dirname(fileURLToPath(import.meta.url)), '..', '..', '..', 'src');

describe('the mutations', () => {
  test('are at least as many as promised, each with its own name', () => {
    expect(mutations.length).toBeGreaterThanOrEqual(70);
    expect(new Set(mutations.map(({ name }) => name)).size).toBe(mutations.length);
    expect(mutations.filter(({ quick }) => quick === true).length).toBeGreaterThanOrEqual(10);
  });

  test('break rules in every module that the simulation runs', () => {
    const modules = new Set(
      mutations.map(({ file }) => /^(?:(?:store|orchestration)\/)?\w+/.exec(file)?.[0]),
    );
    const run = [
      'client',
      'lib',
      'orchestration/operations',
      'orchestration/orchestrator',
      'orchestration/plans',
      'orchestration/processes',
      'orchestration/puppetdb',
      'orchestration/reruns',
      'orchestration/schedules',
      'orchestration/waits',
      'protocol',
      'relay',
      'store/feed',
      'store/gateway',
      'store/peers',
      'store/raft',
      'store/server',
      'store/state',
      'store/disk',
    ];
    expect(modules).toEqual(new Set(run));
  });

  test.each(mutations.map((mutation) => [mutation.name, mutation] as const))(
    '%s changes one place of the present code',
    (_name, { file, find, replace }) => {
      const text = readFileSync(join(source, file), 'utf8');
      expect(text.split(find).length - 1).toBe(1);
      expect(replace).not.toBe(find);
    },
  );
});
