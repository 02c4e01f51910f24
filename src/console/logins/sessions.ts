/**
 * The login sessions of the console's users. They are encrypted futures, so they survive a restart and all consoles share them.
 *
 * A session stores a `Login`: either an identity, or a reference to a parent session that has one. An identity from a provider (OIDC or
 * LDAP) is confirmed there at intervals, which is called a recheck. Only one console may do that at a time, because a refresh token can be
 * used only once. It claims the recheck by writing `claimedUntilMs`.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { hasErrorCode } from '../../protocol/index.ts';
import { consolePrefix } from '../../protocol/scopes/index.ts';
import { HttpError } from '../http/problems.ts';
import type { Logger } from '../part.ts';
import type { ConsoleKey } from '../people/console-key.ts';
import type { Person } from '../people/person.ts';
import { rolesOf, type Identity } from '../people/policies.ts';
import type { ConsoleSettings } from '../settings.ts';
import { isRefusal, logFieldsOf } from './failures.ts';
import { hashedId, newSecret } from './secrets.ts';

export const sessionKey = (id: string): string => `${consolePrefix}/sessions/${id}`;

export const storeTimeoutMs = 10_000;
/** How long one console may take for a recheck, before another takes over. */
const claimMs = 45_000;
/** The delay after a failed recheck. */
const retryMs = 10_000;
/** How long a lookup waits for a recheck. */
const waitingMsMax = 15_000;
/** How often a waiting lookup reads the session again. */
const pollMs = 100;

/** What a provider needs to confirm a person again. */
export type Credentials = Readonly<Record<string, string>>;

/** A person, as an identity provider knows them. */
export interface Account {
  /** Unique among all providers, and never given to another person. */
  readonly subject: string;
  readonly name: string;
  readonly groups: readonly string[];
  readonly credentials: Credentials;
}

export interface IdentityProvider {
  /** The person's present groups. Rejects with a refusal if the person is no longer valid, and with another error if that is unknown. */
  recheck(
    credentials: Credentials,
    saveCredentials: (renewed: Credentials) => void,
  ): Promise<readonly string[]>;
}

export type ProviderKind = 'oidc' | 'ldap';

interface ProviderLogin extends Pick<Account, 'name' | 'groups' | 'credentials'> {
  readonly kind: ProviderKind;
  readonly checkedAtMs: number;
  /** No other check starts before this time. */
  readonly claimedUntilMs?: number;
  /**
   * Set only if this is the parent of 'shared' logins: a random value, of which each of them has a copy. A parent that was ended and
   * created again gets a new value, so that its old sessions stay invalid.
   */
  readonly epoch?: string;
}

export type Login =
  | ProviderLogin
  /** From a login link that an administrator has made. It has no provider, and so no recheck. */
  | ({ readonly kind: 'link' } & Identity)
  /** One of several browsers that use the account's newest login. */
  | { readonly kind: 'shared'; readonly parent: string; readonly epoch: string }
  /** Created by `futurestore login`. It lasts as long as the browser's session. */
  | { readonly kind: 'command'; readonly parent: string };

interface StoredSession<Kind extends Login = Login> {
  readonly login: Kind;
  readonly expiresAtMs: number;
  readonly revision: number;
}

export interface Session extends Identity {
  /** The session may be used until then without another lookup. */
  readonly validUntilMs: number;
}

export interface SessionsOptions {
  readonly settings: ConsoleSettings;
  readonly key: ConsoleKey;
  /** The console's own connection to the servers. */
  readonly own: Person;
  readonly providers: Partial<Record<ProviderKind, IdentityProvider | undefined>>;
  readonly logger: Logger;
  readonly now: () => number;
}

const sessionIfAnyRole = (
  name: string,
  roles: Identity['roles'],
  validUntilMs: number,
): Session | undefined => (roles.length === 0 ? undefined : { name, roles, validUntilMs });

export class Sessions {
  readonly #options: SessionsOptions;

  constructor(options: SessionsOptions) {
    this.#options = options;
  }

  /** Stores a new session. Returns false if the id is in use. */
  async add(id: string, login: Login): Promise<boolean> {
    const { settings, now } = this.#options;
    const revision = await this.#write(id, login, now() + settings.session.lifetime, { ifAbsent: true });
    return revision !== undefined;
  }

