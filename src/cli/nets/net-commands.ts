/** net check|simulate|convert: Petri nets in files, without a cluster. */
import { basename, resolve } from 'node:path';
import type { Command } from 'commander';
import { Option } from 'commander';
import { readWholeFile, UnusableFileError } from '../../lib/text/index.ts';
import type { NetGameOptions } from '../../dashboard/index.ts';
import type { Net } from '../../orchestration/nets/index.ts';
import { durationOption, wholeNumber, writeJson } from '../command/command-options.ts';
import type { CommandEnvironment } from '../command/environment.ts';
import { parseSize } from '../../protocol/index.ts';
import { badOption, EndedWith, exitCodes, UsageError } from '../command/exit-codes.ts';
import {
  check as checkNet,
  incidenceOfNet,
  NetError,
  readPnml,
  toDot,
  toSvg,
  writePnml,
} from '../../orchestration/nets/index.ts';
import { hasFailedCheck, reportJson, reportText, undecidedProperties } from './net-report.ts';
import { NetSimulation } from './net-simulation.ts';
import { openNetGame } from '../../dashboard/index.ts';
import { serveUntilInterrupted } from '../command/served-page.ts';

interface FileOptions {
  readonly net?: string;
}

interface CheckOptions extends FileOptions {
  readonly time: string;
  readonly memory: string;
  readonly json?: true;
}

interface SimulateOptions extends FileOptions {
  readonly trace?: string;
  readonly random?: string;
  readonly seed?: string;
  readonly browser?: true;
  readonly open: boolean;
}

/** The limit for --memory, because the state space is stored in contiguous arrays. */
const memoryMax = 32 * 2 ** 30;

const memoryOption = (text: string): number => {
  const bytes = parseSize(text);
  if (bytes === undefined || bytes < 2 ** 20 || bytes > memoryMax)
    throw badOption('--memory', text, 'not a size between 1MiB and 32GiB, such as 512MiB or 1GiB');
  return bytes;
};

const fileCommand = (parent: Command, name: string): Command =>
  parent
    .command(name)
    .argument('<file>', 'a net as PNML, from ePNK, ProM, WoPeD, PIPE, TAPAAL and others')
    .option('--net <id>', 'the net to use, if the file has several');

/** Turns a `NetError` into a usage error that names the file. */
const blamingFile = <Result>(file: string, make: () => Result): Result => {
  try {
    return make();
  } catch (error) {
    if (error instanceof NetError) throw new UsageError(`${file}: ${error.message}`);
    throw error;
  }
};

export const readNet = async (
  environment: CommandEnvironment,
  file: string,
  { net }: FileOptions,
): Promise<Net> => {
  let bytes: Uint8Array;
  try {
    bytes = readWholeFile(resolve(environment.workingDirectory, file));
  } catch (error) {
    if (error instanceof UnusableFileError) throw new UsageError(`the net ${file} ${error.message}`);
    const { code, message } = error as NodeJS.ErrnoException;
    throw new UsageError(`cannot read the net ${file}: ${code === 'ENOENT' ? 'it does not exist' : message}`);
  }
  return blamingFile(file, () => readPnml(bytes, net === undefined ? {} : { net }));
};

const check = async (environment: CommandEnvironment, file: string, options: CheckOptions): Promise<void> => {
  const timeMs = await durationOption('--time', options.time);
  const memoryBytes = memoryOption(options.memory);
  const startMs = environment.now();
  const net = await readNet(environment, file, options);
  const incidence = blamingFile(file, () => incidenceOfNet(net));
  const findings = checkNet(incidence, {
    memoryBytes,
    // The fraction of the time limit that has passed.
    timeUsed: () => (environment.now() - startMs) / timeMs,
  });
  if (options.json === true) await writeJson(environment, reportJson(net, findings));
  else environment.stdout.write(reportText(net, findings, basename(file)));
  if (hasFailedCheck(findings)) throw new EndedWith(exitCodes.troubleFound);
  if (undecidedProperties(findings).length > 0) throw new EndedWith(exitCodes.undecided);
};

