/**
 * Builds the commands that execute an order. Input from the order is passed in files, or as a validated name after a fixed
 * flag. No shell is involved.
 *
 * A separate process, the runner, executes the commands.
 */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import {
  isProgramWork,
  type CatalogSection,
  type Order,
  type Work,
} from '../../orchestration/plans/model/index.ts';
import { manifestOf, puppetPath } from '../../orchestration/work/index.ts';
import { parseOrderKey } from '../../protocol/keys/index.ts';
import { localReportRoutes } from './local-reports.ts';
import type { OrderFiles } from './order-files.ts';
import { programFor } from './programs.ts';
import type { PuppetSettings } from './puppet-settings.ts';
import { rebootCommand } from './reboot.ts';
import type { OrderSettings } from './settings.ts';
import type { Command, PuppetRun, RunnerInput } from './task.ts';
import { systemHost } from '../system-host.ts';

export interface PreparedRunnerInput {
  /** The content of the runner's task.json. */
  readonly task: RunnerInput;
  /** The contents of the files that the commands need, by name. */
  readonly files: Readonly<Record<string, string | Uint8Array>>;
}

export interface CommandContext {
  readonly settings: OrderSettings;
  /** Where the files will be. */
  readonly directory: string;
  /** The relay's own socket, for Puppet's module. */
  readonly socket: string;
  /** Puppet's settings on this node. Undefined if they cannot be read. */
  readonly agentSettings: PuppetSettings | undefined;
  /** The catalog of a section, whose signature was checked. */
  readonly contentOf: (section: CatalogSection) => string;
  readonly files: OrderFiles;
  /** The keys of the identical orders that share this execution. */
  readonly keys: readonly string[];
  /** The end of the plan run's maintenance window, by the machine's clock. No work may start later. */
  readonly startBeforeMs?: number;
  /** Names a run of Puppet. Default: a random id. */
  readonly randomId?: () => string;
}

/** Work that runs in a separate process: everything but the relay's own restart and update. */
export type ProcessWork = Exclude<Work, { readonly kind: 'restart' | 'update' }> | ServiceRestart;
interface ServiceRestart {
  readonly kind: 'restart';
  readonly service: string;
}

type WorkOf<Kind> = Extract<Work, { readonly kind: Kind }>;

const routesFileName = 'routes.yaml';

export const runnerInputFor = (
  work: ProcessWork,
  order: Order,
  context: CommandContext,
): PreparedRunnerInput => {
  const { task, files } = inputWithoutWindow(work, order, context);
  const endMs = context.startBeforeMs;
  if (endMs === undefined) return { task, files };
  // The runner waits for the agent's lock first, because the agent itself would wait beyond the end of the window.
  const agentLock = work.kind === 'agent' ? context.agentSettings?.agent_catalog_run_lockfile : undefined;
  const window = agentLock === undefined ? { endMs } : { endMs, agentLock };
  return { task: { ...task, window }, files };
};

const inputWithoutWindow = (
  work: ProcessWork,
  order: Order,
  context: CommandContext,
): PreparedRunnerInput => {
  if (work.kind === 'restart') {
    const command = restartCommand(context.settings, work.service, order.noop);
    return { task: { commands: [command], timeoutMs: order.timeoutMs }, files: {} };
  }
  if (work.kind === 'reboot') return rebootInput(work, order, context);
  if (isProgramWork(work))
    return programFor(work, order, { ...context, hasPuppet: context.agentSettings !== undefined });
  if (work.kind === 'agent') return agentInput(work, order, context);
  return applyInput(work, order, context);
};

const rebootInput = (work: WorkOf<'reboot'>, order: Order, context: CommandContext): PreparedRunnerInput => {
  const command = rebootCommand(work, order, context.settings.systemctl);
  const task = { commands: [command], timeoutMs: order.timeoutMs };
  if (order.noop || context.agentSettings === undefined) return { task, files: {} };
  // Waiting for the lock keeps the reboot from interrupting a Puppet run.
  return { task: { ...task, lock: context.agentSettings.agent_catalog_run_lockfile }, files: {} };
};

