/** The commands acl revoke, acl revocations and acl restore. */
import type { Command } from 'commander';
import type { Revocation } from '../../protocol/index.ts';
import { parsePrincipal, parseSerial } from '../../protocol/scopes/index.ts';
import type { Principal } from '../../protocol/scopes/index.ts';
import type { ClientOptions } from '../command/command-options.ts';
import { clientCommand, timeoutOf, withClient, writeJson } from '../command/command-options.ts';
import type { CommandClient, CommandEnvironment } from '../command/environment.ts';
import { UsageError } from '../command/exit-codes.ts';
import { Table, escapeForTerminal } from '../command/output.ts';
import { deleteRevokedCertificates } from './revoked-certificates.ts';

interface RevocationOptions extends ClientOptions {
  readonly serial?: string;
  readonly token?: string;
  readonly issuedBefore?: string;
}

interface RevokeOptions extends RevocationOptions {
  readonly until?: string;
}

/** Such as 2026-11-22T18:00:00Z or 2026-11-22T19:00+01:00. `Date.parse` alone would accept '5', and read a time without a zone as local. */
const instantPattern = /^\d{4}-\d\d-\d\dT\d\d:\d\d(:\d\d(\.\d+)?)?(Z|[+-]\d\d:\d\d)$/;

const instantOf = (name: string, text: string): number => {
  const ms = instantPattern.test(text) ? Date.parse(text) : Number.NaN;
  if (Number.isSafeInteger(ms) && ms > 0) return ms;
  throw new UsageError(
    `${name} ${JSON.stringify(text)} is not a time: use a format like 2026-11-22T18:00:00Z`,
  );
};

/** Issue times are whole seconds. 'now' is rounded down too, or it would revoke a credential that is issued later in this second. */
const startOfSecond = (ms: number): number => Math.floor(ms / 1000) * 1000;

const issuedBeforeOf = (text: string, nowMs: number): number =>
  text === 'now' ? startOfSecond(nowMs) : instantOf('--issued-before', text);

/** `who` is a principal (`realm:name`), or else a realm. */
const revocationOf = async (who: string, options: RevocationOptions, nowMs: number): Promise<Revocation> => {
  const { serial, token, issuedBefore } = options;
  if ([serial, token, issuedBefore].filter((option) => option !== undefined).length > 1)
    throw new UsageError('use only one of --serial, --token and --issued-before');
  const principal: Principal | undefined = parsePrincipal(who);
  if (issuedBefore !== undefined) {
    const atMs = issuedBeforeOf(issuedBefore, nowMs);
    if (principal === undefined) return { kind: 'issued_before', realm: who, atMs };
    return { kind: 'issued_before', ...principal, atMs };
  }
  if (serial === undefined && token === undefined) {
    if (principal !== undefined) return { kind: 'principal', ...principal };
    throw new UsageError(
      `${who} is not a principal: use realm:name, or add --serial, --token or --issued-before`,
    );
  }
  if (principal !== undefined)
    throw new UsageError(`${who} is a principal: with --serial or --token, specify only the realm`);
  if (token !== undefined) return { kind: 'token', realm: who, tokenId: token };
  const parsed = parseSerial(serial ?? '');
  if (parsed === undefined)
    throw new UsageError(`--serial ${JSON.stringify(serial)} is not a serial number: use hexadecimal digits`);
  return { kind: 'certificate', realm: who, serial: parsed };
};

const describeRevocation = (revocation: Revocation): string => {
  const { realm } = revocation;
  switch (revocation.kind) {
    case 'certificate':
      return `certificate ${revocation.serial} of ${realm}`;
    case 'principal':
      return `${realm}:${revocation.name}`;
    case 'token':
      return `token ${revocation.tokenId} of ${realm}`;
    case 'issued_before': {
      const whose = revocation.name === undefined ? realm : `${realm}:${revocation.name}`;
      return `every credential of ${whose} issued before ${new Date(revocation.atMs).toISOString()}`;
    }
    default:
      return revocation satisfies never;
  }
};

/** Sends a revocation or its undoing, and prints the result. */
const changeRevocation = async (
  environment: CommandEnvironment,
  revocation: Revocation,
  options: ClientOptions,
  send: (client: CommandClient, timeoutMs: number) => Promise<{ revision: number; unchanged: boolean }>,
  messages: { readonly changed: string; readonly unchanged: string },
): Promise<void> => {
  const timeoutMs = await timeoutOf(options);
  await withClient(environment, options, async (client) => {
    const { revision, unchanged } = await send(client, timeoutMs);
    if (options.json === true) await writeJson(environment, { revocation, revision, unchanged });
    else {
      const outcome = unchanged ? messages.unchanged : `${messages.changed} (revision ${revision})`;
      environment.stdout.write(`${escapeForTerminal(describeRevocation(revocation))} ${outcome}\n`);
    }
  });
};

