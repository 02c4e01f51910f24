/** Finds a person's entry and groups in an LDAP directory. */
import type { Client, Entry } from 'ldapts';
import type { LdapSettings } from '../settings.ts';
import { LoginError, providerFailure, type LoginStep } from './failures.ts';

export interface User {
  readonly dn: string;
  /** All values of `name_attribute`, sorted. The first is the person's name. */
  readonly names: readonly [string, ...string[]];
  /** The SID of the primary group in Active Directory, which does not list the person as a member. */
  readonly primaryGroup: string | undefined;
}

/** Every refusal has the same message, so that visitors cannot probe for accounts. */
export const ldapRefusal = (step: LoginStep, problem: string): LoginError =>
  new LoginError(step, 'The name or the password is wrong, or the account is disabled.', { problem });

/** Escapes a value for a search filter (RFC 4515): `a*` becomes `a\2a`. */
const escaped = (text: string): string =>
  text.replaceAll(/[\\*()\p{Cc}]/gu, (character) =>
    Buffer.from(character).toString('hex').replaceAll(/../g, '\\$&'),
  );

const fillFilter = (filter: string, values: Readonly<Record<string, string>>): string =>
  filter.replaceAll(/\{(name|dn)\}/g, (_, name: string) => escaped(values[name] ?? ''));

const valuesOf = (entry: Entry, attribute: string): string[] =>
  Object.entries(entry)
    .filter(([name]) => name.toLowerCase() === attribute.toLowerCase())
    .flatMap(([, values]) => [values].flat().map(String));

/** Compares an LDAP time in UTC by its first 14 digits, YYYYMMDDhhmmss. */
const hasPassed = (time: string, nowMs: number): boolean =>
  time.slice(0, 14) <= new Date(nowMs).toISOString().replaceAll(/\D/g, '').slice(0, 14);

/** Active Directory's ACCOUNTDISABLE bit. */
const accountDisabledFlag = 2;
/** The lock time by which OpenLDAP marks a permanent lock. */
const lockedPermanently = '000001010000Z';

/** How Active Directory, FreeIPA, 389 Directory Server and OpenLDAP mark a disabled or expired account. */
const disabledChecks: Readonly<Record<string, (value: string, nowMs: number) => boolean>> = {
  userAccountControl: (flags) => (Number(flags) & accountDisabledFlag) !== 0,
  // In units of 100 ns since 1601. Zero means never.
  accountExpires: (time, nowMs) => Number(time) > 0 && Date.UTC(1601, 0) + Number(time) / 10_000 <= nowMs,
  nsAccountLock: (value) => value.toLowerCase() === 'true',
  krbPrincipalExpiration: hasPassed,
  pwdAccountLockedTime: (time) => time === lockedPermanently,
  pwdEndTime: hasPassed,
};

/** The group's SID is the person's, with `primaryGroupID` as its last number: S-1-5-21-7-8-9-1104 and 513 give S-1-5-21-7-8-9-513. */
const primaryGroupOf = (entry: Entry): string | undefined => {
  const [id] = valuesOf(entry, 'primaryGroupID');
  const sid = entry['objectSid'];
  if (id === undefined || !Buffer.isBuffer(sid)) return undefined;
  // A binary SID has a revision byte, a count, a 6-byte authority, and then that count of 32-bit numbers.
  const count = sid.readUInt8(1);
  const allButLastNumber = Array.from({ length: count - 1 }, (_, index) => sid.readUInt32LE(8 + 4 * index));
  const revision = sid.readUInt8(0);
  const authority = sid.readUIntBE(2, 6);
  return ['S', revision, authority, ...allButLastNumber, Number(id)].join('-');
};

/** Refuses unless exactly one active account matches. No error repeats `enteredName`, which may be a password in the wrong field. */
export const findUser = async (
  client: Client,
  { user_base: base, user_filter: filter, name_attribute: attribute }: LdapSettings,
  enteredName: string,
  nowMs: number,
): Promise<User> => {
  const { searchEntries } = await client.search(base, {
    filter: fillFilter(filter, { name: enteredName }),
    attributes: [attribute, 'objectSid', 'primaryGroupID', ...Object.keys(disabledChecks)],
    explicitBufferAttributes: ['objectSid'],
    sizeLimit: 2,
  });
  const [entry, another] = searchEntries;
  if (entry === undefined) throw ldapRefusal('LDAP user', 'no entry matches the name');
  if (another !== undefined)
    throw ldapRefusal('LDAP user', `both ${entry.dn} and ${another.dn} match the name`);
  for (const [statusAttribute, isDisabled] of Object.entries(disabledChecks))
    if (valuesOf(entry, statusAttribute).some((value) => isDisabled(value, nowMs)))
      throw ldapRefusal(
        'LDAP account',
        `${entry.dn} is disabled or has expired, according to ${statusAttribute}`,
      );
  const [name, ...others] = valuesOf(entry, attribute).toSorted();
  if (name === undefined) throw providerFailure('LDAP name', `${entry.dn} has no ${attribute}`);
  return { dn: entry.dn, names: [name, ...others], primaryGroup: primaryGroupOf(entry) };
};

/** The domain at the end of a DN: `CN=Ann,OU=Staff,DC=example,DC=com` gives `DC=example,DC=com`. */
const domainOf = (dn: string): string | undefined => /,(DC=[^,]+(?:,DC=[^,]+)*)$/i.exec(dn)?.[1];

/** A filter for the groups that contain any of these members. `template` refers to a member by `{dn}`, or to the person by `{name}`. */
const membershipFilter = (
  template: string,
  memberDns: readonly string[],
  names: readonly string[],
): string => {
  const filters = new Set<string>();
  for (const dn of memberDns) {
    for (const name of names) filters.add(fillFilter(template, { dn, name }));
  }
  const alternatives = [...filters].join('');
  return filters.size === 1 ? alternatives : `(|${alternatives})`;
};

/** The names of the person's groups. With `nested_groups`, each round searches for the groups that contain those just found. */
export const findGroups = async (
  client: Client,
  { group_base: base, group_filter: template, nested_groups: isNested }: LdapSettings,
  { dn: userDn, names, primaryGroup }: User,
): Promise<readonly string[]> => {
  const search = async (below: string, filter: string): Promise<Entry[]> =>
    (await client.search(below, { filter, attributes: ['cn'], paged: true })).searchEntries;
  const groupsByDn = new Map<string, Entry>();
  // The entries whose groups the next round searches for.
  let memberDns = [userDn];
  if (primaryGroup !== undefined) {
    const sidFilter = `(objectSid=${primaryGroup})`;
    const matchesInBase = await search(base, sidFilter);
    for (const group of matchesInBase) {
      groupsByDn.set(group.dn, group);
      memberDns.push(group.dn);
    }
    if (matchesInBase.length === 0) {
      // A primary group outside `group_base` is not returned itself, but it can be a member of groups inside `group_base`.
      const matchesInDomain = await search(domainOf(userDn) ?? base, sidFilter);
      for (const group of matchesInDomain) memberDns.push(group.dn);
    }
  }
  while (memberDns.length > 0) {
    const groups = await search(base, membershipFilter(template, memberDns, names));
    const newGroupDns = groups.map(({ dn }) => dn).filter((dn) => !groupsByDn.has(dn));
    for (const group of groups) groupsByDn.set(group.dn, group);
    if (!isNested) break;
    memberDns = newGroupDns;
  }
  return [...groupsByDn.values()].flatMap((group) => valuesOf(group, 'cn'));
};
