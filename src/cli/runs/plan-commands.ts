/** The `plan` command: runs plan files, and shows, cancels, resumes and approves their runs. */
import type { Command } from 'commander';
import {
  cancelRun,
  clusterTime,
  findRun,
  listPlanRuns,
  listShownRuns,
  remainingStepLine,
  resumeRun,
  runToCancel,
  runToResume,
  startPlan,
} from '../../orchestration/operations/index.ts';
import type { ResumePreview } from '../../orchestration/operations/index.ts';
import {
  clientCommand,
  collectRepeated,
  optionalDuration,
  timeoutOf,
  writeJson,
} from '../command/command-options.ts';
import type { ClientOptions } from '../command/command-options.ts';
import type { CommandEnvironment } from '../command/environment.ts';
import { roughDuration, Table, escapeForTerminal } from '../command/output.ts';
import { addAnswerCommands } from './answer-commands.ts';
import { addCheckCommands, planHelp, runHelp, runningRunHelp } from './check-commands.ts';
import { confirm } from './confirm.ts';
import { followRun, showRun, showSensitiveOption, showStartedRun } from './follow-command.ts';
import { parametersHelp, paramsOption, planParameters, type ParameterOptions } from './plan-parameters.ts';
import { addPublishCommands } from './publish-commands.ts';
import { cancelledLine } from './run-report.ts';
import { writePlanFiles } from './shown-plans.ts';
import { withOperations } from './with-operations.ts';

interface PlanOptions extends ClientOptions {
  readonly wait: boolean;
  readonly window?: string;
  readonly beside?: true;
}

interface RunOptions extends PlanOptions, ParameterOptions {
  readonly noop?: true;
  readonly from?: string;
  readonly skip?: readonly string[];
}

const runPlan = async (
  environment: CommandEnvironment,
  planFile: string,
  parameterArgs: readonly string[],
  options: RunOptions,
): Promise<void> => {
  const timeoutMs = await timeoutOf(options);
  const windowOption = await optionalDuration('windowMs', '--window', options.window);
  const { noop, from, skip, beside } = options;
  const { parameters, within } = await planParameters(environment, planFile, parameterArgs, options);
  const request = {
    plan: planFile,
    parameters,
    noop,
    from,
    skip,
    beside,
    ...windowOption,
  };
  await withOperations(environment, options, timeoutMs, async (context) =>
    showStartedRun(environment, context, await startPlan(within(context), request), options),
  );
};

const list = async (
  environment: CommandEnvironment,
  plan: string | undefined,
  options: ClientOptions,
): Promise<void> => {
  const timeoutMs = await timeoutOf(options);
  await withOperations(environment, options, timeoutMs, async (context) => {
    if (options.json === true) return writeJson(environment, { runs: await listPlanRuns(context, plan) });
    const runs = await listShownRuns(context, plan);
    if (runs.length === 0) {
      environment.stdout.write('No runs are visible to you. Start one with futurestore plan run.\n');
      return;
    }
    const nowMs = await clusterTime(context);
    new Table(environment.stdout, ['RUN', 'PLAN', 'OUTCOME', 'STARTED', 'BY', 'CAUSE']).write(
      runs.map(({ run, plan: name, outcome, waitsForRun, startedAt, by, cause = '' }) => [
        escapeForTerminal(run),
        escapeForTerminal(name),
        outcome ?? (waitsForRun === undefined ? 'running' : 'waiting'),
        `${roughDuration(nowMs - Date.parse(startedAt))} ago`,
        escapeForTerminal(by),
        escapeForTerminal(waitsForRun === undefined ? cause : `for run ${waitsForRun}`),
      ]),
    );
  });
};

interface StatusOptions extends ClientOptions {
  readonly follow?: true;
}

const status = async (
  environment: CommandEnvironment,
  runOrPlan: string | undefined,
  options: StatusOptions,
): Promise<void> => {
  const timeoutMs = await timeoutOf(options);
  await withOperations(environment, options, timeoutMs, async (context) => {
    const show = options.follow === true ? followRun : showRun;
    await show(environment, context, await findRun(context, runOrPlan), options);
  });
};

interface CancelOptions extends ClientOptions {
  readonly reason?: string;
}