/**
 * Warns if --issued-before is in the future, because people who revoke everything issued before a time usually issue new certificates at
 * once.
 */
const warnOfFutureTime = (environment: CommandEnvironment, revocation: Revocation): void => {
  if (revocation.kind !== 'issued_before' || revocation.atMs <= startOfSecond(environment.now())) return;
  const isoTime = new Date(revocation.atMs).toISOString();
  environment.stderr.write(
    `futurestore: ${isoTime} is in the future: every certificate issued before then is revoked from the start, ` +
      'including those that futurestore cert issues now\n',
  );
};

/** Warns if a node matches the revocation except for its realm. The servers accept any realm, so a wrong one would look like a success. */
const warnOfOtherRealm = (
  environment: CommandEnvironment,
  revocation: Revocation,
  matchesInOtherRealms: readonly Principal[],
): void => {
  const [node] = matchesInOtherRealms;
  const isOfWholeRealm = revocation.kind === 'issued_before' && revocation.name === undefined;
  if (node === undefined || isOfWholeRealm) return;
  const name = escapeForTerminal(node.name);
  environment.stderr.write(
    `futurestore: the node ${name} is known as ${escapeForTerminal(node.realm)}:${name}, which this does not revoke: ` +
      'to revoke that node, specify its realm\n',
  );
};

const revoke = async (
  environment: CommandEnvironment,
  who: string,
  options: RevokeOptions,
): Promise<void> => {
  const revocation = await revocationOf(who, options, environment.now());
  warnOfFutureTime(environment, revocation);
  const until = options.until === undefined ? {} : { untilMs: instantOf('--until', options.until) };
  await changeRevocation(
    environment,
    revocation,
    options,
    async (client, timeoutMs) => {
      const answer = await client.revoke(revocation, { ...until, timeoutMs });
      const matchesInOtherRealms = await deleteRevokedCertificates(client, revocation, timeoutMs);
      warnOfOtherRealm(environment, revocation, matchesInOtherRealms);
      return answer;
    },
    { changed: 'is revoked', unchanged: 'was already revoked' },
  );
};

const restore = async (
  environment: CommandEnvironment,
  who: string,
  options: RevocationOptions,
): Promise<void> => {
  const revocation = await revocationOf(who, options, environment.now());
  await changeRevocation(
    environment,
    revocation,
    options,
    (client, timeoutMs) => client.restore(revocation, { timeoutMs }),
    {
      changed: 'is no longer revoked',
      unchanged: 'was not revoked, so nothing has changed: see futurestore acl revocations',
    },
  );
};

const listRevocations = async (environment: CommandEnvironment, options: ClientOptions): Promise<void> => {
  const timeoutMs = await timeoutOf(options);
  await withClient(environment, options, async (client) => {
    const { revocations: records } = await client.access({ timeoutMs });
    if (options.json === true) {
      await writeJson(environment, { revocations: records });
      return;
    }
    const rows = records.map(({ revocation, revision, untilMs }) => [
      escapeForTerminal(describeRevocation(revocation)),
      String(revision),
      untilMs === undefined ? '-' : new Date(untilMs).toISOString(),
    ]);
    new Table(environment.stdout, ['REVOKED', 'REVISION', 'UNTIL']).write(rows);
  });
};

const withCredentialOptions = (command: Command): Command =>
  command
    .argument('<who>', 'realm:name; with one of the options, the realm alone also works')
    .option('--serial <hex>', 'the certificate with this serial number')
    .option('--token <id>', 'the token with this id (jti)')
    .option(
      '--issued-before <instant>',
      "everything issued before this time (or 'now'), to the principal or to the whole realm",
    );

const backdatingHelp = `
A certificate's issue time is the start of its validity (notBefore). Some CAs backdate it; Puppet's does so by a day.
For such a CA, move --issued-before back by the same amount, or revoke with --serial. Otherwise the certificates that
it issues next are revoked too.`;

export const addRevocationCommands = (acl: Command, environment: CommandEnvironment): void => {
  withCredentialOptions(clientCommand(acl, 'revoke'))
    .description('revoke a credential: close its connections and refuse new ones')
    .option('--until <instant>', 'drop the revocation at this time, such as when the credential expires')
    .addHelpText('after', backdatingHelp)
    .action((who: string, options: RevokeOptions) => revoke(environment, who, options));
  clientCommand(acl, 'revocations')
    .description('list all revocations')
    .action((options: ClientOptions) => listRevocations(environment, options));
  withCredentialOptions(clientCommand(acl, 'restore'))
    .description('undo a revocation')
    .action((who: string, options: RevocationOptions) => restore(environment, who, options));
};
