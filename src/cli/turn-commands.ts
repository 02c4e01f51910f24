/** The commands turn and turns: do something when it is this node's turn, and see whose turn it is. */
import type { Command } from 'commander';
import {
  hasTurn,
  releaseOf,
  turnAdvice,
  turnsIn,
  turnTrouble,
  whyNoTurn,
  type TurnSeeker,
} from '../orchestration/waits/index.ts';
import { isSegment } from '../protocol/scopes/index.ts';
import { revokeTurn, turnPatterns } from '../protocol/waiting/index.ts';
import {
  clientCommand,
  durationOption,
  failure,
  optionalDuration,
  timeoutOf,
  wholeNumber,
  withVerbs,
  writeJson,
  type ClientOptions,
} from './command-options.ts';
import type { CommandEnvironment, VerbClient } from './environment.ts';
import { badOption, EndedWith, UsageError } from './exit-codes.ts';
import { roughly, Table, visible } from './output.ts';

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
    throw badOption('the name of the turn', turn, 'not one segment of a key: use A-Z a-z 0-9 . _ ~ @ : = -');
};

const turn = async (
  environment: CommandEnvironment,
  name: string,
  command: readonly string[],
  options: TurnOptions,
): Promise<void> => {
  checkName(name);
  const { until } = options;
  const asked = {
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
  // Loaded here, so that `turns` starts quickly.
  const { workInTurn } = await import('./turn/work-in-turn.ts');
  await withVerbs(environment, options, async (client) => {
    const result = await workInTurn(environment, client, asked);
    if (options.json === true) await writeJson(environment, { turn: name, ...result });
    if (result.exitCode !== 0) throw new EndedWith(result.exitCode);
  });
};

interface TurnsOptions extends ClientOptions {
  readonly release?: string;
  readonly reason?: string;
  readonly force?: true;
}

const turns = async (
  environment: CommandEnvironment,
  name: string | undefined,
  options: TurnsOptions,
): Promise<void> => {
  if (name !== undefined) checkName(name);
  const timeoutMs = await timeoutOf(options);
  await withVerbs(environment, options, async (client) => {
    if (options.release !== undefined) await release(client, name, options, timeoutMs);
    const nowMs = (await client.clock?.({ timeoutMs })) ?? environment.now();
    const lines = await readTurns(client, name ?? '*', timeoutMs);
    if (options.json === true) await writeJson(environment, { turns: [...lines.values()].flatMap(asJson) });
    else writeTurns(environment, lines, nowMs);
  });
};

const readTurns = async (
  client: VerbClient,
  turn: string,
  timeoutMs: number,
): Promise<ReadonlyMap<string, readonly TurnSeeker[]>> => {
  const { listAll } = await import('./wait-facts.ts');
  const patterns = turnPatterns(turn);
  const futures = await Promise.all(patterns.map((one) => listAll(client, one, { timeoutMs, values: true })));
  const lines = [...turnsIn(futures.flat())].map(
    ([name, line]) => [name, line.filter((seeker) => statusOf(seeker) !== undefined)] as const,
  );
  return new Map(lines.filter(([, line]) => line.length > 0).sort(([a], [b]) => (a < b ? -1 : 1)));
};

const release = async (
  client: VerbClient,
  turn: string | undefined,
  { release: node = '', reason = '', force }: TurnsOptions,
  timeoutMs: number,
): Promise<void> => {
  if (turn === undefined)
    throw new UsageError('--release needs the name of the turn: futurestore turns NAME --release NODE');
  if (reason === '') throw new UsageError('--release needs a --reason, which everybody sees');
  const line = (await readTurns(client, turn, timeoutMs)).get(turn) ?? [];
  const seeker = line.find((one) => one.node === node);
  if (seeker === undefined || releaseOf(seeker) !== undefined)
    throw await failure('NOT_FOUND', `${visible(node)} has no turn of ${turn}, and waits for none`);
  if (hasTurn(seeker) && turnTrouble(seeker) === undefined && force !== true)
    throw new UsageError(
      `${visible(node)} is at work in its turn, and another node would begin at the same time: end that first, or say --force`,
    );
  const { planRequest } = seeker;
  if (!hasTurn(seeker) && planRequest !== undefined)
    throw new UsageError(
      `${visible(node)} waits for a plan, which would ask again: end that first, with futurestore cancel ${visible(planRequest.run ?? '')}`,
    );
  const operations = revokeTurn(seeker.futures, reason);
  // A relay takes one operation at a time. The first one releases the turn.
  for (const write of client.identify === undefined ? [operations] : operations.map((one) => [one]))
    await client.batch(write, { timeoutMs });
};

/** Undefined: there is nothing to say of this node any more. */
const statusOf = (seeker: TurnSeeker): string | undefined => {
  if (hasTurn(seeker)) return turnTrouble(seeker) === undefined ? 'has its turn' : 'keeps its turn';
  if (seeker.granted.state === 'pending') return 'waits';
  return releaseOf(seeker) === undefined ? undefined : 'released';
};

const detailOf = (line: readonly TurnSeeker[], seeker: TurnSeeker): string => {
  const { request, granted } = seeker;
  if (hasTurn(seeker)) return turnTrouble(seeker) ?? request.what ?? '';
  return granted.state === 'pending' ? whyNoTurn(line, seeker, () => true) : (releaseOf(seeker) ?? '');
};

const asJson = (line: readonly TurnSeeker[]) =>
  line.map((seeker) => ({
    turn: seeker.turn,
    node: seeker.node,
    status: statusOf(seeker),
    since: new Date(seeker.granted.changedAtMs).toISOString(),
    atMost: seeker.request.atMost,
    detail: detailOf(line, seeker),
    ...(hasTurn(seeker) && turnTrouble(seeker) !== undefined && { advice: turnAdvice(seeker) }),
  }));

const writeTurns = (
  environment: CommandEnvironment,
  lines: ReadonlyMap<string, readonly TurnSeeker[]>,
  nowMs: number,
): void => {
  const table = new Table(environment.stdout, ['TURN', 'NODE', 'STATUS', 'FOR', 'DETAIL']);
  table.write(
    [...lines].flatMap(([name, line]) =>
      line.map((seeker) => [
        name,
        visible(seeker.node),
        statusOf(seeker) ?? '',
        roughly(nowMs - seeker.granted.changedAtMs),
        visible(detailOf(line, seeker)),
      ]),
    ),
  );
  const kept = [...lines.values()].flat().filter((one) => hasTurn(one) && turnTrouble(one) !== undefined);
  for (const seeker of kept) environment.stdout.write(`To do: ${turnAdvice(seeker)}\n`);
};

export const addTurnCommands = (program: Command, environment: CommandEnvironment): void => {
  clientCommand(program, 'turn', 'endless')
    .description(
      'run a command when it is the turn of this node, so that not all nodes of a cluster do the same at once',
    )
    .argument('<name>', 'the name of the turn, the same on all nodes of the cluster')
    .argument('<command...>', 'the command and its arguments, behind --')
    .option('--at-most <n>', 'how many nodes may have the turn at a time', '1')
    .option(
      '--until <command>',
      'for the shell: it succeeds when the next node may go on (default: as soon as the command succeeds)',
    )
    .option('--within <duration>', 'how long --until may take to succeed. It is tried every 2 s', '10m')
    .option('--reboot', 'the command reboots the machine: hold the turn until it is back')
    .option('--if-kept', 'do nothing unless the node has kept this turn, such as across a reboot')
    .option('--relay-patience <duration>', 'how long to wait for a relay that does not answer', '60s')
    .addHelpText(
      'after',
      '\nIf the command or the check fails, the node keeps its turn, and the others wait. docs/turns.md says what to do then.',
    )
    .action((name: string, command: readonly string[], options: TurnOptions) =>
      turn(environment, name, command, options),
    );
  clientCommand(program, 'turns')
    .description('print which nodes have their turn or wait for it, and why')
    .argument('[name]', 'only this turn')
    .option('--release <node>', 'take the turn from this node, so that the others go on')
    .option('--reason <text>', 'why, for everybody to see')
    .option('--force', 'also if the node is at work in its turn')
    .action((name: string | undefined, options: TurnsOptions) => turns(environment, name, options));
};
