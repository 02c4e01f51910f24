/** The `schedule` command: plans that the servers start at set times. */
import type { Command } from 'commander';
import {
  addSchedule,
  checkScheduleName,
  clusterTime,
  findSchedule,
  listSchedules,
  outdatedRulesProblem,
  pauseSchedule,
  removeSchedule,
  runSchedule,
  scheduleStatus,
  showPublication,
} from '../../orchestration/operations/index.ts';
import type {
  OperationContext,
  SchedulePreview,
  ScheduleRequest,
  ScheduleStatus,
} from '../../orchestration/operations/index.ts';
import { filesAsWritten } from '../../orchestration/plans/language/index.ts';
import {
  calendarProblem,
  nextTime,
  timeIn,
  timeText,
  zoneProblem,
} from '../../orchestration/schedules/index.ts';
import type { KnownSchedule } from '../../orchestration/schedules/index.ts';
import { clientCommand, optionalDuration, timeoutOf, writeJson } from '../command/command-options.ts';
import type { ClientOptions } from '../command/command-options.ts';
import type { CommandEnvironment } from '../command/environment.ts';
import { badOption, UsageError } from '../command/exit-codes.ts';
import { roughDuration, Table, escapeForTerminal } from '../command/output.ts';
import { planHelp } from './check-commands.ts';
import { confirm } from './confirm.ts';
import { showStartedRun } from './follow-command.ts';
import { machineZone } from './machine-zone.ts';
import { nodesText } from './plan-outline.ts';
import {
  asStrings,
  declarationsOf,
  parametersHelp,
  paramsOption,
  planParameters,
  requestParameters,
  type ParameterOptions,
} from './plan-parameters.ts';
import { withOperations } from './with-operations.ts';

interface AddOptions extends ClientOptions, ParameterOptions {
  readonly at?: string;
  readonly every?: string;
  readonly zone?: string;
  readonly window?: string;
  readonly noop?: true;
  readonly beside?: true;
  readonly replace?: true;
  readonly published?: true;
}

/** The end of a time such as '2026-12-24 03:00+01:00' or '2026-12-24 02:00Z'. */
const utcOffsetSuffix = /(?:Z|[+-]\d\d:\d\d)$/;

/** The zone from --zone, or else this machine's. */
const zoneOf = (environment: CommandEnvironment, options: AddOptions): string => {
  const { variables } = environment;
  const zone = options.zone ?? machineZone(variables['TZ']) ?? '';
  const problem = zoneProblem(zone);
  if (problem !== undefined && options.zone !== undefined) throw badOption('--zone', options.zone, problem);
  // `addSchedule` checks the rules for a calendar, but gets a single time already converted.
  const outdated =
    problem === undefined && options.at !== undefined
      ? outdatedRulesProblem(zone, environment.now())
      : undefined;
  if (problem === undefined && outdated === undefined) return zone;
  // The zone is unusable, but a time with an offset is the same in every zone.
  if (options.at !== undefined && utcOffsetSuffix.test(options.at)) return 'UTC';
  if (outdated !== undefined) throw new UsageError(outdated);
  const source = variables['TZ'] === undefined ? '/etc/localtime' : `TZ=${variables['TZ']}`;
  throw new UsageError(
    `the time zone of this machine (${source}) has no unambiguous name: give one, such as --zone Europe/Berlin`,
  );
};

/** The answer of a command that changes a schedule: with --json, the schedule as `schedule list` prints it. */
const writeStatus = async (
  environment: CommandEnvironment,
  context: OperationContext,
  name: string,
  nowMs: number,
): Promise<void> =>
  writeJson(environment, asJson(await scheduleStatus(context, await findSchedule(context, name), nowMs)));

type Timing = { readonly at: string } | { readonly every: string };

/** Requires exactly one of --at and --every. */
const timingOf = ({ at, every }: AddOptions): Timing => {
  if (at !== undefined && every === undefined) return { at };
  if (every !== undefined && at === undefined) return { every };
  throw new UsageError(
    "specify when to run: either --at '2026-12-24 03:00', or --every '0 3 * * sun' for each Sunday at 3:00",
  );
};

