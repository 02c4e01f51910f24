/**
 * The commands for published plans: `plan publish`, `diff`, `published`, `withdraw` and `start`.
 *
 * A published plan is stored on the servers, so that other users can start it with the publisher's permissions. Its `proof` reports where
 * those users' parameter values can end up.
 */
import { Option, type Command } from 'commander';
import { onOneLine, withoutUnprintable } from '../../lib/text/index.ts';
import {
  besideIsPublishers,
  listPublications,
  planDirectory,
  publishPlans,
  showPublication,
  startPublished,
  withdrawPlan,
} from '../../orchestration/operations/index.ts';
import type { PublishedPlan, PublishOutcome, PublishRequest } from '../../orchestration/operations/index.ts';
import { jsonText } from '../../orchestration/plans/model/index.ts';
import { proofLines } from '../../orchestration/plans/analysis/index.ts';
import { clientCommand, collectRepeated, optionalDuration, timeoutOf } from '../command/command-options.ts';
import type { ClientOptions } from '../command/command-options.ts';
import type { CommandEnvironment } from '../command/environment.ts';
import { EndedWith, exitCodes, UsageError } from '../command/exit-codes.ts';
import { Table, escapeForTerminal } from '../command/output.ts';
import { showStartedRun } from './follow-command.ts';
import { signerOf } from './order-commands.ts';
import {
  declarationsOf,
  paramsOption,
  planParameters,
  requestParameters,
  type ParameterOptions,
} from './plan-parameters.ts';
import { withOperations } from './with-operations.ts';

interface PublishOptions extends ClientOptions, ParameterOptions {
  readonly nodes?: readonly string[];
  readonly commit?: string;
  readonly beside?: true;
  readonly prune?: true;
  readonly force?: true;
  readonly key?: string;
  readonly validFor?: string;
}

const writeLines = ({ stdout }: CommandEnvironment, lines: readonly string[]): void =>
  void stdout.write(lines.map((line) => `${line}\n`).join(''));

/** Prints JSON. Unlike JSON.stringify, `jsonText` keeps a parameter's 4.0 distinct from 4. */
const writeData = (environment: CommandEnvironment, data: object): void =>
  writeLines(environment, [withoutUnprintable(jsonText(data))]);

const signatureTexts = ({ signature }: Pick<PublishedPlan, 'signature'>): readonly string[] =>
  signature === undefined ? [] : [`with the key ${signature.key}, until ${signature.until}`];

/** What `plan publish` prints for one plan. */
const publishedLines = (outcome: PublishOutcome): readonly string[] => {
  const { plan, change, version = 0, proof } = outcome;
  if (change === 'withdrawn') return [`${escapeForTerminal(plan)} was withdrawn`];
  if (change === 'unchanged') return [`${plan} is unchanged: version ${version}`];
  return [
    `${plan} was published as version ${version}`,
    ...signatureTexts(outcome).map((text) => `Signed ${escapeForTerminal(text)}`),
    ...(proof === undefined ? [] : proofLines(proof)),
  ];
};

/** What `plan diff` prints for one plan. */
const differenceLines = ({
  plan,
  change,
  version = 0,
  differences,
  proof,
}: PublishOutcome): readonly string[] => {
  if (change === 'withdrawn') return [`${escapeForTerminal(plan)} would be withdrawn`];
  if (change === 'unchanged') return [`${plan} is the same as version ${version}`];
  const report = proof === undefined ? [] : proofLines(proof);
  if (change === 'added') return [`${plan} is not published yet`, ...report];
  const changes = differences.flatMap(({ what, lines }) => [
    `  ${what}`,
    ...lines.map((line) => `    ${line}`),
  ]);
  return [`${plan} differs from version ${version}:`, ...changes.map(onOneLine), ...report];
};

const planSignerOf = async (
  environment: CommandEnvironment,
  { key, validFor }: PublishOptions,
): Promise<PublishRequest['key']> => {
  if (key === undefined && validFor !== undefined) throw new UsageError('--valid-for needs --key');
  if (key === undefined) return undefined;
  const { name, privateKey } = await signerOf(environment, { key });
  return { name, privateKey, ...(await optionalDuration('validForMs', '--valid-for', validFor)) };
};

