/**
 * The commands `drain`, which moves all agents off one server, and `rebalance`, which spreads them evenly. Agents move gradually, within a
 * grace period. A `DrainStanding` is the drained server's report: its id (`member`), its number of agents, and the leader's id.
 */
import type { Command } from 'commander';
import { formatDuration, hasErrorCode, limits } from '../../protocol/index.ts';
import type { DrainStanding, MemberList } from '../../protocol/index.ts';
import {
  clientCommand,
  defaultTimeout,
  durationOption,
  failure,
  optionalDuration,
  withClient,
  writeJson,
} from '../command/command-options.ts';
import type { ClientOptions } from '../command/command-options.ts';
import type { CommandClient, CommandEnvironment } from '../command/environment.ts';
import { UsageError } from '../command/exit-codes.ts';
import { Table, escapeForTerminal } from '../command/output.ts';
import { withProgress } from '../command/progress.ts';
import type { Progress } from '../command/progress.ts';
import { chooseMember, Deadline, serverLabel } from './member-changes.ts';

interface GraceOptions extends ClientOptions {
  readonly grace?: string;
}

interface DrainOptions extends GraceOptions {
  readonly end?: true;
  readonly wait?: true;
}

const deadlineOf = async (environment: CommandEnvironment, options: ClientOptions): Promise<Deadline> =>
  new Deadline(environment, await durationOption('--timeout', options.timeout ?? defaultTimeout));

const graceOf = async ({ grace }: GraceOptions): Promise<{ readonly graceMs?: number }> => {
  const graceOption = await optionalDuration('graceMs', '--grace', grace);
  if ((graceOption.graceMs ?? 0) <= limits.departureGraceMsMax) return graceOption;
  throw new UsageError(
    `--grace is ${grace ?? ''}: the maximum is ${formatDuration(limits.departureGraceMsMax)}`,
  );
};

const seconds = (ms: number): string => (ms < 1000 ? `${ms} ms` : `${Math.round(ms / 100) / 10} s`);

const agentsText = (count: number): string => (count === 1 ? '1 agent' : `${count} agents`);

const leaderText = ({ leader, member }: DrainStanding, { members }: MemberList): string => {
  if (leader === undefined) return 'no leader is known';
  const name = members.find(({ id }) => id === leader)?.name ?? '';
  return leader === member
    ? 'it remains the leader until another server can take over'
    : `the leader is ${serverLabel({ id: leader, name })}`;
};

const departureText = ({ agents, graceMs }: DrainStanding): string => {
  if (agents === 0) return 'none are connected';
  return `${agentsText(agents)} will move within ${seconds(graceMs)}`;
};

const stillConnectedText = (count: number): string =>
  `${agentsText(count)} ${count === 1 ? 'is' : 'are'} still connected`;

/** Throws TIMED_OUT if the server still has agents after `waitMs`. */
const waitUntilEmpty = async (
  client: CommandClient,
  environment: CommandEnvironment,
  member: number,
  waitMs: number,
  progress: Progress,
): Promise<void> => {
  const deadline = new Deadline(environment, waitMs);
  let remainingAgents: number | undefined;
  for (;;) {
    try {
      const status = await client.status(deadline.remainingTimeout);
      remainingAgents = status.members.find(({ id }) => id === member)?.connections ?? 0;
    } catch (error) {
      if (!hasErrorCode(error, 'TIMED_OUT')) throw error;
    }
    if (remainingAgents === 0) return;
    if (remainingAgents !== undefined) {
      const count = remainingAgents;
      progress.show(() => stillConnectedText(count));
    }
    if (deadline.hasPassed) break;
    await deadline.pauseBeforeNextPoll();
  }
  const detail = remainingAgents === undefined ? '' : `: ${stillConnectedText(remainingAgents)}`;
  throw await failure('TIMED_OUT', `server ${member} did not finish draining within ${waitMs} ms${detail}`);
};

const drain = async (
  environment: CommandEnvironment,
  idOrName: string,
  options: DrainOptions,
): Promise<void> => {
  const deadline = await deadlineOf(environment, options);
  const grace = await graceOf(options);
  const end = options.end === true;
  const wait = options.wait === true;
  if (end && (options.grace !== undefined || wait))
    throw new UsageError('--end takes effect immediately: omit --grace and --wait');
  await withClient(environment, options, async (client) => {
    const list = await client.members(deadline.remainingTimeout);
    const target = chooseMember(list, idOrName);
    const drainStatus = await client.drainServer(target.id, { ...grace, end, ...deadline.remainingTimeout });
    if (wait) {
      const waitMs = drainStatus.graceMs + deadline.timeoutMs;
      await withProgress(environment, (progress) =>
        waitUntilEmpty(client, environment, target.id, waitMs, progress),
      );
    }
    if (options.json === true) {
      const report = { ...drainStatus, name: target.name, leader: drainStatus.leader ?? null };
      await writeJson(environment, wait ? { ...report, empty: true } : report);
      return;
    }
    const title = serverLabel(target);
    if (end) {
      const agents = drainStatus.agents === 0 ? 'none' : drainStatus.agents;
      environment.stdout.write(
        `${title} accepts agents again (${agents} connected): see futurestore rebalance\n`,
      );
      return;
    }
    const text = `${title} no longer accepts agents: ${departureText(drainStatus)}; ${leaderText(drainStatus, list)}`;
    environment.stdout.write(wait ? `${text}\nall agents have left\n` : `${text}\n`);
  });
};

const rebalance = async (environment: CommandEnvironment, options: GraceOptions): Promise<void> => {
  const deadline = await deadlineOf(environment, options);
  const grace = await graceOf(options);
  await withClient(environment, options, async (client) => {
    const { servers, graceMs } = await client.rebalance({ ...grace, ...deadline.remainingTimeout });
    if (options.json === true) {
      await writeJson(environment, { servers, graceMs });
      return;
    }
    new Table(environment.stdout, ['NAME', 'AGENTS', 'MOVING']).write(
      servers.map(({ name, agents, moving, leftOut }) =>
        leftOut
          ? [escapeForTerminal(name), '-', 'left out']
          : [escapeForTerminal(name), String(agents), String(moving)],
      ),
    );
    const moving = servers.reduce((sum, share) => sum + share.moving, 0);
    environment.stdout.write(
      moving === 0
        ? 'no agents need to move\n'
        : `${agentsText(moving)} will move within ${seconds(graceMs)}\n`,
    );
  });
};

const graceHelp =
  'the period over which to move agents, such as 10s or 5m, at most 1h (default: 5 s, and 10 ms for each agent)';

export const addDrainCommands = (program: Command, environment: CommandEnvironment): void => {
  clientCommand(program, 'drain')
    .description('move all agents and the leadership off a server, until it restarts or you use --end')
    .argument('<who>', 'the server: its name, or its id, as 4 or id:4')
    .option('--grace <duration>', graceHelp)
    .option('--wait', 'wait until all agents have left')
    .option('--end', 'end the drain, so that the server accepts agents again')
    .action((idOrName: string, options: DrainOptions) => drain(environment, idOrName, options));
  clientCommand(program, 'rebalance')
    .description('spread agents evenly over the servers')
    .option('--grace <duration>', graceHelp)
    .action((options: GraceOptions) => rebalance(environment, options));
};
