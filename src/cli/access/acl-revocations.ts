/** The commands acl revoke, acl revocations and acl restore. */
import { InvalidArgumentError, type Command } from 'commander';
import type { Revocation } from '../../protocol/index.ts';
import { parsePrincipal, readSerial, serialText } from '../../protocol/scopes/index.ts';
import type { Principal } from '../../protocol/scopes/index.ts';
import type { ClientOptions } from '../command/command-options.ts';
import { clientCommand, timeoutOf, withClient, writeJson } from '../command/command-options.ts';
import type { CommandClient, CommandEnvironment } from '../command/environment.ts';
import { UsageError } from '../command/exit-codes.ts';
import { Table, escapeForTerminal } from '../command/output.ts';
import { otherReadings, schedulesAtStake } from './revocation-targets.ts';
import { deleteRevokedCertificates } from './revoked-certificates.ts';

interface RevocationOptions extends ClientOptions {
  readonly serial?: string;
  readonly token?: string;
  readonly issuedBefore?: string;
}

interface RevokeOptions extends RevocationOptions {
  readonly until?: string;
  readonly force?: true;
}

const namesShownMax = 5;

/** Such as 2026-11-22T18:00:00Z or 2026-11-22T19:00+01:00. `Date.parse` alone would accept '5', and read a time without a zone as local. */
const instantPattern = /^\d{4}-\d\d-\d\dT\d\d:\d\d(:\d\d(\.\d+)?)?(Z|[+-]\d\d:\d\d)$/;

const instantOf = (name: string, text: string): number => {
  const ms = instantPattern.test(text) ? Date.parse(text) : Number.NaN;
  // `Date.parse` reads 30 February as a day in March.
  const day = text.slice(0, 10);
  if (Number.isSafeInteger(ms) && ms > 0 && new Date(day).toISOString().startsWith(day)) return ms;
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
  const read = readSerial(serial ?? '');
  if ('problem' in read) throw new UsageError(`--serial ${JSON.stringify(serial)} ${read.problem}`);
  return { kind: 'certificate', realm: who, serial: read.serial };
};

/** The client refuses a serial number that could be decimal. */
const withSerialText = (revocation: Revocation): Revocation =>
  revocation.kind === 'certificate' ? { ...revocation, serial: serialText(revocation.serial) } : revocation;

const describeRevocation = (revocation: Revocation): string => {
  const { realm } = revocation;
  switch (revocation.kind) {
    case 'certificate':
      return `certificate ${serialText(revocation.serial)} of ${realm}`;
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

/** A time in the future looks like a revocation that starts then. But it would lock out its targets now, and their new certificates too. */
const checkIsNotInFuture = (revocation: Revocation, nowMs: number): void => {
  if (revocation.kind !== 'issued_before' || revocation.atMs <= startOfSecond(nowMs)) return;
  throw new UsageError(
    `${new Date(revocation.atMs).toISOString()} is in the future, so all credentials would be revoked at once, and so would those issued until then: ` +
      'use --issued-before now, or add --force',
  );
};

/** Throws if the cluster does not know the revoked credential, but knows a principal that the user may mean. */
const checkHasOneReading = async (
  client: CommandClient,
  revocation: Revocation,
  timeoutMs: number,
): Promise<void> => {
  const others = await otherReadings(client, revocation, timeoutMs);
  if (others.length === 0) return;
  const shown = others.slice(0, namesShownMax).join(', ');
  const found =
    revocation.kind === 'certificate'
      ? `the certificate with this serial number belongs to ${shown}: specify that realm`
      : `the cluster does not know this principal, but knows ${shown}: specify the exact realm and name`;
  throw new UsageError(`nothing was revoked, because ${found}, or add --force if you mean another one`);
};

const nameSchedules = async (
  environment: CommandEnvironment,
  client: CommandClient,
  revocation: Revocation,
  { timeoutMs, untilMs }: { readonly timeoutMs: number; readonly untilMs?: number },
): Promise<void> => {
  const schedules = await schedulesAtStake(client, revocation, timeoutMs);
  if (schedules.length === 0) return;
  const names = escapeForTerminal(schedules.join(', '));
  const effect =
    revocation.kind === 'principal'
      ? `these schedules stop: ${names}`
      : `each of these schedules stops if a revoked credential added it, unless that was before Futurestore 0.6: ${names}`;
  const end =
    untilMs === undefined
      ? ''
      : ' They start again when the revocation ends, even if the credential has expired.';
  environment.stderr.write(
    `futurestore: ${effect}.${end} Take one over with futurestore schedule add --replace, or remove it with futurestore schedule remove\n`,
  );
};

const revoke = async (
  environment: CommandEnvironment,
  who: string,
  options: RevokeOptions,
): Promise<void> => {
  const revocation = await revocationOf(who, options, environment.now());
  if (options.force !== true) checkIsNotInFuture(revocation, environment.now());
  const until = options.until === undefined ? {} : { untilMs: instantOf('--until', options.until) };
  await changeRevocation(
    environment,
    revocation,
    options,
    async (client, timeoutMs) => {
      if (options.force !== true) await checkHasOneReading(client, revocation, timeoutMs);
      const answer = await client.revoke(withSerialText(revocation), { ...until, timeoutMs });
      await deleteRevokedCertificates(client, revocation, timeoutMs);
      await nameSchedules(environment, client, revocation, { ...until, timeoutMs });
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

/** Commander would keep only the last value, and the first credential would stay valid. */
const onlyOnce = (value: string, before: string | undefined): string => {
  if (before === undefined) return value;
  throw new InvalidArgumentError('The option is given twice: run one command for each credential.');
};

const withCredentialOptions = (command: Command): Command =>
  command
    .argument('<who>', 'realm:name; with one of the options, the realm alone also works')
    .option(
      '--serial <hex>',
      'the certificate with this serial number; write 0x before one without letters',
      onlyOnce,
    )
    .option('--token <id>', 'the token with this id (jti)', onlyOnce)
    .option(
      '--issued-before <instant>',
      "everything issued before this time (or 'now'), to the principal or to the whole realm",
      onlyOnce,
    );

const backdatingHelp = `
A certificate's issue time is the start of its validity (notBefore). Some CAs backdate it; Puppet's does so by a day.
For such a CA, move --issued-before back by the same amount, or revoke with --serial. Otherwise the certificates that
it issues next are revoked too.`;

export const addRevocationCommands = (acl: Command, environment: CommandEnvironment): void => {
  withCredentialOptions(clientCommand(acl, 'revoke'))
    .description('revoke a credential: close its connections and refuse new ones')
    .option(
      '--until <instant>',
      "drop the revocation at this time; the credential's schedules then start again",
    )
    .option('--force', 'revoke it despite a similar name, one in another realm, or a time in the future')
    .addHelpText('after', backdatingHelp)
    .action((who: string, options: RevokeOptions) => revoke(environment, who, options));
  clientCommand(acl, 'revocations')
    .description('list all revocations')
    .action((options: ClientOptions) => listRevocations(environment, options));
  withCredentialOptions(clientCommand(acl, 'restore'))
    .description('undo a revocation')
    .action((who: string, options: RevocationOptions) => restore(environment, who, options));
};