/** Every Puppet order gets a routes file that keeps reports on this node. `reportSetup` decides whether a run uses it. */
const commonPuppetFiles = (context: CommandContext): Record<string, string> => ({
  [routesFileName]: localReportRoutes(context.agentSettings?.route_file),
});

const agentInput = (work: WorkOf<'agent'>, order: Order, context: CommandContext): PreparedRunnerInput => {
  const files = commonPuppetFiles(context);
  const { environment, onlyCompile = false } = work;
  const command = onlyCompile
    ? serverCatalogRun({ position: 1, environment, onlyCompile }, order, context)
    : agentRun(work, order, context);
  return { task: { commands: [command], timeoutMs: order.timeoutMs }, files };
};

/** One Puppet run for each section of the order. A section is a class or a signed catalog. */
const applyInput = (work: WorkOf<'apply'>, order: Order, context: CommandContext): PreparedRunnerInput => {
  const files = commonPuppetFiles(context);
  const { environment, onlyCompile = false } = work;
  const commands: Command[] = [];
  for (const [index, section] of work.sections.entries()) {
    const position = index + 1;
    if (section.kind === 'catalog') {
      const file = `catalog-${position}.json`;
      commands.push(localCatalogRun({ file, position }, order, context));
      const catalog = context.contentOf(section);
      files[file] = order.noop ? withoutNoopOverrides(catalog) : catalog;
    } else if (context.settings.classes === 'server') {
      const request = { className: section.name, position, environment, onlyCompile };
      commands.push(serverCatalogRun(request, order, context));
    } else {
      const file = `class-${position}.pp`;
      commands.push(localClassRun({ className: section.name, file, position, environment }, order, context));
      files[file] = manifestOf(section);
    }
  }
  // The runner checks both of the agent's locks, because `puppet apply` does not.
  const locks = context.agentSettings && {
    lock: context.agentSettings.agent_catalog_run_lockfile,
    disabledLock: context.agentSettings.agent_disabled_lockfile,
  };
  return { task: { commands, timeoutMs: order.timeoutMs, ...locks }, files };
};

/** `puppet agent`, with the node's usual catalog. */
const agentRun = (
  { tags, environment }: WorkOf<'agent'>,
  { noop, timeoutMs }: Order,
  context: CommandContext,
): Command => {
  const seconds = Math.ceil(timeoutMs / 1000);
  const flags = [
    '--onetime',
    '--no-daemonize',
    // The agent takes its lock itself.
    '--waitforlock=1',
    `--maxwaitforlock=${seconds}`,
    `--runtimeout=${seconds}`,
    // An order gets a new catalog, even at sites whose agents normally reuse the cached one.
    '--no-use_cached_catalog',
  ];
  // Without strict mode, the server could switch the agent to another environment than the ordered one.
  if (environment !== undefined) flags.push('--strict_environment_mode');
  if (tags.length > 0) flags.push(`--tags=${tags.join(',')}`);
  if (environment !== undefined) flags.push(`--environment=${environment}`);
  return puppetCommand(context, {
    title: 'agent',
    position: 1,
    isOrdinary: !noop && tags.length === 0 && environment === undefined,
    isPartial: tags.length > 0,
    run: { noop, tags, ...(environment !== undefined && { environment }), exitCodeTells: true },
    subcommand: 'agent',
    flags,
  });
};

interface ServerCatalogRequest {
  /** Absent: the node's usual catalog. */
  readonly className?: string;
  readonly position: number;
  readonly environment: string | undefined;
  /** Fetch the catalog, but do not apply it. */
  readonly onlyCompile: boolean;
}

/**
 * `puppet agent`, to apply one class that the Puppet server compiles, or to compile without applying. Our Puppet module adds both modes to
 * the agent (`puppet_x/futurestore/ordered_run.rb`), and the `FUTURESTORE_*` variables select them.
 */
