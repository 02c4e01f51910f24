/** Shell scripts on three nodes that wait for each other: one of them gets a deadlock error, and the others continue. */
import { execFile } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { command, ProcessCluster, run } from '../support/process-cluster.ts';

let cluster: ProcessCluster;

beforeAll(async () => {
  cluster = await ProcessCluster.create();
  const policy = cluster.path('policy.yaml');
  // The nodes may read each other.
  writeFileSync(
    policy,
    readFileSync(policy, 'utf8').replace('"nodes/${node}/**", "shared/**"', '"nodes/**"'),
  );
  for (const id of cluster.ids) cluster.startServer(id);
  for (const node of ['a', 'b', 'c'])
    expect(await run(['cert', node, '--dir', cluster.path()])).toMatchObject({ code: 0 });
  await cluster.ready();
});
afterAll(() => cluster.close());

interface Ended {
  readonly output: string;
  readonly tookMs: number;
}

/** Publishes its own value when it has the other one, or says why not. */
const script = `
own=nodes/$1/out/value other=nodes/$2/out/value
futurestore() { "$NODE" "$COMMAND" "$@" --profile "$PROFILE"; }
futurestore declare "$own" || exit 9
if problem=$(futurestore await "$other" --blocking --timeout 5m 2>&1); then
  futurestore resolve "$own" "after $problem"
else
  echo "exit code $?: $problem"
  futurestore reject "$own" --message "$1 could not go on"
fi`;

const start = (node: string, other: string): Promise<Ended> =>
  new Promise((resolve) => {
    const begun = performance.now();
    const env = {
      ...process.env,
      NODE: process.execPath,
      COMMAND: command,
      PROFILE: cluster.path('agents', `${node}.yaml`),
      FUTURESTORE_WHAT: `${node}.sh`,
    };
    execFile('bash', ['-c', script, 'script', node, other], { env }, (_, stdout, stderr) =>
      resolve({ output: stdout + stderr, tookMs: performance.now() - begun }),
    );
  });

test('three scripts in a deadlock exit, and one of them reports who waits for whom', async () => {
  const ended = await Promise.all([start('a', 'b'), start('b', 'c'), start('c', 'a')]);
  const outputs = ended.map(({ output }) => output);
  const told = outputs.filter((output) => output.includes('wait for each other'));
  expect(told, outputs.join('\n---\n')).toHaveLength(1);
  for (const part of ['exit code 3', 'a.sh', 'b.sh', 'c.sh', 'nodes/a/out/value', 'nodes/c/out/value'])
    expect(told[0]).toContain(part);
  // The others learn it from the rejection of what they need.
  expect(outputs.filter((output) => output.includes('could not go on'))).toHaveLength(2);
});
