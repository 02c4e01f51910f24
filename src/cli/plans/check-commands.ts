/** plan check|graph: what a plan can come to, proven with its Petri net. As much as possible also works without a cluster. */
import type { Command } from 'commander';
import type { Net } from '../../orchestration/nets/index.ts';
import { arrangedNet, jsonText, netOfRun, planNet } from '../../orchestration/plans/index.ts';
import type { Plan } from '../../orchestration/plans/index.ts';
import type { ClientOptions } from '../command-options.ts';
import { clientCommand, timeoutOf, withVerbs, writeJson } from '../command-options.ts';
import type { CommandEnvironment, VerbClient } from '../environment.ts';
import { UsageError } from '../exit-codes.ts';
import { hasErrorCode } from '../member-changes.ts';
import { readNet } from '../net-commands.ts';
import { visible } from '../output.ts';
import { hasProfile } from '../profile-location.ts';
import { withoutUnprintable } from '../../protocol/index.ts';
import type { CatalogOptions } from './graph-catalogs.ts';
import type { AskedCluster } from './graph-check.ts';

interface PlanFileOptions extends ClientOptions {
  readonly offline?: true;
}

/** `use` gets no client if there is no cluster to ask, or none that answers. It asks everything before it writes anything. */
const withAnyCluster = async (
  environment: CommandEnvironment,
  options: PlanFileOptions,
  use: (client: VerbClient | undefined) => Promise<void>,
): Promise<void> => {
  if (options.offline === true || !hasProfile(options.profile, environment)) return use(undefined);
  try {
    await withVerbs(environment, options, use);
  } catch (error) {
    if (!hasErrorCode(error, 'UNAVAILABLE') && !hasErrorCode(error, 'TIMED_OUT')) throw error;
    environment.stderr.write(`futurestore: goes on without the cluster: ${visible(error.message)}\n`);
    await use(undefined);
  }
};

const askedCluster = async (client: VerbClient, timeoutMs: number): Promise<AskedCluster> => {
  const { knownNodes } = await import('./known-nodes.ts');
  return { client, nodes: await knownNodes(client, timeoutMs), timeoutMs };
};

const planFrom = async (
  environment: CommandEnvironment,
  cluster: AskedCluster | undefined,
  text: string,
  words: readonly string[],
): Promise<Plan> => {
  const { compiledPlan } = await import('./compiled-plan.ts');
  return (await compiledPlan(environment, text, words, cluster)).plan;
};

interface CheckOptions extends PlanFileOptions, CatalogOptions {}

const check = async (
  environment: CommandEnvironment,
  text: string,
  words: readonly string[],
  options: CheckOptions,
): Promise<void> => {
  const timeoutMs = await timeoutOf(options);
  const { endWith, findingsJson, findingsOf, writeFindings } = await import('./graph-check.ts');
  await withAnyCluster(environment, options, async (client) => {
    const cluster = client && (await askedCluster(client, timeoutMs));
    const plan = await planFrom(environment, cluster, text, words);
    const findings = await findingsOf(environment, plan, options, cluster);
    if (options.json === true) {
      const text = jsonText({ ...plan, check: findingsJson(findings) });
      environment.stdout.write(`${withoutUnprintable(text)}\n`);
    } else {
      const { writePlan } = await import('./plan-outline.ts');
      writePlan(environment.stdout, plan);
      await writeFindings(environment.stdout, findings);
    }
    endWith(findings);
  });
};

interface GraphOptions extends PlanFileOptions {
  readonly pnml?: true;
  readonly dot?: true;
  readonly svg?: true;
  readonly like?: string;
  readonly run?: string;
}

const writeGraph = async (
  environment: CommandEnvironment,
  plan: Plan,
  net: Net,
  options: GraphOptions,
): Promise<void> => {
  if (options.json === true) return writeJson(environment, net);
  const { toDot, toSvg, writePnml } = await import('../../orchestration/nets/index.ts');
  if (options.pnml !== true) {
    environment.stdout.write((options.dot === true ? toDot : toSvg)(net));
    return;
  }
  const earlier = options.like === undefined ? undefined : await readNet(environment, options.like, {});
  environment.stdout.write(writePnml(arrangedNet(plan, net), earlier));
};

const graph = async (
  environment: CommandEnvironment,
  text: string | undefined,
  words: readonly string[],
  options: GraphOptions,
): Promise<void> => {
  if ((text === undefined) === (options.run === undefined))
    throw new UsageError('give either the file of a plan, or a run with --run');
  if (options.like !== undefined && options.pnml !== true) throw new UsageError('--like is only for --pnml');
  const timeoutMs = await timeoutOf(options);
  if (text !== undefined)
    return withAnyCluster(environment, options, async (client) => {
      const cluster = client && (await askedCluster(client, timeoutMs));
      const plan = await planFrom(environment, cluster, text, words);
      await writeGraph(environment, plan, planNet(plan).net, options);
    });
  const { findRun } = await import('./find-run.ts');
  const { loadedRun } = await import('./follow-command.ts');
  await withVerbs(environment, options, async (client) => {
    const run = await findRun(client, options.run, timeoutMs);
    const { plan, view } = await loadedRun(client, run, timeoutMs);
    await writeGraph(environment, plan, netOfRun(plan, view), options);
  });
};

export const runHelp = 'the id of a run, or the name of a plan for its newest run';
export const planHelp = 'a file, or the name of a plan in orchestration/';

const planFileCommand = (parent: Command, name: string, file: string): Command =>
  clientCommand(parent, name)
    .argument(file, planHelp)
    .argument('[parameter...]', 'the parameters of the plan, as name=value')
    .option('--offline', 'do not ask the cluster about nodes and values');

export const addCheckCommands = (plan: Command, environment: CommandEnvironment): void => {
  planFileCommand(plan, 'check', '<file>')
    .description('say what a plan would do, or what is wrong with it, without beginning anything')
    .option(
      '--catalogs <dir>',
      'compiled catalogs, as STEP/NODE.json or NODE.json: who publishes which value',
    )
    .option('--modulepath <dirs>', 'let the Puppet of this machine compile them, with the modules from here')
    .option('--no-compile', 'do not ask the Puppet server of the nodes for them')
    .action((text: string, words: string[], options: CheckOptions) =>
      check(environment, text, words, options),
    );
  planFileCommand(plan, 'graph', '[file]')
    .description('draw the plan as a Petri net, or how a run stands in it')
    .option('--run <run>', `${runHelp}: its marking`)
    .option('--svg', 'a drawing (the default)')
    .option('--pnml', 'for ePNK, ProM, WoPeD and net check')
    .option('--like <file>', 'with --pnml: leave the nodes where they are in this earlier file')
    .option('--dot', 'for Graphviz')
    .action((text: string | undefined, words: string[], options: GraphOptions) =>
      graph(environment, text, words, options),
    );
};
