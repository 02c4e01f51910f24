/** The command schedule: plans that begin by themselves. */
import type { Command } from 'commander';
import { stepText } from '../../orchestration/plans/index.ts';
import { nameOf } from '../../orchestration/waits/index.ts';
import { clientCommand, optionalDuration, timeoutOf, withVerbs, writeJson } from '../command-options.ts';
import type { ClientOptions } from '../command-options.ts';
import type { CommandEnvironment, VerbClient } from '../environment.ts';
import { badOption, UsageError } from '../exit-codes.ts';
import { roughly, Table, visible } from '../output.ts';
import { planHelp } from './check-commands.ts';
import type { ScheduleStanding } from './known-schedules.ts';

const clusterTime = async (
  environment: CommandEnvironment,
  client: VerbClient,
  timeoutMs: number,
): Promise<number> => (await client.clock?.({ timeoutMs })) ?? environment.now();

interface AddOptions extends ClientOptions {
  readonly at?: string;
  readonly every?: string;
  readonly zone?: string;
  readonly window?: string;
  readonly noop?: true;
  readonly replace?: true;
}

const zoneOf = async (
  { variables }: CommandEnvironment,
  given: string | undefined,
  at: string | undefined,
): Promise<string> => {
  const { zoneProblem } = await import('../../orchestration/schedules/index.ts');
  const { machineZone } = await import('./machine-zone.ts');
  const zone = given ?? machineZone(variables['TZ']) ?? '';
  const problem = zoneProblem(zone);
  if (problem === undefined) return zone;
  if (given !== undefined) throw badOption('--zone', given, problem);
  // A time with an offset is the same in every zone.
  if (at !== undefined && /(?:Z|[+-]\d\d:\d\d)$/.test(at)) return 'UTC';
  const source = variables['TZ'] === undefined ? '/etc/localtime' : `TZ=${variables['TZ']}`;
  throw new UsageError(
    `the time zone of this machine (${source}) has no unambiguous name: give one, such as --zone Europe/Berlin`,
  );
};

/** The answer of a command that changes a schedule: with --json, the schedule as `schedule list` prints it. */
const writeStanding = async (
  environment: CommandEnvironment,
  client: VerbClient,
  name: string,
  times: { readonly nowMs: number; readonly timeoutMs: number },
): Promise<void> => {
  const { findSchedule, standingOf } = await import('./known-schedules.ts');
  const known = await findSchedule(client, name, times.timeoutMs);
  await writeJson(environment, asJson(await standingOf(client, known, times)));
};

const add = async (
  environment: CommandEnvironment,
  [name, text, words]: readonly [string, string, readonly string[]],
  { at, every, zone: givenZone, noop, ...options }: AddOptions,
): Promise<void> => {
  const timeoutMs = await timeoutOf(options);
  const window = await optionalDuration('windowMs', '--window', options.window);
  const { calendarProblem, nextTime, timeIn, timeText } =
    await import('../../orchestration/schedules/index.ts');
  const { isSegment } = await import('../../protocol/scopes/index.ts');
  const { knownNodes } = await import('./known-nodes.ts');
  const { addSchedule } = await import('./known-schedules.ts');
  const { newSchedule } = await import('./new-schedule.ts');
  if (!isSegment(name))
    throw new UsageError(`${name} can not be the name of a schedule: take letters, digits and dashes`);
  if ((at === undefined) === (every === undefined))
    throw new UsageError(
      "say when: either --at '2026-12-24 03:00', or --every '0 3 * * sun' for each Sunday at 3:00",
    );
  const zone = await zoneOf(environment, givenZone, at);
  await withVerbs(environment, options, async (client) => {
    const nowMs = await clusterTime(environment, client, timeoutMs);
    const problem = every === undefined ? undefined : calendarProblem(every, zone, nowMs);
    if (every !== undefined && problem !== undefined)
      throw badOption('--every', every, `no calendar: ${problem}`);
    const atMs = at === undefined ? undefined : timeIn(at, zone);
    if (at !== undefined && atMs === undefined)
      throw badOption('--at', at, "no time, such as '2026-12-24 03:00'");
    if (at !== undefined && atMs !== undefined && atMs <= nowMs)
      throw badOption('--at', at, `over: it is ${timeText(nowMs, zone)} now`);
    const begins =
      atMs === undefined
        ? ({ kind: 'again', calendar: every ?? '' } as const)
        : ({ kind: 'once', atMs } as const);
    const schedule = await newSchedule(
      environment,
      client,
      { text, words, noop: noop === true, begins, zone, ...window },
      { known: await knownNodes(client, timeoutMs), timeoutMs },
    );
    await addSchedule(client, { name, schedule, replaces: options.replace === true }, { nowMs, timeoutMs });
    if (options.json === true) return writeStanding(environment, client, name, { nowMs, timeoutMs });
    const nextMs = nextTime(schedule, nowMs) ?? nowMs;
    environment.stdout.write(
      `${visible(name)} begins ${visible(schedule.plan)} on ${timeText(nextMs, zone)}, in ${roughly(nextMs - nowMs)}\n`,
    );
  });
};