const serverCatalogRun = (
  { className, position, environment, onlyCompile }: ServerCatalogRequest,
  { noop, timeoutMs }: Order,
  context: CommandContext,
): Command => {
  const dataDirectory = join(context.directory, `agent-${position}`);
  const flags = [
    '--onetime',
    '--no-daemonize',
    `--runtimeout=${Math.ceil(timeoutMs / 1000)}`,
    '--no-use_cached_catalog',
    '--no-usecacheonfailure',
    // A safeguard: this filter matches no resource. Our module removes it only if the server has sent the ordered catalog.
    '--tags=futurestore_order',
    ...separateStateFlags(dataDirectory, context),
  ];
  if (environment !== undefined) flags.push('--strict_environment_mode', `--environment=${environment}`);
  if (onlyCompile)
    flags.push('--no-noop', '--no-preprocess_deferred', '--prerun_command=', '--postrun_command=');
  const command = puppetCommand(context, {
    title: className ?? 'agent',
    position,
    isOrdinary: false,
    isPartial: className !== undefined,
    run: {
      noop: noop && !onlyCompile,
      exitCodeTells: true,
      isFromServer: true,
      ...(environment !== undefined && { environment }),
    },
    subcommand: 'agent',
    flags,
  });
  const variables: Record<string, string> = { ...command.environment };
  if (className !== undefined) variables['FUTURESTORE_CLASS'] = classReferences(context.keys, position);
  if (onlyCompile) variables['FUTURESTORE_ONLY_COMPILE'] = 'true';
  return { ...command, environment: variables, ...(onlyCompile && { compilesInto: dataDirectory }) };
};

/** The Puppet server reads the class from the order itself, so it gets a reference: `RUN/ORDER/POSITION` for each order. */
const classReferences = (orderKeys: readonly string[], position: number): string =>
  orderKeys
    .flatMap((key) => parseOrderKey(key) ?? [])
    .map(({ run, name }) => `${run}/${name}/${position}`)
    .join(' ');

/** Gives the agent separate state files, so that those of its ordinary runs stay unchanged. */
const separateStateFlags = (dataDirectory: string, context: CommandContext): readonly string[] => {
  const flags = [
    `--client_datadir=${dataDirectory}`,
    `--classfile=${dataDirectory}.classfile`,
    `--resourcefile=${dataDirectory}.resourcefile`,
    `--transactionstorefile=${dataDirectory}.transactionstorefile`,
  ];
  // If Puppet's settings are known, the runner of an `apply` order already holds the real lock.
  if (context.agentSettings !== undefined)
    flags.push(
      `--agent_catalog_run_lockfile=${dataDirectory}.lock`,
      `--agent_disabled_lockfile=${dataDirectory}.disabled`,
    );
  return flags;
};

interface LocalRequest {
  /** The manifest or catalog to apply, in the order's directory. */
  readonly file: string;
  readonly position: number;
}

interface LocalClassRequest extends LocalRequest {
  readonly className: string;
  readonly environment: string | undefined;
}

/** `puppet apply`, with a manifest that declares one class. */
const localClassRun = (
  { className, file, position, environment }: LocalClassRequest,
  { noop }: Order,
  context: CommandContext,
): Command => {
  const environmentFlags = environment === undefined ? [] : [`--environment=${environment}`];
  return puppetCommand(context, {
    title: className,
    position,
    isOrdinary: false,
    isPartial: true,
    run: { noop, exitCodeTells: true, ...(environment !== undefined && { environment }) },
    subcommand: 'apply',
    flags: [...moduleFlags(context.settings), ...environmentFlags, join(context.directory, file)],
  });
};

/** `puppet apply`, with a signed catalog. */
const localCatalogRun = (
  { file, position }: LocalRequest,
  { noop }: Order,
  context: CommandContext,
): Command =>
  puppetCommand(context, {
    title: `catalog ${position}`,
    position,
    isOrdinary: false,
    isPartial: true,
    // `puppet apply --catalog` always exits with 0, so its exit code does not show the outcome.
    run: { noop, exitCodeTells: false },
    subcommand: 'apply',
    flags: [...moduleFlags(context.settings), '--catalog', join(context.directory, file)],
  });

const moduleFlags = ({ modulepath }: OrderSettings): readonly string[] =>
  modulepath === undefined ? [] : [`--modulepath=${modulepath}`];

