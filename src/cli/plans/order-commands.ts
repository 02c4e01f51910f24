/** The commands run, rerun, restart, update and cancel: what single nodes are to do, without a plan in a file. */
import type { Command } from 'commander';
import { defaultBackWithinMs, isRunId, planOfSteps, planOfWork } from '../../orchestration/plans/index.ts';
import type { KnownNode, Plan, Work, WorkLimits } from '../../orchestration/plans/index.ts';
import type { ClientOptions } from '../command-options.ts';
import {
  clientCommand,
  collect,
  defaultTimeout,
  durationOption,
  failure,
  nodesHelp,
  optionalDuration,
  wholeNumber,
  warningTo,
  withVerbs,
  writeJson,
} from '../command-options.ts';
import type { CommandEnvironment, VerbClient } from '../environment.ts';
import { UsageError } from '../exit-codes.ts';
import { visible } from '../output.ts';
import type { CancelledRun } from './cancel.ts';
import type { ShownOutput } from './follow-command.ts';
import type { Signer } from './signed-work.ts';

export interface NodeOptions extends ClientOptions {
  readonly outdated?: readonly string[];
  readonly beginWithin?: string;
  readonly concurrency?: string;
  readonly wait: boolean;
}

export interface Chosen {
  readonly nodes: readonly string[];
  /** All that are known. */
  readonly known: readonly KnownNode[];
  readonly timeoutMs: number;
  readonly warn: (text: string) => void;
}

interface Asked {
  readonly planFor: (client: VerbClient, chosen: Chosen) => Promise<Plan>;
  /** Done when it is clear that the nodes take the order. */
  readonly prepare?: (client: VerbClient, timeoutMs: number) => Promise<void>;
  readonly noop?: boolean;
  readonly output?: ShownOutput;
}

/** Chooses the nodes, makes the plan and runs it. */
const runOnNodes = async (
  environment: CommandEnvironment,
  specs: readonly string[],
  options: NodeOptions,
  { planFor, prepare, noop = false, output }: Asked,
): Promise<void> => {
  const timeoutMs = await durationOption('--timeout', defaultTimeout);
  const { chooseNodes } = await import('./choose-nodes.ts');
  const { knownNodes, refuseUnfitNodes } = await import('./known-nodes.ts');
  const { beginRun } = await import('./begin-run.ts');
  await withVerbs(environment, options, async (client) => {
    const known = await knownNodes(client, timeoutMs);
    const outdated = options.outdated ?? [];
    const nodes = await chooseNodes(environment, client, { specs, outdated, known, timeoutMs });
    const plan = await planFor(client, { nodes, known, timeoutMs, warn: warningTo(environment) });
    refuseUnfitNodes(plan, known);
    await prepare?.(client, timeoutMs);
    const run = { plan, noop, skip: [] };
    const shown = output !== undefined && { output };
    await beginRun(environment, client, run, { options, timeoutMs, known, ...shown });
  });
};

export const limitsOf = async ({ beginWithin, concurrency, timeout }: NodeOptions): Promise<WorkLimits> => ({
  ...(concurrency !== undefined && { concurrency: wholeNumber('--concurrency', concurrency, 1) }),
  ...(await optionalDuration('timeoutMs', '--timeout', timeout)),
  ...(await optionalDuration('beginWithinMs', '--begin-within', beginWithin)),
});

interface AskedWork extends Omit<Asked, 'planFor'> {
  /** That of the plan. */
  readonly name: string;
  readonly workFor: (client: VerbClient, chosen: Chosen) => Work | Promise<Work>;
  readonly limits: WorkLimits;
}