const nextText = (
  { nextMs, isPaused, problem, zone }: ScheduleStanding,
  nowMs: number,
  timeText: (atMs: number, zone: string) => string,
): string => {
  if (isPaused) return 'paused';
  if (nextMs === undefined) return problem ?? '-';
  const time = timeText(nextMs, zone);
  if (problem !== undefined) return `${time}, but ${problem}`;
  return nextMs > nowMs ? `${time}, in ${roughly(nextMs - nowMs)}` : 'now';
};

const lastText = (
  { last, leftOut, zone }: ScheduleStanding,
  timeText: (atMs: number, zone: string) => string,
): string =>
  [
    ...(last === undefined ? [] : [`${last.run} ${last.outcome ?? ''}`.trim()]),
    ...(leftOut === undefined ? [] : [`left out on ${timeText(leftOut.atMs, zone)}: ${leftOut.reason}`]),
  ].join('; ') || '-';

/** Times as text. */
const asJson = ({ nextMs, leftOut, ...standing }: ScheduleStanding): object => ({
  ...standing,
  next: nextMs && new Date(nextMs).toISOString(),
  leftOut: leftOut && { at: new Date(leftOut.atMs).toISOString(), reason: leftOut.reason },
});

const list = async (environment: CommandEnvironment, options: ClientOptions): Promise<void> => {
  const timeoutMs = await timeoutOf(options);
  const { timeText } = await import('../../orchestration/schedules/index.ts');
  const { knownSchedules, standingOf } = await import('./known-schedules.ts');
  await withVerbs(environment, options, async (client) => {
    const nowMs = await clusterTime(environment, client, timeoutMs);
    const known = await knownSchedules(client, timeoutMs);
    const all = await Promise.all(known.map((one) => standingOf(client, one, { nowMs, timeoutMs })));
    if (options.json === true) return writeJson(environment, { schedules: all.map(asJson) });
    if (all.length === 0) {
      environment.stdout.write(
        'There are no schedules that you may see: make one with futurestore schedule add.\n',
      );
      return;
    }
    const byTime = all.toSorted((one, other) => (one.nextMs ?? Infinity) - (other.nextMs ?? Infinity));
    new Table(environment.stdout, ['NAME', 'PLAN', 'BY', 'NEXT', 'LAST']).write(
      byTime.map((one) =>
        [one.name, one.plan, one.by, nextText(one, nowMs, timeText), lastText(one, timeText)].map(visible),
      ),
    );
  });
};

/** How many of the next times are shown. */
const timesShown = 3;

const show = async (environment: CommandEnvironment, name: string, options: ClientOptions): Promise<void> => {
  const timeoutMs = await timeoutOf(options);
  const { nextTime, timeText } = await import('../../orchestration/schedules/index.ts');
  const { findSchedule, standingOf } = await import('./known-schedules.ts');
  await withVerbs(environment, options, async (client) => {
    const nowMs = await clusterTime(environment, client, timeoutMs);
    const known = await findSchedule(client, name, timeoutMs);
    const standing = await standingOf(client, known, { nowMs, timeoutMs });
    const { schedule } = known;
    const { parameters, noop, files } = schedule;
    if (options.json === true)
      return writeJson(environment, { ...asJson(standing), parameters, noop, files });
    const later: string[] = [];
    for (let ms = standing.nextMs; ms !== undefined && later.length < timesShown - 1;) {
      ms = nextTime(schedule, ms);
      if (ms !== undefined) later.push(timeText(ms, standing.zone));
    }
    const words = Object.entries(parameters).map(([parameter, value]) => `${parameter}=${value}`);
    const lines: readonly (readonly [string, string])[] = [
      ['plan', [standing.plan, ...words, ...(noop ? ['(noop)'] : [])].join(' ')],
      ['begins', standing.begins],
      ['zone', standing.zone],
      ['window', standing.window ?? 'none: all nodes get their turn'],
      ['by', `${standing.by}, whose rights its runs have`],
      ['next', nextText(standing, nowMs, timeText)],
      ...(standing.isPaused ? [] : later.map((time) => ['', time] as const)),
      ['last', lastText(standing, timeText)],
    ];
    for (const [what, text] of lines) environment.stdout.write(`${what.padEnd(8)}${visible(text)}\n`);
  });
};

const pause = async (
  environment: CommandEnvironment,
  name: string,
  isPaused: boolean,
  options: ClientOptions,
): Promise<void> => {
  const timeoutMs = await timeoutOf(options);
  const { timeText } = await import('../../orchestration/schedules/index.ts');
  const { findSchedule, pauseSchedule, standingOf } = await import('./known-schedules.ts');
  await withVerbs(environment, options, async (client) => {
    const nowMs = await clusterTime(environment, client, timeoutMs);
    const times = { nowMs, timeoutMs };
    await pauseSchedule(client, await findSchedule(client, name, timeoutMs), isPaused, times);
    if (options.json === true) return writeStanding(environment, client, name, times);
    const standing = await standingOf(client, await findSchedule(client, name, timeoutMs), times);
    const plan = visible(standing.plan);
    const resumed =
      standing.nextMs === undefined && standing.problem === undefined
        ? `begins nothing, because its time is over: futurestore schedule run begins ${plan} now`
        : `begins ${plan} again: ${nextText(standing, nowMs, timeText)}`;
    const next = isPaused
      ? 'begins nothing until futurestore schedule resume. A run that has begun goes on.'
      : resumed;
    environment.stdout.write(`${visible(name)} ${next}\n`);
  });
};