  /**
   * Some providers keep only one refresh token per account, so all browsers of the account must share its newest login. This stores `login`
   * as their parent session, and returns a 'shared' login that refers to it.
   */
  async share(subject: string, login: ProviderLogin): Promise<Login> {
    const { settings, now } = this.#options;
    // A browser's session id is the hash of its secret, and has no dot. So no browser can use this parent directly.
    const parent = `account.${hashedId(`${login.name} ${subject}`)}`;
    const earlier = (await this.#read(parent))?.login;
    // Keep an existing epoch, so that the account's other browsers stay logged in.
    const earlierEpoch = earlier?.kind === 'oidc' ? earlier.epoch : undefined;
    const epoch = earlierEpoch ?? newSecret();
    await this.#write(parent, { ...login, epoch }, now() + settings.session.lifetime, {});
    return { kind: 'shared', parent, epoch };
  }

  async end(id: string, condition: { readonly ifRevision?: number } = {}): Promise<void> {
    await this.#options.own.client
      .delete(sessionKey(id), { ...condition, timeoutMs: storeTimeoutMs })
      .catch((error: unknown) => {
        if (!hasErrorCode(error, 'NOT_FOUND') && !hasErrorCode(error, 'PRECONDITION_FAILED'))
          throw storeUnavailable(error);
      });
  }

  /**
   * Undefined if the session does not exist, has ended, or has no role. Rejects if that cannot be determined.
   *
   * @param isParent The session is looked up as the parent of another one.
   * @param epoch When looking up the parent of a 'shared' login: the epoch that the parent must have.
   */
  async find(id: string, isParent = false, epoch?: string): Promise<Session | undefined> {
    const { settings } = this.#options;
    const startMs = performance.now();
    // The loop repeats only if a recheck is needed, to read the session again afterwards.
    while (performance.now() - startMs < waitingMsMax) {
      const stored = await this.#read(id);
      if (stored === undefined) return undefined;
      const { login, expiresAtMs } = stored;
      if (login.kind === 'command') {
        // A command's session cannot be a parent, so that such sessions form no chains.
        if (isParent) return undefined;
        return this.find(login.parent, /* isParent */ true);
      }
      if (login.kind === 'shared') {
        const parent = await this.find(login.parent, /* isParent */ true, login.epoch);
        return parent && { ...parent, validUntilMs: Math.min(parent.validUntilMs, expiresAtMs) };
      }
      if (login.kind === 'link') {
        const existingRoles = login.roles.filter((role) => Object.hasOwn(settings.roles, role));
        return sessionIfAnyRole(login.name, existingRoles, expiresAtMs);
      }

      // The login is a provider's. If it is not shared, both epochs are undefined.
      if (login.epoch !== epoch) return undefined;
      const roles = rolesOf(settings, login.name, login.groups);
      const status = this.#confirmationStatus(login);
      if (status === 'valid')
        return sessionIfAnyRole(login.name, roles, Math.min(this.#graceEndMs(login), expiresAtMs));
      if (status === 'recheck claimed') await sleep(pollMs);
      else await this.#recheck(id, { ...stored, login });
    }
    throw unconfirmed();
  }

  /** A confirmation is valid for one recheck interval. While the recheck is claimed, a second interval is granted as a grace period. */
  #confirmationStatus(login: ProviderLogin): 'valid' | 'recheck due' | 'recheck claimed' {
    const { settings, now } = this.#options;
    const intervalMs = settings.session.recheck;
    const ageMs = now() - login.checkedAtMs;
    const isClaimed = now() < (login.claimedUntilMs ?? 0);
    if (isClaimed) return ageMs < 2 * intervalMs ? 'valid' : 'recheck claimed';
    return ageMs < intervalMs ? 'valid' : 'recheck due';
  }

  #graceEndMs(login: ProviderLogin): number {
    return login.checkedAtMs + 2 * this.#options.settings.session.recheck;
  }

  /** Claims the recheck, asks the provider, and then updates or ends the session. */
  async #recheck(id: string, { login, expiresAtMs, revision }: StoredSession<ProviderLogin>): Promise<void> {
    const { providers, logger, now } = this.#options;
    const { kind, name } = login;
    const startMs = now();
    const claim = { ...login, claimedUntilMs: startMs + claimMs };
    const claimRevision = await this.#write(id, claim, expiresAtMs, { ifRevision: revision });
    // The session has changed, usually because another console has claimed the recheck.
    if (claimRevision === undefined) return;
    const ifUnchanged = { ifRevision: claimRevision };

    let { credentials } = login;
    let groups: readonly string[];
    try {
      const provider = providers[kind];
      // The provider is no longer configured.
      if (provider === undefined) return await this.end(id);
      groups = await provider.recheck(credentials, (renewed) => {
        credentials = renewed;
      });
    } catch (error) {
      if (isRefusal(error)) {
        logger.info(
          { name, ...logFieldsOf(error) },
          'ended a session that the identity provider no longer confirms',
        );
        // A newer login may have replaced a shared parent meanwhile, and must not be ended.
        const isSharedParent = login.epoch !== undefined;
        return this.end(id, isSharedParent ? ifUnchanged : {});
      }
      logger.warn({ name, ...logFieldsOf(error) }, 'cannot confirm a session with the identity provider');
      // Keep the claim until the retry is due, and save the credentials, which may have been renewed before the failure.
      const graceEndMs = this.#graceEndMs(login);
      const claimedUntilMs = Math.min(now() + retryMs, graceEndMs);
      await this.#write(id, { ...login, credentials, claimedUntilMs }, expiresAtMs, ifUnchanged);
      if (now() >= graceEndMs) throw unconfirmed();
      return;
    }
    const confirmed = { ...login, groups, credentials, checkedAtMs: startMs, claimedUntilMs: 0 };
    const isSaved = (await this.#write(id, confirmed, expiresAtMs, ifUnchanged)) !== undefined;
    if (isSaved) this.#logLostRoles(login, groups);
  }

  /** The cause can also be a provider that omits the groups from refreshed tokens. */
  #logLostRoles({ kind, name, groups: groupsBefore }: ProviderLogin, groups: readonly string[]): void {
    const { settings, logger } = this.#options;
    const roles = rolesOf(settings, name, groups);
    const lost = rolesOf(settings, name, groupsBefore).filter((role) => !roles.includes(role));
    if (lost.length === 0) return;
    const lostGroups = groupsBefore.filter((group) => !groups.includes(group));
    logger.warn(
      { name, with: kind, lost, roles, lostGroups },
      'a session lost roles, because the identity provider no longer reports their groups',
    );
  }

