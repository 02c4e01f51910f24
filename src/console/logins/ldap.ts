/**
 * Logins with an LDAP directory, always over TLS. The password is checked by a bind, and is not kept.
 *
 * `typed` is the user name as it was entered. A session stores it, so that `recheck` can find the same account again.
 */
import { isIP } from 'node:net';
import type { ConnectionOptions } from 'node:tls';
import { Client, InvalidCredentialsError, ResultCodeError, UnwillingToPerformError } from 'ldapts';
import { trusting } from '../../lib/certificates/index.ts';
import { lowerCaseName } from '../../protocol/scopes/index.ts';
import { bareHost, messageWithCauses } from '../http/outgoing.ts';
import type { LdapSettings } from '../settings.ts';
import { isRefusal, LoginError, providerFailure, type LoginStep } from './failures.ts';
import { findGroups, findUser, ldapRefusal, type User } from './ldap-searches.ts';
import { ldapSubject } from './names.ts';
import type { Account, Credentials, IdentityProvider } from './sessions.ts';

const timeoutMs = 5000;
const nameLengthMax = 256;

/**
 * Returns a handler that rethrows an error as a failure of `step`. An error without an LDAP result code is blamed on the connection
 * instead, since the client connects only at its first request.
 */
const rethrowAs =
  (step: LoginStep) =>
  (error: unknown): never => {
    if (error instanceof LoginError) throw error;
    throw error instanceof ResultCodeError
      ? providerFailure(step, `${error.name}: ${error.message.trim()}`)
      : providerFailure('LDAP connection', messageWithCauses(error));
  };

/** The library's timeouts do not cover the handshake. */
const startTls = async (client: Client, tlsOptions: ConnectionOptions): Promise<void> => {
  const stalled = new AbortController();
  const timer = setTimeout(
    () => stalled.abort(new Error(`StartTLS took more than ${timeoutMs / 1000} s`)),
    timeoutMs,
  );
  const options = { ...tlsOptions, signal: stalled.signal };
  await client.startTLS(options).finally(() => clearTimeout(timer));
};

const accountOf = ({ dn, names: [canonicalName] }: User, typed: string): Omit<Account, 'groups'> => ({
  subject: ldapSubject(canonicalName),
  name: lowerCaseName(canonicalName),
  credentials: { typed, dn, name: lowerCaseName(canonicalName) },
});

export class Ldap implements IdentityProvider {
  readonly #settings: LdapSettings;
  readonly #now: () => number;

  constructor(settings: LdapSettings, now: () => number) {
    this.#settings = settings;
    this.#now = now;
  }

  /** For rate limiting, `countAttempt` is called with the canonical user name before the password is tried, and may throw. */
  async login(typed: string, password: string, countAttempt: (name: string) => void): Promise<Account> {
    if (typed === '' || typed.length > nameLengthMax)
      throw ldapRefusal('LDAP account', 'the name is empty or too long');
    return this.#withConnection(async (client) => {
      const user = await this.#findUser(client, typed).catch((error: unknown) => {
        // An attempt with an unknown or inactive account counts too, under the name as typed.
        if (isRefusal(error)) countAttempt(typed.toLowerCase());
        throw error;
      });
      countAttempt(user.names[0]);
      // An empty password must be refused here, because LDAP would accept it as an anonymous bind.
      if (password === '') throw ldapRefusal('LDAP account', 'the password is empty');
      // Read the groups first, because the bind below switches the connection to the user's identity.
      const groups = await this.#groups(client, user);
      await client.bind(user.dn, password).catch((error: unknown) => {
        if (error instanceof InvalidCredentialsError || error instanceof UnwillingToPerformError)
          throw ldapRefusal(
            'LDAP account',
            `the password of ${user.dn} was refused: ${error.message.trim()}`,
          );
        rethrowAs('LDAP account')(error);
      });
      return { ...accountOf(user, typed), groups };
    });
  }

  /** The active account of a person whom the OIDC provider has authenticated. */
  find(name: string): Promise<Omit<Account, 'groups'>> {
    return this.#withConnection(async (client) => accountOf(await this.#findUser(client, name), name));
  }

  /** Checks that a session's account is still active and the same, and returns its current groups. */
  async recheck({ typed, dn, name }: Credentials): Promise<readonly string[]> {
    // The setting `same_people` links OIDC logins to LDAP accounts. An OIDC session from before it was set has no LDAP name.
    if (typed === undefined)
      throw ldapRefusal('same people', 'the session started before same_people was set');
    return this.#withConnection(async (client) => {
      const user = await this.#findUser(client, typed);
      const isSameAccount = user.dn === dn && (name === undefined || name === accountOf(user, typed).name);
      if (!isSameAccount)
        throw ldapRefusal('LDAP account', `the account has been renamed or replaced, and is now ${user.dn}`);
      return this.#groups(client, user);
    });
  }

  #findUser(client: Client, typed: string): Promise<User> {
    return findUser(client, this.#settings, typed, this.#now()).catch(rethrowAs('LDAP user'));
  }

  #groups(client: Client, user: User): Promise<readonly string[]> {
    return findGroups(client, this.#settings, user).catch(rethrowAs('LDAP groups'));
  }

  async #withConnection<Result>(use: (client: Client) => Promise<Result>): Promise<Result> {
    const { url, ca, bind_dn: dn, bind_password: password } = this.#settings;
    const host = bareHost(new URL(url).hostname);
    const tlsOptions = {
      host,
      ...(isIP(host) === 0 && { servername: host }),
      ...trusting(ca),
    };
    // An ldap: connection is upgraded with StartTLS. An ldaps: connection uses TLS from the start.
    const usesStartTls = url.startsWith('ldap:');
    const client = new Client({
      url,
      timeout: timeoutMs,
      connectTimeout: timeoutMs,
      ...(!usesStartTls && { tlsOptions }),
    });
    try {
      if (usesStartTls) await startTls(client, tlsOptions).catch(rethrowAs('LDAP connection'));
      if (dn !== undefined) await client.bind(dn, password).catch(rethrowAs('LDAP bind'));
      return await use(client);
    } finally {
      await client.unbind().catch(() => undefined);
    }
  }
}