const parseTiming = (timing: Timing, zone: string, nowMs: number): ScheduleRequest['begins'] => {
  if ('every' in timing) {
    const problem = calendarProblem(timing.every, zone, nowMs);
    if (problem !== undefined) throw badOption('--every', timing.every, `not a valid calendar: ${problem}`);
    return { kind: 'again', calendar: timing.every };
  }
  const atMs = timeIn(timing.at, zone);
  if (atMs === undefined) throw badOption('--at', timing.at, "not a time such as '2026-12-24 03:00'");
  if (atMs <= nowMs) throw badOption('--at', timing.at, `in the past: it is now ${timeText(nowMs, zone)}`);
  return { kind: 'once', atMs };
};

const add = async (
  environment: CommandEnvironment,
  name: string,
  planFile: string,
  parameterArgs: readonly string[],
  options: AddOptions,
): Promise<void> => {
  const timeoutMs = await timeoutOf(options);
  const windowField = await optionalDuration('windowMs', '--window', options.window);
  checkScheduleName(name);
  const timing = timingOf(options);
  const zone = zoneOf(environment, options);
  await withOperations(environment, options, timeoutMs, async (context) => {
    const declared =
      options.published === true
        ? await showPublication(context, planFile)
        : declarationsOf(environment, [planFile]);
    const { parameters, within } =
      options.published === true
        ? { parameters: await requestParameters(environment, parameterArgs, options), within: undefined }
        : await planParameters(environment, planFile, parameterArgs, options);
    const nowMs = await clusterTime(context);
    const begins = parseTiming(timing, zone, nowMs);
    const request = {
      name,
      plan: planFile,
      parameters: asStrings(parameters, declared.parameters),
      begins,
      zone,
      ...windowField,
      noop: options.noop === true,
      beside: options.beside === true,
      replace: options.replace === true,
      published: options.published === true,
    };
    const schedule = await addSchedule(within?.(context) ?? context, request, nowMs);
    if (options.json === true) return writeStatus(environment, context, name, nowMs);
    if (request.replace && (await findSchedule(context, name)).state.isPaused) {
      environment.stdout.write(
        `${escapeForTerminal(name)}: replaced, and still paused: to resume it, use futurestore schedule resume ${escapeForTerminal(name)}\n`,
      );
      return;
    }
    const nextMs = nextTime(schedule, nowMs) ?? nowMs;
    environment.stdout.write(
      `${escapeForTerminal(name)}: the next run of ${escapeForTerminal(schedule.plan)} begins on ${timeText(nextMs, zone)}, in ${roughDuration(nextMs - nowMs)}\n`,
    );
  });
};

const nextText = ({ nextMs, isPaused, problem, zone }: ScheduleStatus, nowMs: number): string => {
  if (isPaused) return 'paused';
  if (nextMs === undefined) return problem ?? '-';
  const time = timeText(nextMs, zone);
  if (problem !== undefined) return `${time}, but ${problem}`;
  return nextMs > nowMs ? `${time}, in ${roughDuration(nextMs - nowMs)}` : 'now';
};

/** Describes the last run, and a later start that was skipped (`leftOut`). */
const lastText = ({ last, leftOut, zone }: ScheduleStatus): string => {
  const parts: string[] = [];
  if (last !== undefined) parts.push(`${last.run} ${last.outcome ?? ''}`.trim());
  if (leftOut !== undefined) parts.push(`skipped on ${timeText(leftOut.atMs, zone)}: ${leftOut.reason}`);
  return parts.join('; ') || '-';
};

/** A schedule's status for --json, with ISO 8601 times. */
const asJson = ({ nextMs, leftOut, ...status }: ScheduleStatus): object => ({
  ...status,
  next: nextMs && new Date(nextMs).toISOString(),
  leftOut: leftOut && { at: new Date(leftOut.atMs).toISOString(), reason: leftOut.reason },
});

