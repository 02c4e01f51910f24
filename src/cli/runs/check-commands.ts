/** `plan check` and `plan graph`: the possible outcomes of a plan, and its Petri net. Both do as much as they can without a cluster. */
import type { Command } from 'commander';
import { withoutUnprintable } from '../../lib/text/index.ts';
import type { Net } from '../../orchestration/nets/index.ts';
import {
  checkPlan,
  checkReport,
  findRun,
  loadRun,
  preparePlan,
} from '../../orchestration/operations/index.ts';
import type { OfflineContext, OperationContext } from '../../orchestration/operations/index.ts';
import { arrangedNet, netOfRun, planNet } from '../../orchestration/plans/analysis/index.ts';
import { jsonText, type Plan } from '../../orchestration/plans/model/index.ts';
import { toStoredPlan } from '../../orchestration/plans/records/index.ts';
import { hasErrorCode } from '../../protocol/index.ts';
import { clientCommand, timeoutOf, writeJson } from '../command/command-options.ts';
import type { ClientOptions } from '../command/command-options.ts';
import type { CommandEnvironment } from '../command/environment.ts';
import { UsageError } from '../command/exit-codes.ts';
import { escapeForTerminal } from '../command/output.ts';
import { hasProfile } from '../command/profile-location.ts';
import { readNet } from '../nets/net-commands.ts';
import { valuesOfCatalogs } from './graph-catalogs.ts';
import type { CatalogOptions } from './graph-catalogs.ts';
import { exitUnlessSound, writeFindings } from './graph-check.ts';
import { writePlan } from './plan-outline.ts';
import { parametersHelp, paramsOption, planParameters, type ParameterOptions } from './plan-parameters.ts';
import { withOperations, withoutCluster } from './with-operations.ts';
import { toDot, toSvg, writePnml } from '../../orchestration/nets/index.ts';

interface PlanFileOptions extends ClientOptions, ParameterOptions {
  readonly offline?: true;
}

/**
 * Calls `use` with a client if a cluster is reachable, and otherwise without. `use` must finish its requests before it prints, because
 * it is called again if the cluster does not respond.
 */
const withOptionalCluster = async (
  environment: CommandEnvironment,
  options: PlanFileOptions,
  timeoutMs: number,
  use: (context: OperationContext | OfflineContext) => Promise<void>,
): Promise<void> => {
  if (options.offline === true || !hasProfile(options.profile, environment))
    return withoutCluster(environment, timeoutMs, use);
  try {
    await withOperations(environment, options, timeoutMs, use);
  } catch (error) {
    if (!hasErrorCode(error, 'UNAVAILABLE') && !hasErrorCode(error, 'TIMED_OUT')) throw error;
    environment.stderr.write(
      `futurestore: continuing without the cluster: ${escapeForTerminal(error.message)}\n`,
    );
    await withoutCluster(environment, timeoutMs, use);
  }
};

interface CheckOptions extends PlanFileOptions, CatalogOptions {}

const check = async (
  environment: CommandEnvironment,
  planFile: string,
  parameterArgs: readonly string[],
  options: CheckOptions,
): Promise<void> => {
  const timeoutMs = await timeoutOf(options);
  const { parameters, within } = await planParameters(environment, planFile, parameterArgs, options);
  const request = { plan: planFile, parameters, compile: options.compile !== false };
  await withOptionalCluster(environment, options, timeoutMs, async (context) => {
    const { plan, findings } = await checkPlan(within(context), request, (compiled) =>
      valuesOfCatalogs(environment, compiled, options),
    );
    if (options.json === true) {
      const text = jsonText({ ...toStoredPlan(plan), check: checkReport(findings) });
      environment.stdout.write(`${withoutUnprintable(text)}\n`);
    } else {
      writePlan(environment.stdout, plan);
      await writeFindings(environment.stdout, findings);
    }
    exitUnlessSound(findings);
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
  if (options.pnml !== true) {
    environment.stdout.write((options.dot === true ? toDot : toSvg)(net));
    return;
  }
  const layoutSource = options.like === undefined ? undefined : await readNet(environment, options.like, {});
  environment.stdout.write(writePnml(arrangedNet(plan, net), layoutSource));
};

const graph = async (
  environment: CommandEnvironment,
  planFile: string | undefined,
  parameterArgs: readonly string[],
  options: GraphOptions,
): Promise<void> => {
  if ((planFile === undefined) === (options.run === undefined))
    throw new UsageError('specify either a plan file or --run');
  if (options.like !== undefined && options.pnml !== true) throw new UsageError('--like requires --pnml');
  const timeoutMs = await timeoutOf(options);
  if (planFile !== undefined) {
    const { parameters, within } = await planParameters(environment, planFile, parameterArgs, options);
    return withOptionalCluster(environment, options, timeoutMs, async (context) => {
      const { plan } = await preparePlan(within(context), { plan: planFile, parameters });
      await writeGraph(environment, plan, planNet(plan).net, options);
    });
  }
  await withOperations(environment, options, timeoutMs, async (context) => {
    // `facts` is the run as it is stored, and `view` the status of its steps.
    const { facts, view } = await loadRun(context, await findRun(context, options.run));
    const { plan } = facts.run;
    await writeGraph(environment, plan, netOfRun(plan, view), options);
  });
};

export const runHelp = 'a run id, or a plan name for its latest run';
export const runningRunHelp = 'a run id, or a plan name if only one of its runs is in progress';
export const planHelp = 'a file, or the name of a plan in orchestration/';

const planFileCommand = (parent: Command, name: string, fileArgument: string): Command =>
  clientCommand(parent, name)
    .argument(fileArgument, planHelp)
    .argument('[parameter...]', parametersHelp)
    .addOption(paramsOption())
    .option('--offline', 'do not query the cluster for nodes and values');

export const addCheckCommands = (plan: Command, environment: CommandEnvironment): void => {
  planFileCommand(plan, 'check', '<file>')
    .description('validate a plan and show what it would do, without running it')
    .option(
      '--catalogs <dir>',
      'compiled catalogs (STEP/NODE.json or NODE.json) that show which node publishes which value',
    )
    .option('--modulepath <dirs>', 'compile the catalogs with the local Puppet and these modules')
    .option('--no-compile', 'do not request catalogs from the Puppet server')
    .action((planFile: string, parameterArgs: string[], options: CheckOptions) =>
      check(environment, planFile, parameterArgs, options),
    );
  planFileCommand(plan, 'graph', '[file]')
    .description('draw a plan, or the state of a run, as a Petri net')
    .option('--run <run>', `${runHelp}: draw its current marking`)
    .option('--svg', 'write an SVG drawing (default)')
    .option('--pnml', 'write PNML, for ePNK, ProM, WoPeD and net check')
    .option('--like <file>', 'with --pnml: keep the layout of this earlier file')
    .option('--dot', 'write DOT, for Graphviz')
    .action((planFile: string | undefined, parameterArgs: string[], options: GraphOptions) =>
      graph(environment, planFile, parameterArgs, options),
    );
};