/** Removes `noop: false` from resources. Puppet would change them even with --noop, but the signature may allow only a noop run. */
const withoutNoopOverrides = (catalog: string): string => {
  interface Catalog {
    readonly resources: readonly { readonly parameters?: { noop?: unknown } }[];
  }
  try {
    const parsed = JSON.parse(catalog) as Catalog;
    const changing = parsed.resources.filter(({ parameters }) => String(parameters?.noop) === 'false');
    for (const { parameters } of changing) delete parameters?.noop;
    // Keep the original text if possible, because JSON.stringify would write 4.0 as 4.
    return changing.length > 0 ? JSON.stringify(parsed) : catalog;
  } catch {
    // Puppet will report the invalid catalog.
    return catalog;
  }
};

interface PuppetCommandOptions {
  readonly title: string;
  /** The command's position in the order, from 1. It makes file names unique. */
  readonly position: number;
  /** The run is equivalent to one of the agent's scheduled runs. */
  readonly isOrdinary: boolean;
  /** The run does not apply the node's whole catalog. */
  readonly isPartial: boolean;
  /** What the runner needs to derive the outcome from the report and the exit code. */
  readonly run: Omit<PuppetRun, 'report' | 'id'>;
  readonly subcommand: 'agent' | 'apply';
  readonly flags: readonly string[];
}

/** Adds the flags and variables that every Puppet run needs. */
const puppetCommand = (context: CommandContext, options: PuppetCommandOptions): Command => {
  const { settings, socket, randomId = () => systemHost.randomId() } = context;
  const { title, run, subcommand, flags } = options;
  const id = randomId();
  const report = reportSetup(context, options);
  const commonFlags = ['--detailed-exitcodes', '--color=false', '--no-splay', '--verbose'];
  // Puppet's messages are read from the console. They still go to the site's own log destination too.
  const logDestination = context.agentSettings?.logdest ?? '';
  if (logDestination !== '') commonFlags.push(`--logdest=${logDestination},console`);
  commonFlags.push(...report.flags);
  // Pass on the agent's `noop` setting, which `puppet apply` does not read.
  if (run.noop || context.agentSettings?.noop === 'true') commonFlags.push('--noop');
  return {
    title,
    program: settings.puppet,
    arguments: [subcommand, ...commonFlags, ...flags],
    environment: { FUTURESTORE_RUN: id, FUTURESTORE_SOCKET: socket, PATH: puppetPath() },
    puppet: { ...run, report: report.file, id },
  };
};

/** Decides whether Puppet sends its report, and to which file it writes it. There is always a report, because it has the run's outcome. */
const reportSetup = (
  { settings, directory, agentSettings }: CommandContext,
  { position, isOrdinary, isPartial }: PuppetCommandOptions,
): { readonly file: string; readonly flags: readonly string[] } => {
  const flags = ['--report'];
  const isReportingEnabled = agentSettings?.report !== 'false';
  // By default, a partial run sends no report: Foreman and PuppetDB would take it for the status of the whole node.
  const sendsReport = isReportingEnabled && (!isPartial || settings.sendPartialReports === true);
  if (!sendsReport) flags.push(`--route_file=${join(directory, routesFileName)}`);

  // Monitoring reads Puppet's last-run files as the node's state. So they are written only by an ordinary run, or by the node's first run.
  const updatesLastRunFiles =
    agentSettings !== undefined && (isOrdinary || !existsSync(agentSettings.lastrunfile));
  if (updatesLastRunFiles && isReportingEnabled) return { file: agentSettings.lastrunreport, flags };

  const file = join(directory, `report-${position}.yaml`);
  flags.push(`--lastrunreport=${file}`);
  if (!updatesLastRunFiles) flags.push(`--lastrunfile=${join(directory, `summary-${position}.yaml`)}`);
  return { file, flags };
};

/** A noop order runs `systemctl cat`, which only checks that the service exists. `restart` also starts a stopped service. */
const restartCommand = ({ systemctl: program }: OrderSettings, service: string, noop: boolean): Command => ({
  title: service,
  program,
  arguments: [noop ? 'cat' : 'restart', '--', service],
  environment: {},
  ...(noop && { would: `would restart ${service}` }),
});