/** `plan publish` or, with `dryRun`, `plan diff`. */
const publish = async (
  environment: CommandEnvironment,
  plan: string,
  parameterArgs: readonly string[],
  options: PublishOptions & { readonly dryRun: boolean },
): Promise<void> => {
  const timeoutMs = await timeoutOf(options);
  const { nodes, beside, commit, prune, force, dryRun } = options;
  const key = await planSignerOf(environment, options);
  const plansToPublish = (): readonly string[] =>
    planDirectory(environment.workingDirectory).plansIn?.(plan) ?? [plan];
  const { parameters: fixed, within } = await planParameters(
    environment,
    () => declarationsOf(environment, plansToPublish()),
    parameterArgs,
    options,
  );
  const request = { plan, fixed, nodes, beside, commit, prune, force, key, dryRun };
  await withOperations(environment, options, timeoutMs, async (context) => {
    const plans = await publishPlans(within(context), request);
    if (options.json === true) writeData(environment, { plans });
    else writeLines(environment, plans.flatMap(dryRun ? differenceLines : publishedLines));
    if (dryRun && plans.some(({ change }) => change !== 'unchanged')) throw new EndedWith(exitCodes.conflict);
  });
};

/** Such as `port: Integer, default 80 (the port to listen on)`. */
const parameterText = (parameter: PublishedPlan['parameters'][number]): string => {
  let text = `${parameter.name}: ${parameter.type}`;
  if ('default' in parameter) text += `, default ${jsonText(parameter.default)}`;
  if (parameter.description !== undefined) text += ` (${parameter.description})`;
  return text;
};

/** Two columns, with one line per value. Only the first line has the label. */
const labelledLines = (label: string, values: readonly string[]): readonly string[] =>
  values.map((value, index) => {
    const leftColumn = index === 0 ? label : '';
    return leftColumn.padEnd(12) + onOneLine(value);
  });

const detailLines = (published: PublishedPlan): readonly string[] => {
  const { plan, description, version, by, publishedAt, commit, nodes, fixed, parameters } = published;
  const rows: readonly (readonly [string, readonly string[]])[] = [
    ['plan', [description === undefined ? plan : `${plan}: ${description}`]],
    ['version', [`${version}, published at ${publishedAt}`]],
    ['commit', commit === undefined ? [] : [commit]],
    ['by', [`${by} (runs use this user's permissions)`]],
    ['signed', signatureTexts(published)],
    ['nodes', [nodes?.join(', ') ?? "the plan's own targets"]],
    ['queue', published.beside ? ['none: its runs go beside each other'] : []],
    ['fixed', Object.entries(fixed).map(([name, value]) => `${name}=${jsonText(value)}`)],
    ['parameters', parameters.map(parameterText)],
  ];
  return rows.flatMap(([label, values]) => labelledLines(label, values));
};

/** Cuts a full commit hash to 12 digits. Other ids stay as they are. */
const shortCommit = (commit: string): string => commit.replace(/^([0-9a-f]{12})[0-9a-f]{28,}/, '$1');

const showPublished = async (
  environment: CommandEnvironment,
  name: string | undefined,
  options: ClientOptions,
): Promise<void> => {
  const timeoutMs = await timeoutOf(options);
  await withOperations(environment, options, timeoutMs, async (context) => {
    if (name !== undefined) {
      const one = await showPublication(context, name);
      return options.json === true ? writeData(environment, one) : writeLines(environment, detailLines(one));
    }
    const plans = await listPublications(context);
    if (options.json === true) return writeData(environment, { plans });
    if (plans.length === 0)
      return writeLines(environment, [
        'No published plans are visible to you. Publish one with futurestore plan publish.',
      ]);
    new Table(environment.stdout, ['PLAN', 'VERSION', 'BY', 'COMMIT', 'PARAMETERS', 'DESCRIPTION']).write(
      plans.map(({ plan, version, by, commit = '-', parameters, description = '' }) =>
        [
          plan,
          String(version),
          by,
          shortCommit(commit),
          parameters.map((one) => one.name).join(', ') || '-',
          description,
        ].map((text) => escapeForTerminal(text)),
      ),
    );
  });
};

