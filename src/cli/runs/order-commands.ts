/** The commands `run`, `rerun`, `restart`, `reboot`, `update` and `cancel`: ad hoc work on nodes, without a plan file. */
import { basename, extname, resolve } from 'node:path';
import type { Command } from 'commander';
import { readTextFile, UnusableFileError } from '../../lib/text/index.ts';
import {
  cancelOrders,
  cancelRun,
  catalogWork,
  findRun,
  nodesToCancel,
  storePackage,
  rerunNodes,
  selectTargets,
  signedUpdate,
  startWork,
} from '../../orchestration/operations/index.ts';
import type {
  AttachedWork,
  CancelledRun,
  LastWork,
  OperationContext,
  Signer,
  StartedRun,
  Targets,
} from '../../orchestration/operations/index.ts';
import {
  defaultBackWithinMs,
  isRunId,
  stepText,
  type Step,
  type Work,
} from '../../orchestration/plans/model/index.ts';
import type { WorkLimits } from '../../orchestration/plans/engine/index.ts';
import {
  clientCommand,
  collectRepeated,
  defaultTimeout,
  durationOption,
  nodesHelp,
  optionalDuration,
  wholeNumber,
  writeJson,
} from '../command/command-options.ts';
import type { ClientOptions } from '../command/command-options.ts';
import type { CommandEnvironment } from '../command/environment.ts';
import { badOption, UsageError } from '../command/exit-codes.ts';
import { escapeForTerminal } from '../command/output.ts';
import { catalogIn } from './catalog-text.ts';
import { classesOf } from './class-words.ts';
import { confirm } from './confirm.ts';
import { showStartedRun } from './follow-command.ts';
import type { OutputTiming } from './follow-command.ts';
import { packOwnVersion } from './own-version.ts';
import { cancelledLine } from './run-report.ts';
import { withOperations } from './with-operations.ts';

export interface NodeOptions extends ClientOptions {
  readonly outdated?: readonly string[];
  readonly beginWithin?: string;
  readonly concurrency?: string;
  readonly maxFailures?: string;
  /** False with --no-wait. Absent for commands without that option. */
  readonly wait?: boolean;
}

/** Selects the nodes, starts a run on them, and shows it. */
const runOnNodes = async (
  environment: CommandEnvironment,
  selectors: readonly string[],
  options: NodeOptions,
  start: (context: OperationContext, targets: Targets) => Promise<StartedRun>,
  output?: OutputTiming,
): Promise<void> => {
  // Requests to the store use the default timeout, because the user's --timeout limits the work on each node instead.
  const timeoutMs = await durationOption('--timeout', defaultTimeout);
  await withOperations(environment, options, timeoutMs, async (context) => {
    const targets = await selectTargets(context, { selectors, outdated: options.outdated });
    await showStartedRun(environment, context, await start(context, targets), options, output);
  });
};

const failureLimitOf = (text: string): NonNullable<WorkLimits['maxFailures']> => {
  const [, digits, percentSign] = /^(\d{1,9})(%)?$/.exec(text) ?? [];
  const number = Number(digits);
  if (digits !== undefined && percentSign === undefined) return number;
  if (number <= 100) return { percent: number };
  throw badOption('--max-failures', text, 'not a number such as 2, or a percentage of the nodes such as 10%');
};

export const limitsOf = async ({
  beginWithin,
  concurrency,
  maxFailures,
  timeout,
}: NodeOptions): Promise<WorkLimits> => ({
  ...(concurrency !== undefined && { concurrency: wholeNumber('--concurrency', concurrency, 1) }),
  ...(maxFailures !== undefined && { maxFailures: failureLimitOf(maxFailures) }),
  ...(await optionalDuration('timeoutMs', '--timeout', timeout)),
  ...(await optionalDuration('beginWithinMs', '--begin-within', beginWithin)),
});

interface WorkRequest {
  /** The plan name under which the run is listed. */
  readonly name: string;
  /** Builds the work. If it streams files, input or output, the result is `{ work, end }`, with this machine's end of the stream. */
  readonly workFor: (context: OperationContext, targets: Targets) => Work | Promise<Work | AttachedWork>;
  readonly check?: Step['check'] | undefined;
  readonly limits: WorkLimits;
  /** Called when it is clear that the nodes accept the work. */
  readonly prepare?: (context: OperationContext) => Promise<void> | void;
  readonly noop?: boolean;
  readonly output?: OutputTiming;
}

