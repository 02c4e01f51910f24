/** Adds and removes users. Each has a single-file profile with a certificate, and a role in the policies. */
import { existsSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { dirname, join, resolve } from 'node:path';
import { stringify } from 'yaml';
import {
  administratorName,
  canonicalJson,
  hasRole,
  openRules,
  type PolicyDocument,
  type Principal,
  type Role,
  withRole,
} from '../../protocol/scopes/index.ts';
import { hasKeyOf } from '../../lib/certificates/index.ts';
import { readTextFile } from '../../lib/text/index.ts';
import { loadProfile } from '../../client/index.ts';
import { FuturestoreError, type Revocation } from '../../protocol/index.ts';
import { issueLeaf, type Credentials } from '../../lib/issuing/index.ts';
import { checkName, isInitialized, readAuthority } from '../cluster/cluster-directory.ts';
import { adminProfileOf, writePrivate } from '../cluster/cluster-files.ts';
import { timeoutOf, withClient, writeJson, type ClientOptions } from '../command/command-options.ts';
import type { CommandClient, CommandEnvironment } from '../command/environment.ts';
import { UsageError } from '../command/exit-codes.ts';
import { escapeForTerminal } from '../command/output.ts';
import { locateProfile } from '../command/profile-location.ts';
import { relayProfilePath, profileVariable } from '../command/profile-places.ts';
import { readPolicyDocument, readRawPolicyDocument, readText } from '../daemons/server-files.ts';
import { openRuleAdvice } from './open-secrets-advice.ts';
import { puppetCertificate } from './puppet-certificate.ts';
import { fileWithRole } from './policy-file-edits.ts';

export interface UserOptions extends ClientOptions {
  readonly dir: string;
}

export interface AddOptions extends UserOptions {
  readonly role: Role;
  readonly out?: string;
}

/** A cluster that `futurestore init` created. Its CA is in `directory`. */
interface StandaloneSite {
  readonly kind: 'standalone';
  /** The path of the profile with which this command connects. */
  readonly profile: string;
  readonly directory: string;
}

/** A cluster whose certificates come from Puppet's CA, and whose roles are set in Hiera. */
interface PuppetSite {
  readonly kind: 'puppet';
  readonly profile: string;
}

type Site = StandaloneSite | PuppetSite;

const checkNameNotReserved = (name: string, directory: string): void => {
  const advice = 'choose another name, or change its binding with futurestore acl apply';
  if (name === administratorName)
    throw new UsageError(`${name} is the name of the first administrator: ${advice}`);
  if (existsSync(join(directory, 'agents', `${name}.yaml`)))
    throw new UsageError(`${name} is the name of an agent: ${advice}`);
};

/** Finds the site, and throws if a user there cannot have this name. */
const findSiteForUser = (environment: CommandEnvironment, name: string, options: UserOptions): Site => {
  checkName(name);
  const directory = resolve(environment.workingDirectory, options.dir);
  const profile = locateProfile(options.profile, environment, adminProfileOf(directory));
  // Prefer the profile's directory over --dir, because the profile decides which cluster the command connects to.
  const clusterDirectory = [dirname(profile), directory].find(isInitialized);
  if (clusterDirectory === undefined) {
    // On a Puppet server, root connects with the relay's profile.
    if (profile === relayProfilePath) return { kind: 'puppet', profile };
    throw new UsageError(
      `${directory} is not a cluster directory created by futurestore init: specify one with --dir, ` +
        'or run this command as root on the Puppet server',
    );
  }
  checkNameNotReserved(name, clusterDirectory);
  return { kind: 'standalone', profile, directory: clusterDirectory };
};

/** The realm whose certificates this CA issues. `authority` is the CA's certificate. */
const realmOf = ({ realms }: PolicyDocument, authority: string): string => {
  const found = Object.entries(realms).find(
    ([, { tls }]) => tls?.identity === 'cn' && hasKeyOf(tls.issuer, authority),
  );
  if (found !== undefined) return found[0];
  throw new FuturestoreError(
    'CONFIGURATION_INVALID',
    "no realm identifies users by the CN of certificates from ca/agents.pem: specify this cluster's directory with --dir",
  );
};

interface RoleChange {
  readonly client: CommandClient;
  readonly directory: string;
  readonly name: string;
  /** Undefined removes the user's role. */
  readonly role: Role | undefined;
  /** Called once the change is known to be valid. */
  readonly beforeChange?: (user: Principal) => Promise<void>;
  readonly timeoutMs: number;
}

/** Changes the cluster's policies, and then the directory's policy.yaml, so that applying that file later does not undo the change. */
const changeRole = async (
  environment: CommandEnvironment,
  { client, directory, name, role, timeoutMs, beforeChange }: RoleChange,
): Promise<Principal> => {
  const file = join(directory, 'policy.yaml');
  const state = await client.access({ timeoutMs });
  // Until policies are applied for the first time, the servers use the file.
  const serversUseFile = state.revision === 0;
  const activePolicies = serversUseFile
    ? readPolicyDocument(file)
    : (JSON.parse(Buffer.from(state.document).toString()) as PolicyDocument);
  const authority = await readAuthority(directory, 'agents');
  const user = { realm: realmOf(activePolicies, authority.certificate), name };
  if (role === undefined && !hasRole(activePolicies, user))
    throw new FuturestoreError(
      'NOT_FOUND',
      `${user.realm}:${name} is neither an administrator nor a viewer: see futurestore acl get`,
    );
  // The file may differ from the active policies. It stays unchanged if it lacks the user's realm.
  const filePolicies = readRawPolicyDocument(file);
  const newFileText =
    user.realm in filePolicies.realms
      ? fileWithRole(readText(file, 'the policy'), filePolicies, user, role)
      : undefined;
  await beforeChange?.(user);
  await client.applyPolicies(Buffer.from(canonicalJson(withRole(activePolicies, user, role))), {
    ifRevision: state.revision,
    timeoutMs,
  });
  if (newFileText !== undefined) await writeFile(file, newFileText);
  if (serversUseFile)
    environment.stderr.write(
      `futurestore: ${escapeForTerminal(file)} is now applied to the whole cluster: after you edit it, run futurestore acl apply\n`,
    );
  // A role that is already stored keeps its meaning.
  for (const rule of openRules(activePolicies))
    if (rule.policy === role)
      environment.stderr.write(`futurestore: ${openRuleAdvice(rule, /* isApplied */ true)}\n`);
  return user;
};

const writeProfile = (
  file: string,
  site: Site,
  name: string,
  { certificate, privateKey }: Credentials,
  readersCa?: string,
): Promise<void> => {
  // Only the servers' addresses and CA are copied. `hasToken` keeps the loader from requiring a certificate.
  const { endpoints, ca } = loadProfile(site.profile, /* hasToken */ true);
  const settings = stringify(
    { endpoints, ca, cert: certificate, key: privateKey, readers_ca: readersCa },
    { lineWidth: 0 },
  );
  return writePrivate(
    file,
    `# The profile of ${name}. It contains a private key: keep it secret.\n${settings}`,
  );
};

/** Whether this is the revocation of the whole principal that `user remove` adds. */
const isRemovalOf = (user: Principal, revocation: Revocation): boolean =>
  revocation.kind === 'principal' && revocation.realm === user.realm && revocation.name === user.name;

/** Certificate times have whole seconds. */
const startOfSecond = (atMs: number): number => Math.floor(atMs / 1000) * 1000;

const checkCanCreate = (file: string): void => {
  const advice = 'name another file with --out';
  if (existsSync(file)) throw new UsageError(`${file} already exists: ${advice}`);
  if (!existsSync(dirname(file))) throw new UsageError(`${dirname(file)} does not exist: ${advice}`);
};

const hieraKeyOf = (role: Role): string =>
  role === 'admin' ? 'futurestore::administrators' : 'futurestore::viewers';

const addedUserText = (site: Site, name: string, role: Role, file: string): string => {
  const roleText = role === 'admin' ? 'an administrator' : 'a viewer';
  const roleLine =
    site.kind === 'puppet'
      ? `${name} becomes ${roleText} once you add the name to ${hieraKeyOf(role)} in Hiera and Puppet has run on the servers.\n`
      : `${name} is now ${roleText}.\n`;
  return (
    roleLine +
    `Give ${name} this profile, for use with --profile or ${profileVariable}. It contains a private key:\n` +
    `  ${escapeForTerminal(file)}\n`
  );
};

export const addUser = async (
  environment: CommandEnvironment,
  name: string,
  options: AddOptions,
): Promise<void> => {
  const { role } = options;
  const timeoutMs = await timeoutOf(options);
  const site = findSiteForUser(environment, name, options);
  const file = resolve(environment.workingDirectory, options.out ?? `${name}.yaml`);
  checkCanCreate(file);
  if (site.kind === 'puppet') await writeProfile(file, site, name, await puppetCertificate(name));
  else {
    const { directory } = site;
    const authority = await readAuthority(directory, 'agents');
    await withClient(environment, { ...options, profile: site.profile }, async (client) => {
      const user = await changeRole(environment, { client, directory, name, role, timeoutMs });

      const { revocations } = await client.access({ timeoutMs });
      const earlierRemoval = revocations.find(({ revocation }) => isRemovalOf(user, revocation));
      let issuedAtMs = startOfSecond(environment.now());
      if (earlierRemoval !== undefined) {
        // The user is added again, and only the old certificates must stay revoked. Date the new certificate in the next second, revoke
        // everything issued before that, and then lift the revocation of the principal.
        issuedAtMs += 1000;
        await client.revoke({ kind: 'issued_before', ...user, atMs: issuedAtMs }, { timeoutMs });
        await client.restore(earlierRemoval.revocation, { timeoutMs });
      }

      const issued = await issueLeaf(
        authority,
        { commonName: name, hosts: [], server: false, client: true },
        issuedAtMs,
      );
      // Append the CA's certificate, which the user needs to verify the readers of sealed values.
      const credentials = { ...issued, certificate: `${issued.certificate}${authority.certificate}` };
      const puppetCa = join(directory, 'ca', 'puppet.pem');
      const readersCa = existsSync(puppetCa) ? authority.certificate + readTextFile(puppetCa) : undefined;
      await writeProfile(file, site, name, credentials, readersCa);
    });
  }
  if (options.json === true) {
    const hiera = site.kind === 'puppet' ? hieraKeyOf(role) : null;
    return writeJson(environment, { name, role, profile: file, hiera });
  }
  environment.stdout.write(addedUserText(site, name, role, file));
};

export const removeUser = async (
  environment: CommandEnvironment,
  name: string,
  options: UserOptions,
): Promise<void> => {
  const timeoutMs = await timeoutOf(options);
  const site = findSiteForUser(environment, name, options);
  if (site.kind === 'puppet')
    throw new UsageError(
      "Puppet manages this cluster's users: " +
        `remove ${name} from ${hieraKeyOf('admin')} or ${hieraKeyOf('viewer')} in Hiera, ` +
        `and run puppetserver ca clean --certname ${name}. To revoke access immediately, ` +
        `run futurestore acl revoke puppet:${name}`,
    );
  await withClient(environment, { ...options, profile: site.profile }, async (client) => {
    let revision = 0;
    const user = await changeRole(environment, {
      client,
      directory: site.directory,
      name,
      role: undefined,
      timeoutMs,
      // Without a revocation, the certificate would keep the permissions that are bound to the whole realm. It comes first, because the
      // servers may refuse it for a name that no binding has.
      beforeChange: async (principal) => {
        ({ revision } = await client.revoke({ kind: 'principal', ...principal }, { timeoutMs }));
      },
    });
    if (options.json === true) await writeJson(environment, { name, revision });
    else
      environment.stdout.write(`removed ${name} and revoked ${user.realm}:${name} (revision ${revision})\n`);
  });
};