const withdraw = async (
  environment: CommandEnvironment,
  plan: string,
  options: ClientOptions,
): Promise<void> => {
  const timeoutMs = await timeoutOf(options);
  await withOperations(environment, options, timeoutMs, async (context) => {
    const version = await withdrawPlan(context, plan);
    if (options.json === true) writeData(environment, { plan, version, withdrawn: true });
    else
      writeLines(environment, [
        `Version ${version} of ${plan} was withdrawn. Runs in progress continue, except on nodes that demand signatures.`,
      ]);
  });
};

interface StartOptions extends ClientOptions, ParameterOptions {
  readonly noop?: true;
  readonly window?: string;
  readonly idempotencyKey?: string;
  readonly beside?: true;
  readonly wait: boolean;
}

const start = async (
  environment: CommandEnvironment,
  plan: string,
  parameterArgs: readonly string[],
  options: StartOptions,
): Promise<void> => {
  const timeoutMs = await timeoutOf(options);
  const window = await optionalDuration('windowMs', '--window', options.window);
  const { noop, idempotencyKey, beside } = options;
  if (beside === true) throw besideIsPublishers(plan);
  const parameters = await requestParameters(environment, parameterArgs, options);
  const request = { plan, parameters, noop, idempotencyKey, ...window };
  await withOperations(environment, options, timeoutMs, async (context) =>
    showStartedRun(environment, context, await startPublished(context, request), options),
  );
};

const nameHelp = 'the name of a published plan';

const fileCommand = (plan: Command, name: string): Command =>
  clientCommand(plan, name)
    .argument(
      '<file>',
      'a plan, as for plan run; or a directory, for all its plans that have the keyword publish',
    )
    .argument('[parameter...]', 'fixed parameters, which requesters cannot set, as name=value or name=@FILE')
    .addOption(paramsOption())
    .option('--nodes <selector>', 'the plan can use only these nodes; can be repeated', collectRepeated)
    .option('--beside', "the plan's runs do not queue behind each other")
    .option('--prune', 'with a directory: withdraw the other plans that you have published')
    .option(
      '--key <file>',
      'sign with your private key, for nodes that demand it; relays identify NAME.key as NAME',
    )
    .option('--valid-for <duration>', 'with --key: how long the signature is valid (default: 30d)');

export const addPublishCommands = (plan: Command, environment: CommandEnvironment): void => {
  clientCommand(plan, 'start', 'request')
    .description('ask the servers to run a published plan, and follow it; exit codes as for plan run')
    .argument('<name>', nameHelp)
    .argument('[parameter...]', 'the parameters of the plan, as name=value')
    .addOption(paramsOption())
    .option('--noop', 'only report what would change')
    .addOption(new Option('--beside').hideHelp())
    .option('--idempotency-key <key>', 'a repeated command with this key starts no second run')
    .option('--window <duration>', 'start no more nodes after this duration, such as 2h')
    .option('--no-wait', 'start the run, print its id and exit')
    .action((name: string, parameterArgs: string[], options: StartOptions) =>
      start(environment, name, parameterArgs, options),
    );
  fileCommand(plan, 'publish')
    .description('store a plan on the servers, so that others can start it with your permissions')
    .option('--commit <id>', "the source commit (default: that of the plan's directory)")
    .option('--force', 'publish a new version even if nothing has changed')
    .action((planFile: string, parameterArgs: string[], options: PublishOptions) =>
      publish(environment, planFile, parameterArgs, { ...options, dryRun: false }),
    );
  fileCommand(plan, 'diff')
    .description('print what plan publish would change: exit code 7 if there is anything')
    .action((planFile: string, parameterArgs: string[], options: PublishOptions) =>
      publish(environment, planFile, parameterArgs, { ...options, dryRun: true }),
    );
  clientCommand(plan, 'published')
    .description('list the published plans, or describe one')
    .argument('[name]', nameHelp)
    .action((name: string | undefined, options: ClientOptions) => showPublished(environment, name, options));
  clientCommand(plan, 'withdraw')
    .description('withdraw a published plan, so that nobody can start it')
    .argument('<name>', nameHelp)
    .action((name: string, options: ClientOptions) => withdraw(environment, name, options));
};