export const runWork = async (
  environment: CommandEnvironment,
  specs: readonly string[],
  options: NodeOptions,
  { name, workFor, limits, ...asked }: AskedWork,
): Promise<void> => {
  const planFor = async (client: VerbClient, chosen: Chosen): Promise<Plan> =>
    planOfWork(name, await workFor(client, chosen), chosen.nodes, limits);
  await runOnNodes(environment, specs, options, { planFor, ...asked });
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

/** The work that is the same whatever the nodes are. */
const workOf = async (command: CommandEnvironment, options: RunOptions): Promise<Work> => {
  const { class: words, agent, tags, environment } = options;
  if (words === undefined)
    return {
      kind: 'agent',
      tags: tags === undefined ? [] : tags.split(',').map((tag) => tag.trim()),
      ...(environment !== undefined && { environment }),
    };
  if (agent === true || tags !== undefined)
    throw new UsageError('--class applies classes without the agent: leave out --agent and --tags');
  const { classesOf } = await import('./class-words.ts');
  return {
    kind: 'apply',
    sections: classesOf(words, warningTo(command)),
    ...(environment !== undefined && { environment }),
  };
};

export const signerOf = (
  environment: CommandEnvironment,
  { key, noop }: { readonly key: string; readonly noop?: true },
): Signer => ({
  key,
  noop: noop === true,
  workingDirectory: environment.workingDirectory,
  nowMs: environment.now(),
});

const workForNodes = async (
  environment: CommandEnvironment,
  options: RunOptions,
): Promise<Pick<AskedWork, 'workFor' | 'prepare'>> => {
  const { catalog, key } = options;
  if (catalog === undefined && key === undefined) {
    const work = await workOf(environment, options);
    return { workFor: () => work };
  }
  if (catalog === undefined || key === undefined)
    throw new UsageError('--catalog and --key belong together: a node applies only a catalog that is signed');
  if (
    options.class !== undefined ||
    options.agent === true ||
    (options.tags ?? options.environment) !== undefined
  )
    throw new UsageError(
      '--catalog has all that is applied: leave out --class, --agent, --tags and --environment',
    );
  const { catalogWork } = await import('./catalog-work.ts');
  let warning = '';
  return {
    workFor: async (client, chosen) => {
      const signer = signerOf(environment, { ...options, key });
      const { work, exposedBecause } = await catalogWork(client, catalog, chosen, signer);
      if (exposedBecause !== undefined)
        warning = `futurestore: whoever may read the run can read the catalog, because ${visible(exposedBecause)}\n`;
      return work;
    },
    prepare: () => Promise.resolve(void environment.stderr.write(warning)),
  };
};

const run = async (
  environment: CommandEnvironment,
  specs: readonly string[],
  options: RunOptions,
): Promise<void> => {
  const limits = await limitsOf(options);
  const asked = await workForNodes(environment, options);
  await runWork(environment, specs, options, { name: 'run', ...asked, limits, noop: options.noop === true });
};

interface RerunOptions extends NodeOptions {
  readonly yes?: true;
}

const rerun = async (
  environment: CommandEnvironment,
  specs: readonly string[],
  options: RerunOptions,
): Promise<void> => {
  const limits = await limitsOf(options);
  const { confirm } = await import('./confirm.ts');
  const { lastWorkOf, workLines } = await import('./last-work.ts');
  const { refuseSigned } = await import('./resume.ts');
  let lines: readonly string[] = [];
  const planFor = async (client: VerbClient, { nodes, timeoutMs }: Chosen): Promise<Plan> => {
    const works = await lastWorkOf(client, nodes, timeoutMs);
    const steps = works.map(({ step }) => step);
    const found = new Set(steps.flatMap(({ targets }) => targets));
    const without = nodes.filter((node) => !found.has(node)).map((node) => visible(node));
    if (without.length > 0)
      throw await failure(
        'NOT_FOUND',
        `nothing is known that ${without.join(', ')} could do again: use futurestore run`,
      );
    refuseSigned(steps);
    lines = workLines(works);
    return planOfSteps('rerun', steps, limits);
  };
  const prepare = (): Promise<void> => confirm(environment, lines, options.yes === true);
  await runOnNodes(environment, specs, options, { planFor, prepare });
};

interface RestartOptions extends NodeOptions {
  readonly service?: string;
  readonly noop?: true;
}

const restart = async (
  environment: CommandEnvironment,
  specs: readonly string[],
  options: RestartOptions,
): Promise<void> => {
  const { service } = options;
  const limits = await limitsOf(options);
  const work: Work = { kind: 'restart', ...(service !== undefined && { service }) };
  await runWork(environment, specs, options, {
    name: 'restart',
    workFor: () => work,
    limits,
    noop: options.noop === true,
  });
};

interface RebootOptions extends NodeOptions {
  readonly ifRequired?: true;
  readonly backWithin?: string;
  readonly message?: string;
  readonly noop?: true;
}

const reboot = async (
  environment: CommandEnvironment,
  specs: readonly string[],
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
  await runWork(environment, specs, options, {
    name: 'reboot',
    workFor: () => work,
    // Whoever restarts a whole cluster by mistake loses one node of it.
    limits: { concurrency: 1, maxFailures: 0, ...(await limitsOf(options)) },
    noop: noop === true,
  });
};

interface UpdateOptions extends NodeOptions {
  readonly key: string;
  readonly noop?: true;
}

const update = async (
  environment: CommandEnvironment,
  specs: readonly string[],
  options: UpdateOptions,
): Promise<void> => {
  const limits = await limitsOf(options);
  const { ownVersion } = await import('./own-version.ts');
  const { publish } = await import('./packages.ts');
  const { signedUpdate } = await import('./signed-work.ts');
  const { facts, archive } = await ownVersion();
  await runWork(environment, specs, options, {
    name: 'update',
    workFor: (_, { nodes }) => signedUpdate(facts, nodes, signerOf(environment, options)),
    limits,
    ...(options.noop === true
      ? { noop: true }
      : { prepare: (client, timeoutMs) => publish(client, archive, timeoutMs) }),
  });
};

interface CancelOptions extends ClientOptions {
  readonly reason?: string;
}

const cancel = async (
  environment: CommandEnvironment,
  specs: readonly string[],
  options: CancelOptions,
): Promise<void> => {
  const timeoutMs = await durationOption('--timeout', options.timeout ?? defaultTimeout);
  const { cancelledLine, cancelNamedRun, cancelOrders, refusePlans } = await import('./cancel.ts');
  const { chooseNodes } = await import('./choose-nodes.ts');
  const { knownNodes } = await import('./known-nodes.ts');
  const runs: CancelledRun[] = [];
  const nodes: { readonly node: string; readonly cancelledOrders: number }[] = [];
  const isJson = options.json === true;
  await withVerbs(environment, options, async (client) => {
    const cancelOptions = { timeoutMs, ...(options.reason !== undefined && { reason: options.reason }) };
    for (const id of specs.filter(isRunId)) {
      const cancelled = await cancelNamedRun(client, id, cancelOptions);
      runs.push(cancelled);
      if (!isJson) environment.stdout.write(cancelledLine(cancelled));
    }
    const nodeSpecs = specs.filter((spec) => !isRunId(spec));
    if (nodeSpecs.length === 0) return;
    const known = await knownNodes(client, timeoutMs);
    const unknown = nodeSpecs.filter((spec) => !known.some(({ name }) => name === spec));
    await refusePlans(client, unknown, timeoutMs);
    const wanted = { specs: nodeSpecs, outdated: [], known, timeoutMs };
    for (const node of await chooseNodes(environment, client, wanted)) {
      const count = await cancelOrders(client, node, cancelOptions);
      const what =
        count === 0 ? 'nothing to cancel' : `${count} ${count === 1 ? 'order' : 'orders'} cancelled`;
      nodes.push({ node, cancelledOrders: count });
      if (!isJson) environment.stdout.write(`${visible(node)}: ${what}\n`);
    }
  });
  if (isJson) await writeJson(environment, { runs, nodes });
};

const nodeCommand = (program: Command, name: string): Command =>
  withNodeOptions(clientCommand(program, name, 'work').argument('[node...]', nodesHelp));

/** What all commands have that ask nodes for something. */
export const withNodeOptions = (command: Command): Command =>
  command
    .option(
      '--outdated <key>',
      'only nodes that work with an old value of this key; can be repeated',
      collect,
    )
    .option('--concurrency <n>', 'how many nodes work at the same time (default: all)')
    .option('--begin-within <duration>', 'how long a node may be away before it begins (default: 10m)')
    .option('--no-wait', 'only begin, and print the id of the run');

export const addOrderCommands = (program: Command, environment: CommandEnvironment): void => {
  nodeCommand(program, 'run')
    .description('apply classes on nodes, or run their Puppet agents, and follow it: exit codes as plan run')
    .option('--class <class...>', 'apply this class, and then its parameters as name=text or name:=JSON')
    .option('--agent', 'run the Puppet agent (default)')
    .option('--tags <tags>', 'with --agent: only these tags, with commas between')
    .option('--environment <name>', "with --agent or --class: another one of Puppet's environments")
    .option('--catalog <file...>', 'apply these compiled catalogs, one after the other')
    .option('--key <file>', 'with --catalog: your private key. The relays know NAME.key as NAME')
    .option('--noop', 'only say what would change')
    .addHelpText(
      'after',
      '\nName the nodes first: futurestore run web1 web2 --class profile::shop version=2.4 workers:=4',
    )
    .action((specs: string[], options: RunOptions) => run(environment, specs, options));
  nodeCommand(program, 'rerun')
    .description('let nodes do again what they have done last. It is shown first')
    .option('--yes', 'do not ask')
    .action((specs: string[], options: RerunOptions) => rerun(environment, specs, options));
  nodeCommand(program, 'restart')
    .description('restart the relays of nodes, or a service')
    .option('--service <name>', 'this service')
    .option('--noop', 'only say what would be restarted')
    .action((specs: string[], options: RestartOptions) => restart(environment, specs, options));
  nodeCommand(program, 'reboot')
    .description('restart machines, one after the other, and wait until each is back')
    .option('--if-required', 'only those where updates need it')
    .option('--back-within <duration>', 'how long a machine may be away (default: 10m)')
    .option('--message <text>', 'for those who are logged in there')
    .option('--noop', 'only say which machines would restart')
    .addHelpText(
      'after',
      '\nUnless --concurrency says more, one machine is away at a time. After one that does not come back, no other one restarts.',
    )
    .action((specs: string[], options: RebootOptions) => reboot(environment, specs, options));
  nodeCommand(program, 'update')
    .description('let the relays of nodes run the version of this command')
    .requiredOption('--key <file>', 'your private key. The relays know NAME.key as NAME')
    .option('--noop', 'only say which version would run')
    .addHelpText(
      'after',
      '\nEach relay restarts itself, and takes its old version again if the new one does not come up.',
    )
    .action((specs: string[], options: UpdateOptions) => update(environment, specs, options));
  clientCommand(program, 'cancel')
    .description('end runs of plans, or what single nodes are asked to do')
    .argument('<run-or-node...>', `ids of runs, or nodes: ${nodesHelp}`)
    .option('--reason <text>', 'why, for those who look at it later')
    .action((specs: string[], options: CancelOptions) => cancel(environment, specs, options));
};