/** A seeded random number generator (linear congruential, using the high bits). */
const seededRandom = (seed: number): (() => number) => {
  let state = seed >>> 0;
  return () => {
    state = (Math.imul(state, 1_664_525) + 1_013_904_223) >>> 0;
    return (state >>> 8) / 2 ** 24;
  };
};

const simulate = async (
  environment: CommandEnvironment,
  file: string,
  { trace, random: randomSteps, seed, browser, open, ...options }: SimulateOptions,
): Promise<void> => {
  const steps = randomSteps === undefined ? undefined : wholeNumber('--random', randomSteps, 1, 1_000_000);
  if (steps !== undefined && browser === true)
    throw new UsageError('--random cannot be used with --browser: the page has a button for random steps');
  const net = await readNet(environment, file, options);
  const game = {
    seed: seed === undefined ? environment.now() % 10_000 : wholeNumber('--seed', seed, 0),
    ...(trace !== undefined && { trace }),
  };
  try {
    if (browser === true) await playInBrowser(environment, { ...game, net, file, seededRandom }, open);
    else {
      await new NetSimulation(net, environment).run({
        ...game,
        ...(steps !== undefined && { steps }),
        random: seededRandom(game.seed),
      });
    }
  } catch (error) {
    if (error instanceof NetError) throw new UsageError(error.message);
    throw error;
  }
};

const playInBrowser = async (
  environment: CommandEnvironment,
  game: NetGameOptions,
  open: boolean,
): Promise<void> => {
  const server = await openNetGame(game);
  await serveUntilInterrupted(environment, server, { name: 'the simulation', open });
};

const formats = ['pnml', 'dot', 'svg'] as const;

const convert = async (
  environment: CommandEnvironment,
  file: string,
  { to, ...options }: FileOptions & { readonly to: string },
): Promise<void> => {
  const format = formats.find((one) => one === to.toLowerCase());
  if (format === undefined) throw badOption('--to', to, `not one of ${formats.join(', ')}`);
  const net = await readNet(environment, file, options);
  const write = { pnml: writePnml, dot: toDot, svg: toSvg }[format];
  if (format === 'pnml' && net.transitions.some(({ priority }) => priority !== undefined))
    environment.stderr.write(
      'futurestore: transition priorities are omitted, because standard PNML does not support them\n',
    );
  environment.stdout.write(write(net));
};

const formatOption = (): Option => {
  const option = new Option('--to <format>', 'the format').makeOptionMandatory();
  // Unlike `.choices()`, this only affects the help and shell completion. `convert` validates the format, and accepts capital letters.
  option.argChoices = [...formats];
  return option;
};

export const addNetCommands = (program: Command, environment: CommandEnvironment): void => {
  const net = program.command('net').description('check, simulate and convert Petri nets in PNML files');
  fileCommand(net, 'check')
    .description(
      'check a net for boundedness, soundness and deadlocks: exit code 0 ok, 3 problem found, 4 undecided',
    )
    .option('--time <duration>', 'stop after this duration, and report what is proven so far', '30s')
    .option('--memory <size>', 'the memory limit for visited markings', '1GiB')
    .option('--json', 'print JSON')
    .action((file: string, options: CheckOptions) => check(environment, file, options));
  fileCommand(net, 'simulate')
    .description('simulate a net step by step, choosing which transition fires')
    .option('--random <steps>', 'fire this many random transitions instead')
    .option('--seed <number>', 'the random seed, to repeat a simulation')
    .option(
      '--trace <transitions>',
      'fire these transitions instead, by id or name, as net check --json prints them',
    )
    .option('--browser', 'simulate in a browser, on a page served locally')
    .option('--no-open', 'with --browser: only print the link')
    .action((file: string, options: SimulateOptions) => simulate(environment, file, options));
  fileCommand(net, 'convert')
    .description('write the net as PNML, as a drawing (SVG), or for Graphviz (DOT)')
    .addOption(formatOption())
    .action((file: string, options: FileOptions & { readonly to: string }) =>
      convert(environment, file, options),
    );
};