export const runWork = (
  environment: CommandEnvironment,
  selectors: readonly string[],
  options: NodeOptions,
  { workFor, prepare, output, ...request }: WorkRequest,
): Promise<void> => {
  const start = async (context: OperationContext, targets: Targets): Promise<StartedRun> => {
    const built = await workFor(context, targets);
    const common = { ...request, beforeStart: () => prepare?.(context) };
    if ('end' in built) return startWork(context, targets, { ...common, work: built.work, end: built.end });
    return startWork(context, targets, { ...common, work: built });
  };
  return runOnNodes(environment, selectors, options, start, output);
};

interface RunOptions extends NodeOptions {
  readonly class?: readonly string[];
  readonly agent?: true;
  readonly tags?: string;
  readonly environment?: string;
  readonly catalog?: readonly string[];
  readonly key?: string;
  readonly noop?: true;
}

/** The work for --agent or --class. Unlike a signed catalog, it does not depend on the nodes. */
const agentOrClassWork = (options: RunOptions): Work => {
  const { class: classArguments, agent, tags, environment: puppetEnvironment } = options;
  if (classArguments === undefined)
    return {
      kind: 'agent',
      tags: tags === undefined ? [] : tags.split(',').map((tag) => tag.trim()),
      ...(puppetEnvironment !== undefined && { environment: puppetEnvironment }),
    };
  if (agent === true || tags !== undefined)
    throw new UsageError(
      '--class cannot be used with --agent or --tags: it applies classes without the agent',
    );
  return {
    kind: 'apply',
    sections: classesOf(classArguments),
    ...(puppetEnvironment !== undefined && { environment: puppetEnvironment }),
  };
};

const readText = async (file: string, workingDirectory: string): Promise<string> => {
  try {
    return readTextFile(resolve(workingDirectory, file), { isLenient: true });
  } catch (error) {
    if (error instanceof UnusableFileError) throw new UsageError(`the file ${file} ${error.message}`);
    const code = error instanceof Error && 'code' in error ? String(error.code) : String(error);
    throw new UsageError(`the file ${file} cannot be read (${code})`);
  }
};

/** Reads the private key that signs orders. Relays identify it by the name of its file, without the extension. */
export const signerOf = async (
  environment: CommandEnvironment,
  { key, noop }: { readonly key: string; readonly noop?: true },
): Promise<Signer> => ({
  name: basename(key, extname(key)),
  privateKey: await readText(key, environment.workingDirectory),
  noop: noop === true,
  nowMs: environment.now(),
});

/** The work for --catalog, which is signed for the selected nodes. */
const signedCatalogWork = (environment: CommandEnvironment, options: RunOptions): WorkRequest['workFor'] => {
  const { catalog, key } = options;
  if (catalog === undefined || key === undefined)
    throw new UsageError('--catalog and --key must be used together: nodes apply only signed catalogs');
  const conflictingOptions = [options.class, options.agent, options.tags, options.environment];
  if (conflictingOptions.some((option) => option !== undefined))
    throw new UsageError('--catalog cannot be used with --class, --agent, --tags or --environment');
  return async (context, targets) => {
    const texts = await Promise.all(catalog.map((file) => readText(file, environment.workingDirectory)));
    const signer = await signerOf(environment, { ...options, key });
    return catalogWork(context, texts.map(catalogIn), targets, signer);
  };
};

const runPuppet = async (
  environment: CommandEnvironment,
  selectors: readonly string[],
  options: RunOptions,
): Promise<void> => {
  const common = { name: 'run', limits: await limitsOf(options), noop: options.noop === true };
  if (options.catalog !== undefined || options.key !== undefined) {
    const workFor = signedCatalogWork(environment, options);
    await runWork(environment, selectors, options, { ...common, workFor });
  } else {
    const work = agentOrClassWork(options);
    await runWork(environment, selectors, options, { ...common, workFor: () => work });
  }
};

interface RerunOptions extends NodeOptions {
  readonly yes?: true;
}

const rerun = async (
  environment: CommandEnvironment,
  selectors: readonly string[],
  options: RerunOptions,
): Promise<void> => {
  const limits = await limitsOf(options);
  const ask = (works: readonly LastWork[]): Promise<void> => {
    const lines = works.flatMap(({ step, plan, run, startedBy, isAdHoc }) => [
      `${step.targets.join(', ')}: ${stepText(step)}`,
      `  as in ${isAdHoc ? 'run' : `step ${step.name} of ${plan}`} ${run}, started by ${startedBy}`,
    ]);
    return confirm(environment, lines, options.yes === true);
  };
  await runOnNodes(environment, selectors, options, (context, targets) =>
    rerunNodes(context, targets, { limits, confirm: ask }),
  );
};

