/** Runs the relays of the demo nodes, and prints what to try on them. */
import { dirname, join, relative } from 'node:path';
import { nodeRecordKey } from '../../protocol/keys/index.ts';
import type { AccessState } from '../../protocol/index.ts';
import type { PolicyDocument } from '../../protocol/scopes/index.ts';
import type { CommandEnvironment } from '../command/environment.ts';
import { oneLine } from '../command/exit-codes.ts';
import { pastedCommands } from '../command/installation.ts';
import { shellWord } from '../command/output.ts';
import type { DaemonProcess, Machine } from './dev-machine.ts';
import type { Demo, DemoNode } from './dev-nodes.ts';
import { demoAddressKey } from './dev-reruns.ts';

/** A relay registers within a second; twenty on a busy machine may need a minute. */
const registeredTimeoutMs = 120_000;

export interface RunningNode extends DemoNode {
  readonly process: DaemonProcess;
}

export const launchRelays = (
  { variables }: CommandEnvironment,
  machine: Machine,
  demo: Demo,
): readonly RunningNode[] =>
  demo.nodes.map((node) => ({
    ...node,
    process: machine.launch(node.args, { ...variables, ...node.variables }, node.logFile),
  }));

/** The web nodes that lack the demo's rules. The demo adds those to policy.yaml, which applied policies override. */
const withoutDemoPolicy = (
  nodes: readonly DemoNode[],
  { revision, document }: AccessState,
): readonly string[] => {
  if (revision === 0) return [];
  const { bindings } = JSON.parse(Buffer.from(document).toString()) as PolicyDocument;
  const hasPolicy = (name: string): boolean =>
    bindings.some(({ principal = name, policies }) => principal === name && policies.includes('demo'));
  return nodes.filter(({ name, agent }) => agent !== undefined && !hasPolicy(name)).map(({ name }) => name);
};

/** Resolves when all nodes have registered, or on interruption. Rejects if a relay exits before that. */
export const whenNodesReady = async (
  environment: CommandEnvironment,
  machine: Machine,
  nodes: readonly RunningNode[],
  profile: string,
  signal: AbortSignal,
): Promise<void> => {
  const exits = nodes.map(async ({ name, process, logFile }): Promise<never> => {
    const exitStatus = await process.ended;
    const last = oneLine(machine.lastLine(logFile) ?? '');
    throw new Error(`the relay of ${name} exited with ${exitStatus}: ${last} (full log: ${logFile})`);
  });
  const firstExit = Promise.race(exits);
  // Avoid an unhandled rejection when the relays exit later, as the demo stops.
  firstExit.catch(() => undefined);
  const client = await environment.connect(profile);
  try {
    const keys = nodes.map(({ name }) => nodeRecordKey(name));
    await Promise.race([
      client.await({ anyOf: [keys] }, { timeoutMs: registeredTimeoutMs, signal }),
      firstExit,
    ]);
    const lacking = withoutDemoPolicy(nodes, await client.access({ timeoutMs: registeredTimeoutMs }));
    if (lacking.length > 0) {
      const policyFile = shellWord(join(dirname(profile), 'policy.yaml'));
      environment.stderr.write(
        `futurestore: the applied policies do not give the policy "demo" to ${lacking.join(', ')}: run futurestore acl apply ${policyFile} --profile ${shellWord(profile)}\n`,
      );
    }
  } catch (error) {
    if (!signal.aborted) throw error;
  } finally {
    await client.close();
  }
};

/** `profile` is the option that commands need to find the cluster. */
export const describeDemo = (
  environment: CommandEnvironment,
  { nodes, plan, puppetPlan }: Demo,
  profile: string,
): void => {
  const { stdout, workingDirectory } = environment;
  const { setup, line } = pastedCommands(environment);
  const run = (file: string): string => {
    const relativePath = relative(workingDirectory, file);
    return line(`plan run ${shellWord(relativePath.startsWith('..') ? file : relativePath)}${profile}`);
  };
  stdout.write(
    `\nDemo nodes: ${nodes.map(({ name }) => name).join(', ')}. They run commands on this machine, as your user.\n` +
      'In another terminal, move the database, and the web nodes follow. A script stands in for their Puppet agent:\n' +
      setup +
      line(`resolve ${demoAddressKey} db2:5432 --supersede${profile}`) +
      line(`reruns${profile}`) +
      `Or run a plan on them:\n${run(plan)}` +
      (puppetPlan === undefined
        ? 'If you install Puppet and restart, you can also run this plan with Puppet classes.\n'
        : `The same plan with Puppet classes:\n${run(puppetPlan)}`) +
      '\nCtrl-C stops all nodes and servers.\n',
  );
};
