/** The command plan: runs plans from files, and shows, cancels, resumes and approves their runs. */
import type { Command } from 'commander';
import type { Plan } from '../../orchestration/plans/index.ts';
import type { ClientOptions } from '../command-options.ts';
import {
  clientCommand,
  clusterOptions,
  collect,
  optionalDuration,
  timeoutOf,
  warningTo,
  withVerbs,
  writeJson,
} from '../command-options.ts';
import type { CommandEnvironment } from '../environment.ts';
import { UsageError } from '../exit-codes.ts';
import { roughly, Table, visible } from '../output.ts';
import { addCheckCommands, planHelp, runHelp } from './check-commands.ts';

interface PlanOptions extends ClientOptions {
  readonly wait: boolean;
  readonly window?: string;
}

interface RunOptions extends PlanOptions {
  readonly noop?: true;
  readonly from?: string;
  readonly skip?: readonly string[];
}

/** The names of the steps that are left out. A sub-plan stands for all of its steps. */
const skippedSteps = ({ steps }: Plan, { from, skip = [] }: RunOptions): readonly string[] => {
  const names = steps.map(({ name }) => name);
  const meant = (wanted: string): readonly string[] => {
    const found = names.filter((name) => name === wanted || name.startsWith(`${wanted}.`));
    if (found.length > 0) return found;
    throw new UsageError(`the plan has no step ${wanted}: its steps are ${names.join(', ')}`);
  };
  const [first] = from === undefined ? [] : meant(from);
  const before = first === undefined ? [] : names.slice(0, names.indexOf(first));
  const skipped = new Set([...before, ...skip.flatMap(meant)]);
  if (skipped.size === names.length) throw new UsageError('no step of the plan is left: skip fewer of them');
  return [...skipped];
};

const runPlan = async (
  environment: CommandEnvironment,
  text: string,
  words: readonly string[],
  options: RunOptions,
): Promise<void> => {
  const timeoutMs = await timeoutOf(options);
  const window = await optionalDuration('windowMs', '--window', options.window);
  const { beginRun } = await import('./begin-run.ts');
  const { compiledPlan } = await import('./compiled-plan.ts');
  const { knownNodes } = await import('./known-nodes.ts');
  const { withLuggage } = await import('./sent-work.ts');
  await withVerbs(environment, options, async (client) => {
    const known = await knownNodes(client, timeoutMs);
    const cluster = { client, nodes: known, timeoutMs };
    const { plan: written, luggageOf } = await compiledPlan(environment, text, words, cluster);
    const skip = skippedSteps(written, options);
    const plan = await withLuggage(client, written, luggageOf, {
      known,
      timeoutMs,
      warn: warningTo(environment),
    });
    const run = { plan, noop: options.noop === true, skip };
    await beginRun(environment, client, run, { options, timeoutMs, known, ...window });
  });
};

const list = async (
  environment: CommandEnvironment,
  plan: string | undefined,
  options: ClientOptions,
): Promise<void> => {
  const timeoutMs = await timeoutOf(options);
  const { listRuns } = await import('./find-run.ts');
  const { listedRun } = await import('./run-list.ts');
  await withVerbs(environment, options, async (client) => {
    const runs = (await listRuns(client, plan ?? '*', { timeoutMs, values: true })).map(listedRun);
    if (options.json === true) return writeJson(environment, { runs });
    if (runs.length === 0) {
      environment.stdout.write('There are no runs that you may see: begin one with futurestore plan run.\n');
      return;
    }
    const nowMs = (await client.clock?.({ timeoutMs })) ?? environment.now();
    new Table(environment.stdout, ['RUN', 'PLAN', 'OUTCOME', 'BEGAN', 'BY', 'CAUSE']).write(
      runs.map(({ run, plan: name, outcome = 'goes on', startedAt, by, cause = '' }) => [
        visible(run),
        visible(name),
        outcome,
        `${roughly(nowMs - Date.parse(startedAt))} ago`,
        visible(by),
        visible(cause),
      ]),
    );
  });
};

const show = async (environment: CommandEnvironment, name: string | undefined): Promise<void> => {
  const { writePlanFiles } = await import('./shown-plans.ts');
  writePlanFiles(environment, name);
};

interface StatusOptions extends ClientOptions {
  readonly follow?: true;
}

const status = async (
  environment: CommandEnvironment,
  text: string | undefined,
  options: StatusOptions,
): Promise<void> => {
  const timeoutMs = await timeoutOf(options);
  const { findRun } = await import('./find-run.ts');
  const { followRun, showRun } = await import('./follow-command.ts');
  await withVerbs(environment, options, async (client) => {
    const found = await findRun(client, text, timeoutMs);
    const show = options.follow === true ? followRun : showRun;
    const cluster = clusterOptions(options, environment);
    await show(environment, client, found, { timeoutMs, json: options.json === true, cluster });
  });
};

interface CancelOptions extends ClientOptions {
  readonly reason?: string;
}

const cancel = async (
  environment: CommandEnvironment,
  text: string,
  options: CancelOptions,
): Promise<void> => {
  const timeoutMs = await timeoutOf(options);
  const { cancelledLine, cancelNamedRun } = await import('./cancel.ts');
  await withVerbs(environment, options, async (client) => {
    const reason = options.reason !== undefined && { reason: options.reason };
    const run = await cancelNamedRun(client, text, { timeoutMs, ...reason });
    if (options.json === true) await writeJson(environment, run);
    else environment.stdout.write(cancelledLine(run));
  });
};