const list = async (environment: CommandEnvironment, options: ClientOptions): Promise<void> => {
  const timeoutMs = await timeoutOf(options);
  await withOperations(environment, options, timeoutMs, async (context) => {
    const nowMs = await clusterTime(context);
    const all = await listSchedules(context, nowMs);
    if (options.json === true) return writeJson(environment, { schedules: all.map(asJson) });
    if (all.length === 0) {
      environment.stdout.write(
        'No schedules are visible to you. Create one with futurestore schedule add.\n',
      );
      return;
    }
    const byTime = all.toSorted((one, other) => (one.nextMs ?? Infinity) - (other.nextMs ?? Infinity));
    new Table(environment.stdout, ['NAME', 'PLAN', 'BY', 'NEXT', 'LAST']).write(
      byTime.map((one) =>
        [one.name, one.plan, one.by, nextText(one, nowMs), lastText(one)].map(escapeForTerminal),
      ),
    );
  });
};

const laterTimesShown = 2;

/** The start times that follow the next one, formatted. */
const timesAfterNext = (
  schedule: KnownSchedule['schedule'],
  { nextMs, zone }: ScheduleStatus,
): readonly string[] => {
  const times: string[] = [];
  let timeMs = nextMs;
  while (timeMs !== undefined && times.length < laterTimesShown) {
    timeMs = nextTime(schedule, timeMs);
    if (timeMs !== undefined) times.push(timeText(timeMs, zone));
  }
  return times;
};

const show = async (environment: CommandEnvironment, name: string, options: ClientOptions): Promise<void> => {
  const timeoutMs = await timeoutOf(options);
  await withOperations(environment, options, timeoutMs, async (context) => {
    const nowMs = await clusterTime(context);
    const storedSchedule = await findSchedule(context, name);
    const status = await scheduleStatus(context, storedSchedule, nowMs);
    const { schedule } = storedSchedule;
    const { parameters, noop, beside } = schedule;
    const files = filesAsWritten(schedule);
    if (options.json === true)
      return writeJson(environment, { ...asJson(status), parameters, noop, beside, files });
    const laterTimes = timesAfterNext(schedule, status);
    const parameterArgs = Object.entries(parameters).map(([parameter, value]) => `${parameter}=${value}`);
    const lines: readonly (readonly [string, string])[] = [
      [
        'plan',
        [status.plan, ...parameterArgs, ...(noop ? ['(noop)'] : []), ...(beside ? ['(beside)'] : [])].join(
          ' ',
        ),
      ],
      ['begins', status.begins],
      ['zone', status.zone],
      ['window', status.window ?? 'none: nodes can start at any time'],
      [
        'by',
        `${status.by} (${status.published ? 'requests the published plan' : "runs use this user's permissions"})`,
      ],
      ['next', nextText(status, nowMs)],
      ...(status.isPaused ? [] : laterTimes.map((time) => ['', time] as const)),
      ['last', lastText(status)],
    ];
    for (const [what, text] of lines)
      environment.stdout.write(`${what.padEnd(8)}${escapeForTerminal(text)}\n`);
  });
};

const resumedText = (status: ScheduleStatus, nowMs: number): string => {
  const plan = escapeForTerminal(status.plan);
  const hasTimePassed = status.nextMs === undefined && status.problem === undefined;
  return hasTimePassed
    ? `will not run, because its time has passed: use futurestore schedule run to start ${plan} now`
    : `will run ${plan} again: ${nextText(status, nowMs)}`;
};

const setPaused = async (
  environment: CommandEnvironment,
  name: string,
  isPaused: boolean,
  options: ClientOptions,
): Promise<void> => {
  const timeoutMs = await timeoutOf(options);
  await withOperations(environment, options, timeoutMs, async (context) => {
    await pauseSchedule(context, name, isPaused);
    const nowMs = await clusterTime(context);
    const status = await scheduleStatus(context, await findSchedule(context, name), nowMs);
    if (options.json === true) return writeJson(environment, asJson(status));
    const outcome = isPaused
      ? 'is paused until futurestore schedule resume. A run in progress continues.'
      : resumedText(status, nowMs);
    environment.stdout.write(`${escapeForTerminal(name)} ${outcome}\n`);
  });
};

