/** Turns reruns on in the demo, and gives its web nodes a first run. A script stands in for the Puppet agent (`agent.sh` in the demo). */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { resolveOperation } from '../../client/index.ts';
import { nodeKey, rerunSettingsKey } from '../../protocol/keys/index.ts';
import type { CommandEnvironment } from '../command/environment.ts';
import type { DemoNode } from './dev-nodes.ts';

export const demoAddressKey = nodeKey('demo-db', 'out/address');

/** Shorter delays than on a real site, because a person is watching. */
const initialValues = {
  [rerunSettingsKey]: JSON.stringify({ mode: 'on', merge_delay_ms: 500, node_interval_ms: 0 }),
  [demoAddressKey]: 'db1:5432',
};
const timeoutMs = 120_000;
const changedExitCode = 2;

const runAgent = async (environment: CommandEnvironment, node: DemoNode, agent: string): Promise<void> => {
  const env = { ...environment.variables, ...node.variables };
  const [code] = (await once(spawn(agent, ['agent'], { env, stdio: 'ignore' }), 'exit')) as [number | null];
  if (code !== changedExitCode)
    environment.stderr.write(`futurestore: ${agent} exited with ${code}, so ${node.name} is not rerun\n`);
};

/** Settings and values from an earlier start stay as they are. */
export const startDemoReruns = async (
  environment: CommandEnvironment,
  nodes: readonly DemoNode[],
  profile: string,
): Promise<void> => {
  const client = await environment.connect(profile);
  try {
    for (const [key, value] of Object.entries(initialValues))
      if ((await client.get(key, { timeoutMs })) === undefined)
        await client.batch([resolveOperation(key, value, {})], { timeoutMs });
  } finally {
    await client.close();
  }
  await Promise.all(
    nodes.flatMap((node) => (node.agent === undefined ? [] : [runAgent(environment, node, node.agent)])),
  );
};