interface RestartOptions extends NodeOptions {
  readonly service?: string;
  readonly noop?: true;
}

const restart = async (
  environment: CommandEnvironment,
  selectors: readonly string[],
  options: RestartOptions,
): Promise<void> => {
  const { service } = options;
  const limits = await limitsOf(options);
  const work: Work = { kind: 'restart', ...(service !== undefined && { service }) };
  await runWork(environment, selectors, options, {
    name: 'restart',
    workFor: () => work,
    limits,
    noop: options.noop === true,
  });
};

interface RebootOptions extends NodeOptions {
  readonly ifRequired?: true;
  readonly backWithin?: string;
  readonly check?: string;
  readonly checkTries?: string;
  readonly message?: string;
  readonly noop?: true;
}

/** As in the patch plan. */
const defaultCheckTries = 60;
const checkSleepMs = 5000;

const checkOf = ({ check: command, checkTries }: RebootOptions): Step['check'] | undefined => {
  if (command === undefined) {
    if (checkTries !== undefined) throw new UsageError('--check-tries requires --check');
    return undefined;
  }
  // An empty command would succeed at once, and let the next node go down.
  if (command.trim() === '')
    throw new UsageError('--check is empty: give a command that fails until the node is healthy');
  const tries = checkTries === undefined ? defaultCheckTries : wholeNumber('--check-tries', checkTries, 1);
  return { work: { kind: 'command', command }, tries, trySleepMs: checkSleepMs };
};

const reboot = async (
  environment: CommandEnvironment,
  selectors: readonly string[],
  options: RebootOptions,
): Promise<void> => {
  const { ifRequired, message, noop } = options;
  const { backWithinMs = defaultBackWithinMs } = await optionalDuration(
    'backWithinMs',
    '--back-within',
    options.backWithin,
  );
  const work: Work = {
    kind: 'reboot',
    ...(message !== undefined && { message }),
    backWithinMs,
    ...(ifRequired === true && { ifRequired }),
  };
  await runWork(environment, selectors, options, {
    name: 'reboot',
    workFor: () => work,
    check: checkOf(options),
    // With this default, a mistaken reboot of a whole cluster takes down only one node at a time.
    limits: { concurrency: 1, ...(await limitsOf(options)) },
    noop: noop === true,
  });
};

interface UpdateOptions extends NodeOptions {
  readonly key: string;
  readonly noop?: true;
}

const update = async (
  environment: CommandEnvironment,
  selectors: readonly string[],
  options: UpdateOptions,
): Promise<void> => {
  const limits = await limitsOf(options);
  const { facts: packageInfo, archive } = await packOwnVersion();
  const noop = options.noop === true;
  await runWork(environment, selectors, options, {
    name: 'update',
    workFor: async (_, { nodes }) => signedUpdate(packageInfo, nodes, await signerOf(environment, options)),
    limits,
    noop,
    // A noop run installs nothing, so the package is not uploaded.
    prepare: (context) => (noop ? undefined : storePackage(context, archive)),
  });
};

interface CancelOptions extends ClientOptions {
  readonly reason?: string;
}

const cancelledOrdersText = (count: number): string => {
  if (count === 0) return 'nothing to cancel';
  return count === 1 ? '1 order cancelled' : `${count} orders cancelled`;
};

const cancel = async (
  environment: CommandEnvironment,
  runsOrNodes: readonly string[],
  options: CancelOptions,
): Promise<void> => {
  const timeoutMs = await durationOption('--timeout', options.timeout ?? defaultTimeout);
  const runs: CancelledRun[] = [];
  const nodes: { readonly node: string; readonly cancelledOrders: number }[] = [];
  const isJson = options.json === true;
  await withOperations(environment, options, timeoutMs, async (context) => {
    for (const id of runsOrNodes.filter(isRunId)) {
      const cancelled = await cancelRun(context, await findRun(context, id), options.reason);
      runs.push(cancelled);
      if (!isJson) environment.stdout.write(cancelledLine(cancelled));
    }
    const nodeSelectors = runsOrNodes.filter((argument) => !isRunId(argument));
    if (nodeSelectors.length === 0) return;
    for (const node of await nodesToCancel(context, nodeSelectors)) {
      const count = await cancelOrders(context, node, options.reason);
      nodes.push({ node, cancelledOrders: count });
      if (!isJson) environment.stdout.write(`${escapeForTerminal(node)}: ${cancelledOrdersText(count)}\n`);
    }
  });
  if (isJson) await writeJson(environment, { runs, nodes });
};

