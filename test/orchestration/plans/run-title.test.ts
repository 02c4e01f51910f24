import { expect, test } from 'vitest';
import { planOfSteps, planOfWork } from '../../../src/orchestration/plans/engine/index.ts';
import { runTitle, withSelectors, type Work } from '../../../src/orchestration/plans/model/index.ts';

const uptime: Work = { kind: 'command', command: 'uptime' };
const secret = 'hunter2';

test.each<[string, Work, string]>([
  ['command', { ...uptime, envVars: { TOKEN: secret } }, 'uptime'],
  ['command', { kind: 'command', command: `cd /\n  ls ${'x'.repeat(99)}` }, `cd / ls ${'x'.repeat(39)}…`],
  ['script', { kind: 'script', name: 'check.sh', arguments: [secret], sum: '' }, 'check.sh'],
  ['task', { kind: 'task', name: 'mysql', parameters: { secret }, programs: [], sums: {} }, 'task mysql'],
  [
    'run',
    { kind: 'apply', sections: [{ kind: 'class', name: 'shop', parameters: { secret } }] },
    'apply shop',
  ],
  ['run', { kind: 'agent', tags: [] }, 'puppet agent'],
  ['restart', { kind: 'restart', service: 'nginx' }, 'restart nginx'],
])('an ad hoc %s is titled by its work, without parameters (%#)', (name, work, what) => {
  expect(runTitle(withSelectors(planOfWork(name, work, ['web1'], {}), ['web*']))).toBe(`${what} on web*`);
});

test('names or counts the nodes if no selector is recorded', () => {
  expect(runTitle(planOfWork('command', uptime, ['a', 'b'], {}))).toBe('uptime on a, b');
  const nodes = Array.from({ length: 40 }, (_, index) => `web${index}`);
  expect(runTitle(withSelectors(planOfWork('command', uptime, nodes, {}), nodes))).toBe('uptime on 40 nodes');
});

test("a plan file keeps its name, and a rerun does not show a plan's command", () => {
  const plan = planOfWork('command', { kind: 'command', command: `login ${secret}` }, ['web1'], {});
  const steps = plan.steps.map((step) => ({ ...step, line: 3 }));
  expect(runTitle({ ...plan, steps })).toBe('command');
  expect(runTitle(planOfSteps('rerun', steps, {}))).toBe('rerun on web1');
});
