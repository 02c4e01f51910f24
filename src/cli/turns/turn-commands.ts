/**
 * The commands `turn` and `turns`: run a command while holding a turn, and list the nodes that hold or wait for one.
 *
 * A turn is a named, cluster-wide semaphore: only a limited number of nodes hold it at once.
 */
import type { Command } from 'commander';
import { clusterTime, listTurns, releaseTurn } from '../../orchestration/operations/index.ts';
import type { TurnEntry } from '../../orchestration/operations/index.ts';
import { isSegment } from '../../protocol/scopes/index.ts';
import {
  clientCommand,
  durationOption,
  optionalDuration,
  timeoutOf,
  wholeNumber,
  writeJson,
} from '../command/command-options.ts';
import type { ClientOptions } from '../command/command-options.ts';
import type { CommandEnvironment } from '../command/environment.ts';
import { badOption, EndedWith, UsageError } from '../command/exit-codes.ts';
import { roughDuration, Table, escapeForTerminal } from '../command/output.ts';
import { withOperations } from '../runs/with-operations.ts';
import { withTurnClient } from './node-relay.ts';
import { workInTurn } from './work-in-turn.ts';

interface TurnOptions extends ClientOptions {
  readonly atMost: string;
  readonly until?: string;
  readonly within: string;
  readonly reboot?: true;
  readonly ifKept?: true;
  readonly relayPatience: string;
}

const checkName = (turn: string): void => {
  if (!isSegment(turn))
    throw badOption('the name of the turn', turn, 'not a valid turn name: use A-Z a-z 0-9 . _ ~ @ : = -');
};

const runTurnCommand = async (
  environment: CommandEnvironment,
  name: string,
  command: readonly string[],
  options: TurnOptions,
): Promise<void> => {
  checkName(name);
  const { until } = options;
  const work = {
    turn: name,
    atMost: wholeNumber('--at-most', options.atMost, 1),
    command,
    ...(until !== undefined && { until }),
    withinMs: await durationOption('--within', options.within),
    output: options.json === true ? ('stderr' as const) : ('stdout' as const),
    reboots: options.reboot === true,
    ifKept: options.ifKept === true,
    relayPatienceMs: await durationOption('--relay-patience', options.relayPatience),
    ...(await optionalDuration('timeoutMs', '--timeout', options.timeout)),
  };
  const patienceMs = Math.min(work.relayPatienceMs, work.timeoutMs ?? Infinity);
  await withTurnClient(environment, options, patienceMs, async (client, stoppedRelay) => {
    const result = await workInTurn(environment, client, { ...work, stoppedRelay });
    if (options.json === true) await writeJson(environment, { turn: name, ...result });
    if (result.exitCode !== 0) throw new EndedWith(result.exitCode);
  });
};

interface TurnsOptions extends ClientOptions {
  readonly release?: string;
  readonly reason?: string;
  readonly force?: true;
}

const runTurnsCommand = async (
  environment: CommandEnvironment,
  name: string | undefined,
  options: TurnsOptions,
): Promise<void> => {
  if (name !== undefined) checkName(name);
  const timeoutMs = await timeoutOf(options);
  const { release: node, reason = '', force } = options;
  await withOperations(environment, options, timeoutMs, async (context) => {
    if (node !== undefined) {
      if (name === undefined)
        throw new UsageError(
          '--release requires the name of the turn: futurestore turns NAME --release NODE',
        );
      if (reason === '') throw new UsageError('--release requires a --reason, which is visible to all users');
      await releaseTurn(context, { turn: name, node, reason, when: force === true ? 'always' : 'idle' });
    }
    const nowMs = await clusterTime(context);
    const entries = await listTurns(context, name);
    if (options.json === true) await writeJson(environment, { turns: entries.map(asJson) });
    else writeTurns(environment, entries, nowMs);
  });
};

const asJson = ({ turn, node, status, sinceMs, ...rest }: TurnEntry): object => ({
  turn,
  node,
  status,
  since: new Date(sinceMs).toISOString(),
  ...rest,
});

const writeTurns = ({ stdout }: CommandEnvironment, entries: readonly TurnEntry[], nowMs: number): void => {
  new Table(stdout, ['TURN', 'NODE', 'STATUS', 'FOR', 'DETAIL']).write(
    entries.map(({ turn, node, status, sinceMs, detail }) => [
      turn,
      escapeForTerminal(node),
      status,
      roughDuration(nowMs - sinceMs),
      escapeForTerminal(detail),
    ]),
  );
  for (const { advice } of entries) if (advice !== undefined) stdout.write(`To do: ${advice}\n`);
};

export const addTurnCommands = (program: Command, environment: CommandEnvironment): void => {
  clientCommand(program, 'turn', /* default timeout */ 'endless')
    .description("wait for this node's turn, then run a command; limits how many nodes run it at once")
    .argument('<name>', 'the name of the turn, the same on all nodes of the cluster')
    .argument('<command...>', 'the command and its arguments, after --')
    .option('--at-most <n>', 'how many nodes may hold the turn at once', '1')
    .option(
      '--until <command>',
      'a shell command that must succeed before the turn is released (default: release when the command succeeds)',
    )
    .option('--within <duration>', 'time limit for --until, which is retried every 2 s', '10m')
    .option('--reboot', 'the command reboots the machine: hold the turn until it is back')
    .option('--if-kept', 'do nothing unless the node has kept this turn, such as across a reboot')
    .option('--relay-patience <duration>', 'how long to wait for a relay that does not answer', '60s')
    .addHelpText(
      'after',
      '\nIf the command or the check fails, the node keeps its turn, and the others wait. docs/guides/turns.md explains how to recover.',
    )
    .action((name: string, command: readonly string[], options: TurnOptions) =>
      runTurnCommand(environment, name, command, options),
    );
  clientCommand(program, 'turns')
    .description('show which nodes hold a turn or wait for one, and why')
    .argument('[name]', 'only this turn')
    .option('--release <node>', "release this node's turn, so that other nodes can continue")
    .option('--reason <text>', 'the reason, visible to all users')
    .option('--force', 'release the turn even if the node is still working')
    .action((name: string | undefined, options: TurnsOptions) => runTurnsCommand(environment, name, options));
};
