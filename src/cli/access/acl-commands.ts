/**
 * Defines the command acl, and implements the subcommands that show and change policies: diff, apply, recover, upgrade and get.
 *
 * Each server uses its own policy file until policies are applied to the cluster. Until then, the policies' revision is 0.
 */
import type { Command } from 'commander';
import { writeFileSync } from 'node:fs';
import { resolve } from 'node:path';
import { stringify } from 'yaml';
import type { AccessState } from '../../protocol/index.ts';
import {
  canonicalJson,
  openRules,
  policiesDifferStart,
  policyChanges,
  upgradedPolicies,
  withRestrictedSecrets,
} from '../../protocol/scopes/index.ts';
import type { PolicyChange, PolicyDocument } from '../../protocol/scopes/index.ts';
import { driftWarningStart } from './drift.ts';
import type { ClientOptions } from '../command/command-options.ts';
import {
  clientCommand,
  collectRepeated,
  failure,
  timeoutOf,
  wholeNumber,
  withClient,
  writeJson,
} from '../command/command-options.ts';
import type { CommandClient, CommandEnvironment } from '../command/environment.ts';
import { EndedWith, exitCodes } from '../command/exit-codes.ts';
import { escapeForTerminal } from '../command/output.ts';
import { readCheckedPolicies } from '../daemons/policy-file-checks.ts';
import { readRawPolicyDocument, readServerConfiguration, readText } from '../daemons/server-files.ts';
import { askServer } from './recovery-requests.ts';
import { openRuleAdvice } from './open-secrets-advice.ts';
import { fileWithRestrictedSecrets, upgradedFile } from './policy-file-edits.ts';
import { check, test } from './acl-decisions.ts';
import type { CheckOptions } from './acl-decisions.ts';
import { addRevocationCommands } from './acl-revocations.ts';
import { appliedDocumentOf, parsedDocument, readFileToApply } from './policy-sources.ts';
import type { PolicySource } from './policy-sources.ts';

const abbreviated = (part: unknown): string => {
  const text = JSON.stringify(part, (name, value: unknown) => {
    // Certificates and key sets are too long for one line.
    const isLong = (name === 'issuer' || name === 'keys') && typeof value === 'string' && value.length > 80;
    return isLong ? `(${value.length} characters)` : value;
  });
  return escapeForTerminal(text);
};

const writeChanges = (environment: CommandEnvironment, changes: readonly PolicyChange[]): void => {
  for (const change of changes) {
    if (change.kind !== 'added')
      environment.stdout.write(`- ${change.place} ${abbreviated(change.before)}\n`);
    if (change.kind !== 'removed')
      environment.stdout.write(`+ ${change.place} ${abbreviated(change.after)}\n`);
  }
};

const emptyDocument: PolicyDocument = { realms: {}, policies: {}, bindings: [] };

/** From the policies in force: the applied ones, or else those that the connected server has loaded from its file. */
const changesTo = (
  { stderr }: CommandEnvironment,
  state: AccessState,
  after: PolicyDocument,
): readonly PolicyChange[] => {
  const inForce = state.revision === 0 ? state.fileDocument : state.document;
  if (inForce !== undefined) return policyChanges(parsedDocument(inForce), after);
  stderr.write(
    'futurestore: no policies have been applied, and the server did not send its policy file, so removals cannot be shown: compare with that file yourself\n',
  );
  return policyChanges(emptyDocument, after);
};

const diff = async (environment: CommandEnvironment, file: string, options: ClientOptions): Promise<void> => {
  const timeoutMs = await timeoutOf(options);
  const after = readCheckedPolicies(file).document;
  await withClient(environment, options, async (client) => {
    const state = await client.access({ timeoutMs });
    const changes = changesTo(environment, state, after);
    if (options.json === true) await writeJson(environment, { revision: state.revision, changes });
    else if (changes.length === 0) environment.stdout.write('no differences\n');
    else writeChanges(environment, changes);
    // The result then holds only for the connected server.
    if (state.revision === 0) await repeatWarning(environment, client, timeoutMs, policiesDifferStart);
  });
};

interface ApplyOptions extends ClientOptions {
  readonly force?: true;
  readonly ifRevision?: string;
}

const apply = async (environment: CommandEnvironment, file: string, options: ApplyOptions): Promise<void> => {
  const timeoutMs = await timeoutOf(options);
  const expectedRevision =
    options.ifRevision === undefined ? undefined : wholeNumber('--if-revision', options.ifRevision, 0);
  const after = readFileToApply(file);
  await withClient(environment, options, async (client) => {
    const state = await client.access({ timeoutMs });
    const changes = changesTo(environment, state, after);
    if (options.json !== true) writeChanges(environment, changes);
    const { revision, unchanged } = await client.applyPolicies(Buffer.from(canonicalJson(after)), {
      // Refused if the policies have changed since the differences were printed.
      ifRevision: expectedRevision ?? state.revision,
      force: options.force === true,
      timeoutMs,
    });
    if (options.json === true) await writeJson(environment, { revision, unchanged, changes });
    else if (unchanged)
      environment.stdout.write(`the cluster already has these policies (revision ${state.revision})\n`);
    else environment.stdout.write(`all servers now use these policies (revision ${revision})\n`);
    await repeatWarning(environment, client, timeoutMs, driftWarningStart);
  });
};