interface ResumeOptions extends PlanOptions {
  readonly yes?: true;
}

const resume = async (
  environment: CommandEnvironment,
  text: string,
  options: ResumeOptions,
): Promise<void> => {
  const timeoutMs = await timeoutOf(options);
  const window = await optionalDuration('windowMs', '--window', options.window);
  const { beginRun } = await import('./begin-run.ts');
  const { confirm } = await import('./confirm.ts');
  const { findRun } = await import('./find-run.ts');
  const { knownNodes, refuseUnfitNodes } = await import('./known-nodes.ts');
  const { runToResume } = await import('./resume.ts');
  await withVerbs(environment, options, async (client) => {
    const found = await findRun(client, text, timeoutMs);
    const { run, lines, isOwn } = await runToResume(client, found, timeoutMs);
    const known = await knownNodes(client, timeoutMs);
    refuseUnfitNodes(run.plan, known);
    await confirm(environment, lines, isOwn || options.yes === true);
    await beginRun(environment, client, run, { options, timeoutMs, known, ...window });
  });
};

interface RefuseOptions extends ClientOptions {
  readonly reason?: string;
}

const answer = async (
  environment: CommandEnvironment,
  verdict: 'approve' | 'refuse',
  [text, step]: readonly [string, string | undefined],
  options: RefuseOptions,
): Promise<void> => {
  const timeoutMs = await timeoutOf(options);
  const { answerStep } = await import('./approve.ts');
  const { findRun } = await import('./find-run.ts');
  await withVerbs(environment, options, async (client) => {
    const found = await findRun(client, text, timeoutMs);
    const refusal = verdict === 'refuse' ? (options.reason ?? '') : undefined;
    const answered = await answerStep(client, found, step, {
      timeoutMs,
      ...(refusal !== undefined && { refusal }),
    });
    if (options.json === true)
      return writeJson(environment, {
        plan: found.plan,
        run: found.run,
        step: answered,
        approved: verdict === 'approve',
      });
    environment.stdout.write(`${visible(answered)} is ${verdict === 'refuse' ? 'refused' : 'approved'}\n`);
  });
};

const beginning = (command: Command): Command =>
  command
    .option('--window <duration>', 'let no other node begin after this time, such as 2h')
    .option('--no-wait', 'only begin, and print the id of the run');

export const addPlanCommands = (program: Command, environment: CommandEnvironment): void => {
  const plan = program
    .command('plan')
    .description('run plans: catalogs over many nodes, in order, with decisions');
  beginning(clientCommand(plan, 'run', 'request'))
    .description(
      'run a plan and follow it until it ends: exit code 0 ok, 3 failed, 4 timed out, 10 cancelled',
    )
    .argument('<file>', planHelp)
    .argument('[parameter...]', 'the parameters of the plan, as name=value')
    .option('--noop', 'only say what would change')
    .option('--from <step>', 'leave out all steps before this one')
    .option('--skip <step>', 'leave out this step; can be repeated', collect)
    .action((text: string, words: string[], options: RunOptions) =>
      runPlan(environment, text, words, options),
    );
  addCheckCommands(plan, environment);
  plan
    .command('show')
    .description('print the file of a plan, or the names of all plans that are here')
    .argument('[name]', 'such as patch, which comes with futurestore')
    .action((name: string | undefined) => show(environment, name));
  clientCommand(plan, 'list')
    .description('print the runs of plans, the newest first')
    .argument('[plan]', 'only the runs of this plan')
    .action((name: string | undefined, options: ClientOptions) => list(environment, name, options));
  clientCommand(plan, 'status')
    .description('print how a run stands, or how it has ended')
    .argument('[run]', `${runHelp} (default: the newest run)`)
    .option('--follow', 'go on until it ends, with the exit code of plan run')
    .action((text: string | undefined, options: StatusOptions) => status(environment, text, options));
  clientCommand(plan, 'cancel')
    .description('end a run at once, also where nodes are away or wait')
    .argument('<run>', runHelp)
    .option('--reason <text>', 'why, for those who look at it later')
    .action((text: string, options: CancelOptions) => cancel(environment, text, options));
  beginning(clientCommand(plan, 'resume', 'request'))
    .description('run a plan again from where a run has ended: what was ok is not repeated')
    .argument('<run>', runHelp)
    .option('--yes', 'do not ask, also if somebody else has begun the run')
    .action((text: string, options: ResumeOptions) => resume(environment, text, options));
  clientCommand(plan, 'approve')
    .description('let a run go on that asks a person')
    .argument('<run>', runHelp)
    .argument('[step]', 'needed if several steps ask')
    .action((text: string, step: string | undefined, options: ClientOptions) =>
      answer(environment, 'approve', [text, step], options),
    );
  clientCommand(plan, 'refuse')
    .description('answer no to a run that asks a person: the step fails')
    .argument('<run>', runHelp)
    .argument('[step]', 'needed if several steps ask')
    .option('--reason <text>', 'why, for those who look at it later')
    .action((text: string, step: string | undefined, options: RefuseOptions) =>
      answer(environment, 'refuse', [text, step], options),
    );
};