interface RunOptions extends ClientOptions {
  readonly wait: boolean;
  readonly yes?: true;
}

/** Like `plan run`, with the rights of whoever gives the command. */
const runNow = async (environment: CommandEnvironment, name: string, options: RunOptions): Promise<void> => {
  const timeoutMs = await timeoutOf(options);
  const ask = ({ writtenBy, isOwn, steps }: SchedulePreview): Promise<void> => {
    const lines = steps.map((step) =>
      [`${step.name}: ${step.work}`, nodesText(step.targets)].filter(Boolean).join(', on '),
    );
    const preview = isOwn ? [] : [`${writtenBy} created this schedule. Its steps:`, ...lines];
    const skipsPrompt = isOwn || options.yes === true;
    return confirm(environment, preview, skipsPrompt);
  };
  await withOperations(environment, options, timeoutMs, async (context) =>
    showStartedRun(environment, context, await runSchedule(context, name, ask), options),
  );
};

const remove = async (
  environment: CommandEnvironment,
  name: string,
  options: ClientOptions,
): Promise<void> => {
  const timeoutMs = await timeoutOf(options);
  await withOperations(environment, options, timeoutMs, async (context) => {
    await removeSchedule(context, name);
    if (options.json === true) return writeJson(environment, { name, removed: true });
    environment.stdout.write(`${escapeForTerminal(name)} was removed. A run in progress continues.\n`);
  });
};

const nameHelp = 'the name of the schedule';

export const addScheduleCommands = (program: Command, environment: CommandEnvironment): void => {
  const schedule = program.command('schedule').description('run plans at a set time, once or repeatedly');
  clientCommand(schedule, 'add')
    .description('schedule a plan')
    .argument('<name>', 'a name for the schedule')
    .argument('<file>', planHelp)
    .argument('[parameter...]', parametersHelp)
    .addOption(paramsOption())
    .option('--at <time>', "once, such as '2026-12-24 03:00'")
    .option('--every <calendar>', "repeatedly, in crontab syntax: '0 3 * * sun' is each Sunday at 3:00")
    .option('--zone <zone>', "the time zone, such as Europe/Berlin (default: this machine's)")
    .option('--window <duration>', 'start no more nodes this long after the scheduled time, such as 2h')
    .option('--noop', 'only report what would change')
    .option('--beside', 'ignore other runs on the same nodes, and nodes that they left half-way')
    .option('--published', 'start the published plan of this name, instead of storing a copy of a file')
    .option('--replace', 'replace an existing schedule with this name')
    .action((name: string, planFile: string, parameterArgs: string[], options: AddOptions) =>
      add(environment, name, planFile, parameterArgs, options),
    );
  clientCommand(schedule, 'list')
    .description('list all schedules with their next and last runs')
    .action((options: ClientOptions) => list(environment, options));
  clientCommand(schedule, 'show')
    .description('print what a schedule does and when')
    .argument('<name>', nameHelp)
    .action((name: string, options: ClientOptions) => show(environment, name, options));
  clientCommand(schedule, 'run', 'request')
    .description("run the schedule's plan now, with your permissions; the schedule is unchanged")
    .argument('<name>', nameHelp)
    .option('--no-wait', 'start the run, print its id and exit')
    .option('--yes', 'do not ask for confirmation, even if another user created the schedule')
    .action((name: string, options: RunOptions) => runNow(environment, name, options));
  clientCommand(schedule, 'pause')
    .description('pause a schedule; runs that fall due are skipped')
    .argument('<name>', nameHelp)
    .action((name: string, options: ClientOptions) => setPaused(environment, name, true, options));
  clientCommand(schedule, 'resume')
    .description('resume a paused schedule from its next due time')
    .argument('<name>', nameHelp)
    .action((name: string, options: ClientOptions) => setPaused(environment, name, false, options));
  clientCommand(schedule, 'remove')
    .description('remove a schedule')
    .argument('<name>', nameHelp)
    .action((name: string, options: ClientOptions) => remove(environment, name, options));
};