const cancel = async (
  environment: CommandEnvironment,
  runOrPlan: string,
  options: CancelOptions,
): Promise<void> => {
  const timeoutMs = await timeoutOf(options);
  await withOperations(environment, options, timeoutMs, async (context) => {
    const run = await cancelRun(context, await runToCancel(context, runOrPlan), options.reason);
    if (options.json === true) await writeJson(environment, run);
    else environment.stdout.write(cancelledLine(run));
  });
};

interface ResumeOptions extends PlanOptions {
  readonly yes?: true;
}

const resume = async (
  environment: CommandEnvironment,
  runOrPlan: string,
  options: ResumeOptions,
): Promise<void> => {
  const timeoutMs = await timeoutOf(options);
  const windowOption = await optionalDuration('windowMs', '--window', options.window);
  const confirmResume = ({ startedBy, isOwn, remainingSteps }: ResumePreview): Promise<void> => {
    const lines = [
      `${startedBy} started this run. Remaining work:`,
      ...remainingSteps.map(remainingStepLine),
    ];
    const skipsPrompt = isOwn || options.yes === true;
    return confirm(environment, lines, skipsPrompt);
  };
  await withOperations(environment, options, timeoutMs, async (context) => {
    const started = await resumeRun(context, await runToResume(context, runOrPlan), {
      ...windowOption,
      beside: options.beside,
      confirm: confirmResume,
    });
    await showStartedRun(environment, context, started, options);
  });
};

/** Adds a subcommand that starts a run. Its --timeout applies to each request, not to the whole run. */
const runStartingCommand = (parent: Command, name: string): Command =>
  clientCommand(parent, name, 'request')
    .addOption(showSensitiveOption())
    .option('--window <duration>', 'start no more nodes after this duration, such as 2h')
    .option('--beside', 'ignore other runs on the same nodes, and nodes that they left half-way')
    .option('--no-wait', 'start the run, print its id and exit');

export const addPlanCommands = (program: Command, environment: CommandEnvironment): void => {
  const plan = program
    .command('plan')
    .description('check, run and manage plans: ordered steps across many nodes');
  runStartingCommand(plan, 'run')
    .description(
      'run a plan and follow it until it finishes: exit code 0 ok, 3 failed, 4 timed out, 10 cancelled',
    )
    .argument('<file>', planHelp)
    .argument('[parameter...]', parametersHelp)
    .addOption(paramsOption())
    .option('--noop', 'only report what would change')
    .option('--from <step>', 'skip all steps before this one')
    .option('--skip <step>', 'skip this step; can be repeated', collectRepeated)
    .action((planFile: string, parameterArgs: string[], options: RunOptions) =>
      runPlan(environment, planFile, parameterArgs, options),
    );
  addCheckCommands(plan, environment);
  plan
    .command('show')
    .description("print a plan's file, or list the available plans")
    .argument('[name]', 'a plan name, such as the built-in patch')
    .action((name: string | undefined) => writePlanFiles(environment, name));
  clientCommand(plan, 'list')
    .description('list plan runs, newest first')
    .argument('[plan]', 'only the runs of this plan')
    .action((name: string | undefined, options: ClientOptions) => list(environment, name, options));
  clientCommand(plan, 'status')
    .description('print the status or result of a run')
    .argument('[run]', `${runHelp} (default: the latest run)`)
    .option('--follow', 'follow the run until it finishes; exit codes as for plan run')
    .addOption(showSensitiveOption())
    .action((runOrPlan: string | undefined, options: StatusOptions) =>
      status(environment, runOrPlan, options),
    );
  clientCommand(plan, 'cancel')
    .description('cancel a run immediately, even on nodes that are offline or waiting')
    .argument('<run>', runningRunHelp)
    .option('--reason <text>', 'the reason, recorded with the run')
    .action((runOrPlan: string, options: CancelOptions) => cancel(environment, runOrPlan, options));
  runStartingCommand(plan, 'resume')
    .description('resume a run where it stopped, skipping work that succeeded')
    .argument('<run>', 'a run id, or a plan name if only one of its runs has work left')
    .option('--yes', 'do not ask for confirmation, even if another user started the run')
    .action((runOrPlan: string, options: ResumeOptions) => resume(environment, runOrPlan, options));
  addAnswerCommands(plan, environment);
  addPublishCommands(plan, environment);
};