  async #read(id: string): Promise<StoredSession | undefined> {
    const { own, key, now } = this.#options;
    const future = await own.client
      .get(sessionKey(id), { timeoutMs: storeTimeoutMs })
      .catch((error: unknown) => {
        throw storeUnavailable(error);
      });
    if (future?.value === undefined) return undefined;
    const opened = key.open(future.key, future.value) as Omit<StoredSession, 'revision'> | undefined;
    return opened === undefined || opened.expiresAtMs <= now()
      ? undefined
      : { ...opened, revision: future.revision };
  }

  /** Encrypts and writes a session. Returns its new revision, or undefined if the condition does not hold. */
  async #write(
    id: string,
    login: Login,
    expiresAtMs: number,
    condition: { readonly ifAbsent?: true; readonly ifRevision?: number },
  ): Promise<number | undefined> {
    const { own, key, now } = this.#options;
    const sealed = key.seal(sessionKey(id), { login, expiresAtMs });
    const ttlMs = Math.max(1000, Math.ceil(expiresAtMs - now()));
    const options = { ...condition, supersede: true, sensitive: true, ttlMs, timeoutMs: storeTimeoutMs };
    try {
      return (await own.client.resolve(sessionKey(id), sealed, options)).revision;
    } catch (error) {
      if (hasErrorCode(error, 'PRECONDITION_FAILED') || hasErrorCode(error, 'NOT_FOUND')) return undefined;
      throw storeUnavailable(error);
    }
  }
}

/** The error for a failed store request. It omits the details, because the caller may be unauthenticated. */
export const storeUnavailable = (cause: unknown): HttpError =>
  new HttpError(503, 'the servers do not answer the console, or refuse it (its log has the details)', {
    cause,
  });

const unconfirmed = (): HttpError =>
  new HttpError(503, 'the identity provider cannot confirm your session now: try again later');
