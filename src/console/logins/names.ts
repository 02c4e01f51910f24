/**
 * Ties each account to the name of its first login. At some identity providers people choose their own names, so somebody could take
 * a colleague's name, or change their own to approve their own request.
 *
 * The store maps both ways: `names/NAME` has the account's id, and `subjects/ID` has its name. The id is a hash of the subject, the
 * provider's permanent identifier of the account.
 */
import { textOf } from '../../client/index.ts';
import { hasErrorCode } from '../../protocol/index.ts';
import { accountName, consolePrefix, isSegment, lowerCaseName } from '../../protocol/scopes/index.ts';
import type { Person } from '../people/person.ts';
import { LoginError } from './failures.ts';
import { hashedId } from './secrets.ts';
import { storeTimeoutMs as timeoutMs, storeUnavailable, type Account } from './sessions.ts';

const nameKey = (name: string): string => `${consolePrefix}/names/${name}`;
const subjectKey = (id: string): string => `${consolePrefix}/subjects/${id}`;

export const ldapSubject = (name: string): string => `ldap ${lowerCaseName(name)}`;

interface NameRules {
  /** The names of the console and of CI jobs. */
  readonly reserved: readonly string[];
  /** The setting `same_people`: names come from the LDAP directory, and a person's OIDC and LDAP accounts share one name. */
  readonly samePeople: boolean;
  /** Runs before the name is registered and may throw, so that people without a role register none. */
  readonly check: (name: string) => void;
}

type Client = Person['client'];
type NamedAccount = Pick<Account, 'subject' | 'name'>;

const readEntry = async (
  client: Client,
  key: string,
): Promise<{ text: string; revision: number } | undefined> => {
  const future = await client.get(key, { timeoutMs }).catch((error: unknown) => {
    throw storeUnavailable(error);
  });
  return future?.state === 'resolved' ? { text: textOf(future), revision: future.revision } : undefined;
};

const ownsName = async (client: Client, id: string, name: string): Promise<boolean> =>
  (await readEntry(client, nameKey(name)))?.text === id;

/** The name from the account's first login. Undefined if there is none, or if an administrator has since deleted `names/NAME`. */
const registeredNameOf = async (client: Client, account: NamedAccount): Promise<string | undefined> => {
  const id = hashedId(account.subject);
  const name = (await readEntry(client, subjectKey(id)))?.text;
  return name !== undefined && (await ownsName(client, id, name)) ? name : undefined;
};

/**
 * Registers the name for the account, or throws if it belongs to another person.
 *
 * With `samePeople`, one LDAP account and one OIDC account may use a name, but the store has room for one owner. The LDAP account needs no
 * registration, since the name is its own. The OIDC account therefore replaces it as the owner, which keeps a second OIDC account out.
 */
const registerName = async (
  client: Client,
  account: NamedAccount,
  name: string,
  samePeople: boolean,
): Promise<void> => {
  const id = hashedId(account.subject);
  const ldapAccountId = hashedId(ldapSubject(account.name));
  const owner = samePeople ? await readEntry(client, nameKey(name)) : undefined;
  const replacesLdapAccount = owner !== undefined && owner.text === ldapAccountId;
  const condition = replacesLdapAccount
    ? { ifRevision: owner.revision, supersede: true }
    : { ifAbsent: true };
  try {
    await client.batch(
      (batch) =>
        batch.resolve(nameKey(name), id, condition).resolve(subjectKey(id), name, { supersede: true }),
      { timeoutMs },
    );
  } catch (error) {
    if (!hasErrorCode(error, 'PRECONDITION_FAILED')) throw storeUnavailable(error);
    // The name is taken, but its LDAP account may still use it.
    if (samePeople && id === ldapAccountId) return;
    // A concurrent login of this same account may have registered it.
    if (await ownsName(client, id, name)) return;
    throw new LoginError(
      'name',
      `the name ${name} belongs to another account. If that was yours, ask an administrator to run: futurestore delete ${nameKey(name)}`,
    );
  }
};

/** Returns the account's name, and registers it at the first login. */
export const nameFor = async (
  { client }: Person,
  account: NamedAccount,
  { reserved, samePeople, check }: NameRules,
): Promise<string> => {
  const nameAtProvider = accountName(account.name);
  const registeredName = await registeredNameOf(client, account);
  if (registeredName !== undefined && !reserved.includes(registeredName)) {
    // Refuse a second name for one person, who could otherwise request a run with one login, and approve it with the other.
    if (samePeople && registeredName !== nameAtProvider)
      throw new LoginError(
        'same people',
        `your account has the name ${registeredName}, but now matches ${nameAtProvider} in the directory. If you were renamed, ask an administrator to run: futurestore delete ${nameKey(registeredName)}`,
      );
    check(registeredName);
    return registeredName;
  }
  if (!isSegment(nameAtProvider) || reserved.includes(nameAtProvider))
    throw new LoginError(
      'name',
      `the name ${JSON.stringify(account.name)} is reserved or too long: ask an administrator`,
    );
  check(nameAtProvider);
  await registerName(client, account, nameAtProvider, samePeople);
  return nameAtProvider;
};