const nodeCommand = (program: Command, name: string): Command =>
  withNodeOptions(
    clientCommand(program, name, /* what --timeout limits */ 'work').argument('[node...]', nodesHelp),
  );

/** Adds the options shared by all commands that send work to nodes. */
export const withNodeOptions = (command: Command, canDetach = true): Command => {
  command
    .option(
      '--outdated <key>',
      'only nodes that use an outdated value of this key; can be repeated',
      collectRepeated,
    )
    .option('--concurrency <n>', 'how many nodes work at the same time (default: all; 1 for reboot)')
    .option(
      '--max-failures <n>',
      'with --concurrency: continue after this many failures, or a percentage (default: 0)',
    )
    .option('--begin-within <duration>', 'how long to wait for an offline node to start (default: 10m)');
  return canDetach ? command.option('--no-wait', 'start the run, print its id and exit') : command;
};

export const addOrderCommands = (program: Command, environment: CommandEnvironment): void => {
  nodeCommand(program, 'run')
    .description(
      'run the Puppet agent or apply classes on nodes, and follow the run; exit codes as for plan run',
    )
    .option('--class <class...>', 'apply this class; its parameters follow as name=text or name:=JSON')
    .option('--agent', 'run the Puppet agent (default)')
    .option('--tags <tags>', 'with --agent: only these comma-separated tags')
    .option('--environment <name>', 'with --agent or --class: the Puppet environment to use')
    .option('--catalog <file...>', 'apply these compiled catalogs in order')
    .option('--key <file>', 'with --catalog: your private key; relays identify NAME.key as NAME')
    .option('--noop', 'only report what would change')
    .addHelpText(
      'after',
      '\nName the nodes first: futurestore run web1 web2 --class profile::shop version=2.4 workers:=4',
    )
    .action((selectors: string[], options: RunOptions) => runPuppet(environment, selectors, options));
  nodeCommand(program, 'rerun')
    .description("execute each node's most recent work again, after showing it")
    .addHelpText('after', '\nTo see automatic Puppet reruns without executing anything: futurestore reruns')
    .option('--yes', 'do not ask for confirmation')
    .action((selectors: string[], options: RerunOptions) => rerun(environment, selectors, options));
  nodeCommand(program, 'restart')
    .description('restart a service or the relay on nodes')
    .option('--service <name>', 'restart this service instead of the relay')
    .option('--noop', 'only report what would be restarted')
    .action((selectors: string[], options: RestartOptions) => restart(environment, selectors, options));
  nodeCommand(program, 'reboot')
    .description('reboot nodes one at a time, and wait until each is back')
    .option('--if-required', 'only nodes whose updates require a reboot')
    .option('--back-within <duration>', 'how long a node may take to come back (default: 10m)')
    .option(
      '--check <command>',
      'a node is back when this command succeeds on it (default: when its boot has finished)',
    )
    .option('--check-tries <n>', `how often --check is tried, 5 s apart (default: ${defaultCheckTries})`)
    .option('--message <text>', 'a message for logged-in users')
    .option('--noop', 'only report which nodes would reboot')
    .addHelpText(
      'after',
      '\nNodes reboot one at a time, unless --concurrency allows more. If a node does not come back, no more nodes reboot.',
    )
    .action((selectors: string[], options: RebootOptions) => reboot(environment, selectors, options));
  nodeCommand(program, 'update')
    .description('update relays to the version of this command')
    .requiredOption('--key <file>', 'your private key; relays identify NAME.key as NAME')
    .option('--noop', 'only report which version would run')
    .addHelpText('after', '\nEach relay restarts itself, and rolls back if the new version fails to start.')
    .action((selectors: string[], options: UpdateOptions) => update(environment, selectors, options));
  clientCommand(program, 'cancel')
    .description('cancel plan runs, or the orders of individual nodes')
    .argument('<run-or-node...>', `ids of runs, or nodes: ${nodesHelp}`)
    .option('--reason <text>', 'the reason, recorded with the run')
    .action((selectors: string[], options: CancelOptions) => cancel(environment, selectors, options));
};
