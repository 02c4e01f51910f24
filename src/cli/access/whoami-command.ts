/** The command whoami. The servers send a client only its own rules, so it needs no permission and reveals nothing about others. */
import { X509Certificate } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { resolve } from 'node:path';
import type { Command } from 'commander';
import { decodeJwt } from 'jose';
import { loadProfile } from '../../client/index.ts';
import { readTokenText } from '../../lib/text/index.ts';
import { FuturestoreError } from '../../protocol/index.ts';
import type { OwnPolicies, RuleDocument } from '../../protocol/scopes/index.ts';
import { clientCommand, timeoutOf, withFuturesClient, writeJson } from '../command/command-options.ts';
import type { ClientOptions } from '../command/command-options.ts';
import type { CommandEnvironment, FuturesClient } from '../command/environment.ts';
import { escapeForTerminal, roughDuration } from '../command/output.ts';
import { locateProfile } from '../command/profile-location.ts';

interface Credential {
  readonly kind: 'certificate' | 'token' | 'login';
  /** Null for a login, whose end only the console knows. */
  readonly expires: string | null;
}

/** The JSON output. A relay reports only its principal, so the other fields are then null. */
interface Identity {
  readonly principal: string;
  readonly credentials: readonly Credential[] | null;
  readonly rules: readonly RuleDocument[] | null;
  readonly sensitiveWithheld: readonly string[] | null;
}

/** Call it after a server has accepted the credentials, so that they are known to be well formed. */
const credentialsOf = (environment: CommandEnvironment, options: ClientOptions): readonly Credential[] => {
  const profile = loadProfile(locateProfile(options.profile, environment), options.tokenFile !== undefined);
  const tokenFile = options.tokenFile ?? profile.tokenFile;
  const credentials: Credential[] = [];
  if (profile.cert !== undefined) {
    const { validTo } = new X509Certificate(profile.cert);
    credentials.push({ kind: 'certificate', expires: new Date(validTo).toISOString() });
  }
  if (tokenFile !== undefined) {
    const token = readTokenText(readFileSync(resolve(environment.workingDirectory, tokenFile)));
    const { exp = 0 } = decodeJwt(token);
    credentials.push({ kind: 'token', expires: new Date(exp * 1000).toISOString() });
  } else if (profile.login !== undefined) credentials.push({ kind: 'login', expires: null });
  return credentials;
};

const identityOf = async (
  environment: CommandEnvironment,
  options: ClientOptions,
  client: FuturesClient,
): Promise<Identity> => {
  const rights = await client.rights?.({ timeoutMs: await timeoutOf(options) });
  const principal = rights === undefined ? await client.identify?.() : client.state.server?.principal;
  if (principal === undefined)
    throw new FuturestoreError('UNAVAILABLE', 'no server has confirmed the identity yet: try again later');
  if (rights === undefined) return { principal, credentials: null, rules: null, sensitiveWithheld: null };
  const own = JSON.parse(Buffer.from(rights.document).toString()) as OwnPolicies;
  return {
    principal,
    credentials: credentialsOf(environment, options),
    rules: [...Object.values(own.policies).flat(), ...(own.planRules ?? [])],
    sensitiveWithheld: own.sensitiveWithheld ?? [],
  };
};

const credentialLine = ({ kind, expires }: Credential, nowMs: number): string =>
  expires === null
    ? 'The login lasts until the console ends its session.'
    : `The ${kind} expires at ${expires}, in ${roughDuration(Date.parse(expires) - nowMs)}.`;

const section = (heading: string, items: readonly string[]): readonly string[] =>
  items.length === 0 ? [] : [`${heading}:`, ...items.map((item) => `  ${item}`)];

const linesOf = ({ principal, credentials, rules, sensitiveWithheld }: Identity, nowMs: number): string[] => {
  if (credentials === null || rules === null)
    return [
      principal,
      "This is the relay's identity. For its expiry and permissions, pass the relay's own profile with --profile.",
    ];
  const keyLines = rules.flatMap(({ allow, deny = [], on = [] }) =>
    section(allow === undefined ? `May never ${deny.join(', ')}` : `May ${allow.join(', ')}`, [on].flat()),
  );
  const clusterVerbs = rules.flatMap(({ allow = [], on }) => (on === undefined ? allow : []));
  const plans = (right: 'start' | 'follow'): string[] => rules.flatMap((rule) => rule[right] ?? []);
  return [
    principal,
    ...credentials.map((credential) => credentialLine(credential, nowMs)),
    ...(rules.length === 0 ? ['No policy allows it anything.'] : []),
    ...keyLines,
    ...section('Sensitive values can be withheld in', sensitiveWithheld ?? []),
    ...section('May start the plans', plans('start')),
    ...section('May follow the plans', plans('follow')),
    ...section('May use on the cluster', clusterVerbs),
  ];
};

export const addWhoamiCommand = (program: Command, environment: CommandEnvironment): void => {
  clientCommand(program, 'whoami')
    .description("print your principal, your credential's expiry, and what you may do on which keys")
    .action((options: ClientOptions) =>
      withFuturesClient(environment, options, async (client) => {
        const identity = await identityOf(environment, options, client);
        if (options.json === true) await writeJson(environment, identity);
        else
          for (const line of linesOf(identity, environment.now()))
            environment.stdout.write(`${escapeForTerminal(line)}\n`);
      }),
    );
};