/** Prints the server's warning that starts with `start`, if it has one. The command has done its work, so an unreadable status is no error. */
const repeatWarning = async (
  environment: CommandEnvironment,
  client: CommandClient,
  timeoutMs: number,
  start: string,
): Promise<void> => {
  let status;
  try {
    status = await client.status({ timeoutMs });
  } catch {
    return;
  }
  // Use only the connected server's warnings, because those of the other servers are up to a second old.
  const server = status.members.find(({ name }) => name === client.state.server?.serverName);
  const warning = server?.warnings?.find((text) => text.startsWith(start));
  if (warning !== undefined)
    environment.stderr.write(`futurestore: ${escapeForTerminal(`${server?.name}: ${warning}`)}\n`);
};

interface RecoverOptions {
  readonly config: string;
  readonly check?: true;
  readonly force?: true;
  readonly json?: true;
}

/** Makes the local server apply its policy file, which works even if the applied policies lock everyone out. `--check` only compares. */
const recover = async (environment: CommandEnvironment, options: RecoverOptions): Promise<void> => {
  const configuration = readServerConfiguration(resolve(environment.workingDirectory, options.config));
  const action = options.force === true ? 'force' : 'recover';
  const { changes, revision } = await askServer(configuration, options.check === true ? 'compare' : action);
  const file = escapeForTerminal(configuration.policyFile);
  const wasApplied = revision !== undefined;
  const isFileOverridden = !wasApplied && changes.length > 0;
  if (options.json === true) await writeJson(environment, { revision: revision ?? null, changes });
  else {
    const { stdout } = environment;
    writeChanges(environment, changes);
    if (wasApplied) stdout.write(`all servers now use ${file} (revision ${revision})\n`);
    else if (isFileOverridden) stdout.write(`other policies were applied, so ${file} is ignored\n`);
    else stdout.write(`no applied policies differ from ${file}\n`);
  }
  if (isFileOverridden) throw new EndedWith(exitCodes.conflict);
};

interface UpgradeOptions extends PolicySource {
  readonly restrictSensitive?: true;
}

/** Restricting secrets can lock out their readers, so it happens only on request. */
const upgraded = (before: PolicyDocument, { restrictSensitive }: UpgradeOptions): PolicyDocument => {
  const after = upgradedPolicies(before);
  return restrictSensitive === true ? withRestrictedSecrets(after) : after;
};

interface UpgradeReport {
  /** What was upgraded, for the JSON output. */
  readonly subject: { readonly file: string } | { readonly revision: number };
  readonly changes: readonly PolicyChange[];
  readonly after: PolicyDocument;
  readonly messageIfChanged: string;
}

const reportUpgrade = async (
  environment: CommandEnvironment,
  options: UpgradeOptions,
  { subject, changes, after, messageIfChanged }: UpgradeReport,
): Promise<void> => {
  const unchanged = changes.length === 0;
  const open = openRules(after);
  if (options.json === true) {
    const openSecrets = open.map(({ problem }) => problem);
    await writeJson(environment, { ...subject, unchanged, changes, ...(open.length > 0 && { openSecrets }) });
  } else {
    writeChanges(environment, changes);
    const message = unchanged
      ? 'the policies already have all rules that this version needs'
      : messageIfChanged;
    environment.stdout.write(`${message}\n`);
  }
  for (const rule of open)
    environment.stderr.write(`futurestore: ${openRuleAdvice(rule, options.policy === undefined)}\n`);
  if (options.restrictSensitive === true && open.length > 0) throw new EndedWith(exitCodes.conflict);
};

const upgradeFile = async (
  environment: CommandEnvironment,
  file: string,
  options: UpgradeOptions,
): Promise<void> => {
  const before = readRawPolicyDocument(file);
  const after = upgraded(before, options);
  const changes = policyChanges(before, after);
  if (changes.length > 0) {
    const text = upgradedFile(readText(file, 'the policy'), before);
    const isRestricting = options.restrictSensitive === true;
    writeFileSync(file, isRestricting ? fileWithRestrictedSecrets(text, upgradedPolicies(before)) : text);
  }
  const messageIfChanged = `updated ${escapeForTerminal(file)}: restart the servers, or run futurestore acl apply`;
  await reportUpgrade(environment, options, { subject: { file }, changes, after, messageIfChanged });
};

