/** Events and published plans when servers go back and forth between this build and the first release with turns. */
import { writeFileSync } from 'node:fs';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { buildOf, firstWithTurns, type OtherBuild } from '../support/other-build.ts';
import { command, ProcessCluster, run } from '../support/process-cluster.ts';

/** The other build takes ten seconds on a quiet machine, and minutes on a busy one. */
const buildTimeoutMs = 1_200_000;

let old: OtherBuild | string = 'not looked for';
let cluster: ProcessCluster;

beforeAll(async () => {
  old = await buildOf(firstWithTurns);
  if (typeof old === 'string') return console.warn(`SKIPPED: plans are not tested in a rollback: ${old}`);
  cluster = await ProcessCluster.start({ command: old.command, serverCommand: old.command });
  // A restart is enough for a rollback only while a member has the old release. This one stays down, so that it never leads.
  await cluster.kill(3);
}, buildTimeoutMs);

afterAll(async () => {
  await cluster?.close();
  if (typeof old !== 'string') old.close();
});

const operate = (program: string, ...args: string[]) =>
  run([...args, '--profile', cluster.path('admin.yaml')], { command: program, cwd: cluster.path() });

const serve = async (program: string): Promise<void> => {
  const ids = [1, 2];
  await Promise.all(ids.map((id) => cluster.kill(id)));
  for (const id of ids) cluster.startServer(id, { command: program });
  await cluster.ready(ids);
};

test('the old command leaves events on the new server, whose data the old server still opens', async ({
  skip,
}) => {
  const build = typeof old === 'string' ? skip(old) : old;
  await serve(command);
  writeFileSync(cluster.path('confirm.yaml'), 'steps: [{ name: gate, approve: Go? }]');
  await operate(build.command, 'plan', 'run', './confirm.yaml', '--no-wait');
  expect(await operate(build.command, 'plan', 'approve', 'confirm')).toMatchObject({ code: 0 });
  await expect
    .poll(async () => (await operate(command, 'events')).stdout)
    .toMatch(/started +agents:admin +confirm[^]*approved +agents:admin[^]*ended .* ok/);
  await serve(build.command);
  expect(await operate(build.command, 'plan', 'status', 'confirm', '--follow')).toMatchObject({ code: 0 });
});

test('under the old server, a requested run waits, and a request fails with the reason', async ({ skip }) => {
  const build = typeof old === 'string' ? skip(old) : old;
  const admin = (...line: readonly string[]) => operate(command, ...line);
  await serve(command);
  const record = { version: '1', takes: ['agent'], variables: {}, start: '1' };
  await admin('resolve', 'nodes/web1/relay', JSON.stringify(record));
  const steps = '[{ name: one, agent: true, targets: web1 }, { name: two, agent: true, targets: web1 }]';
  writeFileSync(cluster.path('deploy.yaml'), `steps: ${steps}`);
  expect((await admin('plan', 'publish', 'deploy.yaml')).stdout).toContain('version 1');
  const id = (await admin('plan', 'start', 'deploy', '--no-wait')).stdout.trim();

  await admin('await', `nodes/web1/orders/${id}/one.1`);

  await serve(build.command);
  await admin('resolve', `nodes/web1/orders/${id}/one.1/result`, '{"outcome":"changed","runs":[]}');
  writeFileSync(cluster.path('each.yaml'), `parameters: { node: { type: String } }\nsteps: ${steps}`);
  const loop =
    '{ name: web, plan: each, for_each: { node: web1 } }, { name: last, agent: true, targets: web1, always: true }';
  writeFileSync(cluster.path('roll.yaml'), `lockstep: true\nsteps: [${loop}]`);
  const loopId = (await admin('plan', 'run', './roll.yaml', '--no-wait')).stdout.trim();
  const refused = await admin('plan', 'start', 'deploy', '--timeout', '5s');
  expect([refused.code, refused.stderr]).toEqual([4, expect.stringContaining('upgrade all servers')]);
  expect((await admin('list', 'nodes/web1/orders/**')).stdout).not.toContain('two.1');
  expect((await operate(build.command, 'plan', 'status', 'roll')).stdout).toContain('newer_servers');

  await serve(command);
  expect((await admin('await', `nodes/web1/orders/${loopId}/web.one@web1.1`, '--timeout', '30s')).code).toBe(
    0,
  );
  expect((await admin('await', `nodes/web1/orders/${id}/two.1`, '--timeout', '30s')).code).toBe(0);
  const { runs } = JSON.parse((await admin('plan', 'list', 'deploy', '--json')).stdout) as { runs: object[] };
  expect(runs).toEqual([expect.objectContaining({ run: id })]);
  expect(runs[0]).not.toHaveProperty('outcome');
});