interface RunOptions extends ClientOptions {
  readonly wait: boolean;
  readonly yes?: true;
}

/** Like `plan run`, with the rights of whoever gives the command. */
const runNow = async (environment: CommandEnvironment, name: string, options: RunOptions): Promise<void> => {
  const timeoutMs = await timeoutOf(options);
  const { beginRun } = await import('./begin-run.ts');
  const { confirm } = await import('./confirm.ts');
  const { knownNodes } = await import('./known-nodes.ts');
  const { findSchedule } = await import('./known-schedules.ts');
  const { plannedWithPresentTasks } = await import('./new-schedule.ts');
  const { nodesText } = await import('./plan-outline.ts');
  await withVerbs(environment, options, async (client) => {
    const { schedule, principal } = await findSchedule(client, name, timeoutMs);
    const known = await knownNodes(client, timeoutMs);
    const plan = await plannedWithPresentTasks(environment, client, schedule, { known, timeoutMs });
    const isOwn = principal === client.state.server?.principal;
    const lines = plan.steps.map((step) =>
      [`${step.name}: ${stepText(step)}`, nodesText(step.targets)].filter(Boolean).join(', on '),
    );
    await confirm(
      environment,
      isOwn ? [] : [`${nameOf(principal)} has written this schedule. It does:`, ...lines],
      isOwn || options.yes === true,
    );
    const { noop, windowMs } = schedule;
    const run = { plan, noop, skip: [] };
    const window = windowMs !== undefined && { windowMs };
    await beginRun(environment, client, run, { options, timeoutMs, known, ...window });
  });
};

const remove = async (
  environment: CommandEnvironment,
  name: string,
  options: ClientOptions,
): Promise<void> => {
  const timeoutMs = await timeoutOf(options);
  const { removeSchedule } = await import('./known-schedules.ts');
  await withVerbs(environment, options, async (client) => {
    await removeSchedule(client, name, timeoutMs);
    if (options.json === true) return writeJson(environment, { name, removed: true });
    environment.stdout.write(`${visible(name)} begins nothing any more. A run that has begun goes on.\n`);
  });
};

const nameHelp = 'the name of the schedule';

export const addScheduleCommands = (program: Command, environment: CommandEnvironment): void => {
  const schedule = program
    .command('schedule')
    .description('begin plans at a time, or again and again, whichever servers are there');
  clientCommand(schedule, 'add')
    .description('let a plan begin by itself')
    .argument('<name>', 'a name for the schedule')
    .argument('<file>', planHelp)
    .argument('[parameter...]', 'the parameters of the plan, as name=value')
    .option('--at <time>', "once, such as '2026-12-24 03:00'")
    .option('--every <calendar>', "again and again, as in a crontab: '0 3 * * sun' is each Sunday at 3:00")
    .option('--zone <zone>', 'the time zone, such as Europe/Berlin (default: that of this machine)')
    .option('--window <duration>', 'let no other node begin later than this after that time, such as 2h')
    .option('--noop', 'only say what would change')
    .option('--replace', 'take the place of a schedule with this name')
    .action((name: string, text: string, words: string[], options: AddOptions) =>
      add(environment, [name, text, words], options),
    );
  clientCommand(schedule, 'list')
    .description('print all schedules, with the next and the last run of each')
    .action((options: ClientOptions) => list(environment, options));
  clientCommand(schedule, 'show')
    .description('print what a schedule does and when')
    .argument('<name>', nameHelp)
    .action((name: string, options: ClientOptions) => show(environment, name, options));
  clientCommand(schedule, 'run', 'request')
    .description('begin its plan now, with your own rights; its times stay as they are')
    .argument('<name>', nameHelp)
    .option('--no-wait', 'only begin, and print the id of the run')
    .option('--yes', 'do not ask, also if somebody else has written the schedule')
    .action((name: string, options: RunOptions) => runNow(environment, name, options));
  clientCommand(schedule, 'pause')
    .description('let it begin nothing for a while: what comes due meanwhile is left out')
    .argument('<name>', nameHelp)
    .action((name: string, options: ClientOptions) => pause(environment, name, true, options));
  clientCommand(schedule, 'resume')
    .description('let it begin its plan again, from the next time on')
    .argument('<name>', nameHelp)
    .action((name: string, options: ClientOptions) => pause(environment, name, false, options));
  clientCommand(schedule, 'remove')
    .description('let a schedule begin nothing any more')
    .argument('<name>', nameHelp)
    .action((name: string, options: ClientOptions) => remove(environment, name, options));
};