const upgradeCluster = async (environment: CommandEnvironment, options: UpgradeOptions): Promise<void> => {
  const timeoutMs = await timeoutOf(options);
  await withClient(environment, options, async (client) => {
    const state = await client.access({ timeoutMs });
    const before = await appliedDocumentOf(state);
    const after = upgraded(before, options);
    const changes = policyChanges(before, after);
    const document = Buffer.from(canonicalJson(after));
    const { revision } =
      changes.length === 0
        ? state
        : await client.applyPolicies(document, { ifRevision: state.revision, timeoutMs });
    const messageIfChanged = `all servers now use these policies (revision ${revision})`;
    await reportUpgrade(environment, options, { subject: { revision }, changes, after, messageIfChanged });
  });
};

/** Adds the rules that this version needs: to the file that `--policy` names, or else to the cluster's policies. */
const upgrade = (environment: CommandEnvironment, options: UpgradeOptions): Promise<void> =>
  options.policy === undefined
    ? upgradeCluster(environment, options)
    : upgradeFile(environment, options.policy, options);

/**
 * For a cluster without applied policies: prints a server's policy file instead, if possible. The command fails even then, because scripts
 * rely on `NOT_FOUND` to tell that nothing has been applied.
 */
const failWithPolicyFile = async (
  { stdout }: CommandEnvironment,
  { fileDocument }: AccessState,
  { json }: ClientOptions,
): Promise<never> => {
  if (fileDocument === undefined || json === true)
    throw await failure(
      'NOT_FOUND',
      'no policies have been applied, so each server uses its own policy file: read it there, usually /etc/futurestore/policy.yaml',
    );
  stdout.write(`# revision 0\n${stringify(parsedDocument(fileDocument))}`);
  throw await failure(
    'NOT_FOUND',
    "no policies have been applied, so the output is a server's policy file: edit it, and pass it to futurestore acl apply. " +
      'On a Puppet site, that overrides Hiera, so prefer futurestore::policies and futurestore::bindings',
  );
};

const get = async (environment: CommandEnvironment, options: ClientOptions): Promise<void> => {
  const timeoutMs = await timeoutOf(options);
  await withClient(environment, options, async (client) => {
    const state = await client.access({ timeoutMs });
    if (state.revision === 0) await failWithPolicyFile(environment, state, options);
    const document = parsedDocument(state.document);
    if (options.json === true) await writeJson(environment, { revision: state.revision, document });
    else environment.stdout.write(`# revision ${state.revision}\n${stringify(document)}`);
  });
};

const withPolicyOption = (command: Command): Command =>
  command.option('--policy <file>', "use this policy file instead of the cluster's policies");

export const addAclCommands = (program: Command, environment: CommandEnvironment): void => {
  const acl = program.command('acl').description('manage access policies and revocations');
  clientCommand(acl, 'apply')
    .description("replace the cluster's policies")
    .argument('<file>', 'the policy file')
    .option('--if-revision <n>', 'only if the policies have this revision (default: the current one)')
    .option('--force', 'apply even if you would be locked out, or a whole realm would be administrators')
    .action((file: string, options: ApplyOptions) => apply(environment, file, options));
  acl
    .command('recover')
    .description("apply a server's policy file to the cluster; run it on that server, no profile needed")
    .option('--config <file>', "the server's configuration", '/etc/futurestore/server.yaml')
    .option('--check', 'only print how the applied policies differ from the file')
    .option('--force', 'apply even if a whole realm would be administrators')
    .option('--json', 'print JSON')
    .action((options: RecoverOptions) => recover(environment, options));
  withPolicyOption(clientCommand(acl, 'upgrade'))
    .description('add the rules that this version needs, after upgrading the servers')
    .option(
      '--restrict-sensitive',
      "also keep nodes from reading each other's secrets, and viewers from reading any",
    )
    .action((options: UpgradeOptions) => upgrade(environment, options));
  clientCommand(acl, 'get')
    .description("print the cluster's policies")
    .action((options: ClientOptions) => get(environment, options));
  withPolicyOption(clientCommand(acl, 'check'))
    .description('print whether a principal may do something, and which rule decides')
    .requiredOption('--as <principal>', 'the principal: realm:name')
    .option('--var <name=value>', 'a variable of the principal; repeat a name for a list', collectRepeated)
    .argument('<verb>', 'get, await, list, …')
    .argument('[key]', 'the key or pattern, if the verb is about keys')
    .action((verb: string, key: string | undefined, options: CheckOptions) =>
      check(environment, verb, key, options),
    );
  withPolicyOption(clientCommand(acl, 'test'))
    .description('test the policies against a file of expected decisions')
    .argument('<file>', 'a list of: as, verb, on, expect (allow or deny)')
    .action((file: string, options: PolicySource) => test(environment, file, options));
  clientCommand(acl, 'diff')
    .description('print what applying a policy file would change')
    .argument('<file>', 'the policy file')
    .action((file: string, options: ClientOptions) => diff(environment, file, options));
  addRevocationCommands(acl, environment);
};
