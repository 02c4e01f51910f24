/** The sections of console.yaml that say who may log in, and with which roles. */
import * as v from 'valibot';
import { isLoopback, reservedRoleNames } from '../../../console/index.ts';
import { canonicalName, consoleName, isPublishableName, isSegment } from '../../../protocol/scopes/index.ts';
import { choice, duration, integer, stringMatching, yesOrNo } from '../scalars.ts';
import type { SettingFiles } from './files.ts';

export const section = <const Entries extends v.ObjectEntries>(entries: Entries) =>
  v.object(entries, 'must be a group of settings');

export const listOf = <Item extends v.GenericSchema>(item: Item) =>
  v.optional(v.array(item, 'must be a list, such as [one, two]'), []);

const nonEmptyText = (expected: string) => stringMatching(expected, (text) => text !== '');

const urlThat = (expected: string, test: (url: URL) => boolean) =>
  stringMatching(expected, (text) => URL.canParse(text) && test(new URL(text)));

export const isHttpsOrLoopback = ({ protocol, hostname }: URL): boolean =>
  protocol === 'https:' || (protocol === 'http:' && isLoopback(hostname));

const issuer = () =>
  urlThat(
    "the issuer's https:// URL, without /.well-known",
    (url) => isHttpsOrLoopback(url) && !url.pathname.includes('/.well-known') && url.search === '',
  );

export const oidcSection = (files: SettingFiles) =>
  section({
    issuer: issuer(),
    use_proxy: v.exactOptional(yesOrNo()),
    client_id: nonEmptyText('the client ID, in quotes'),
    client_secret: v.exactOptional(files.secret()),
    ca: v.exactOptional(files.pem('certificate')),
    scopes: v.optional(v.array(nonEmptyText('a scope'), 'must be a list'), ['openid', 'profile', 'email']),
    name_claim: v.optional(nonEmptyText('the name of a claim'), 'preferred_username'),
    groups_claim: v.optional(nonEmptyText('the name of a claim'), 'groups'),
    require_verified_email: v.optional(yesOrNo(), true),
    max_age: v.exactOptional(duration('1s', '30d')),
    share_refresh_token: v.optional(yesOrNo(), false),
  });

const distinguishedName = () =>
  stringMatching('a distinguished name, such as ou=people,dc=example,dc=com', (text) => text.includes('='));

const isBalanced = (filter: string): boolean => filter.split('(').length === filter.split(')').length;

const ldapFilter = (expected: string, placeholder: RegExp) =>
  stringMatching(expected, (text) => /^\(.*\)$/.test(text) && isBalanced(text) && placeholder.test(text));

const isLdapUrlWithoutPath = ({ protocol, hostname, pathname }: URL): boolean =>
  /^ldaps?:$/.test(protocol) && hostname !== '' && pathname.length <= '/'.length;

export const ldapSection = (files: SettingFiles) =>
  section({
    url: urlThat('ldaps://host, or ldap://host for StartTLS', isLdapUrlWithoutPath),
    ca: v.exactOptional(files.pem('certificate')),
    bind_dn: v.exactOptional(nonEmptyText("the name of the console's account")),
    bind_password: v.exactOptional(files.secret()),
    user_base: distinguishedName(),
    user_filter: v.optional(
      ldapFilter('a filter with {name}, such as (uid={name})', /\{name\}/),
      '(uid={name})',
    ),
    name_attribute: v.optional(nonEmptyText('the name of an attribute'), 'uid'),
    group_base: distinguishedName(),
    group_filter: v.optional(
      ldapFilter('a filter with {dn} or {name}, such as (member={dn})', /\{(dn|name)\}/),
      '(|(member={dn})(uniqueMember={dn})(memberUid={name}))',
    ),
    nested_groups: v.optional(yesOrNo(), false),
  });

const actorsExpected = "must be same_names, or a map from CI accounts to people's names";

/** Maps the CI account that triggered a job to a person, who then counts as the run's requester in approvals. */
const actors = v.lazy((input) =>
  // `v.record` would accept an array, so arrays go to the literal, which rejects them.
  typeof input === 'string' || Array.isArray(input)
    ? v.literal('same_names', actorsExpected)
    : v.record(
        nonEmptyText('an account'),
        stringMatching(
          "a person's name without a realm, such as alice",
          (name) => isSegment(canonicalName(name)) && !name.startsWith('console:'),
        ),
        actorsExpected,
      ),
);

/** Gives roles to the CI jobs whose tokens match the repository, the ref and the other conditions. */
export const ciRule = (files: SettingFiles) =>
  section({
    name: stringMatching(
      `a name in lower case such as shop-ci, other than ${consoleName}`,
      (name) => isSegment(name) && name === name.toLowerCase() && name !== consoleName,
    ),
    provider: choice(['github', 'gitlab']),
    issuer: v.exactOptional(issuer()),
    use_proxy: v.exactOptional(yesOrNo()),
    ca: v.exactOptional(files.pem('certificate')),
    repository: stringMatching('a path such as acme/shop', (path) => /^[\w.-]+(\/[\w.-]+)+$/.test(path)),
    repository_id: v.exactOptional(integer(1, Number.MAX_SAFE_INTEGER)),
    ref: stringMatching('a full ref such as refs/heads/main or refs/tags/v*', (ref) =>
      /^refs\/[^*\s]*\*?$/.test(ref),
    ),
    environment: v.exactOptional(nonEmptyText('the name of an environment')),
    events: v.exactOptional(
      v.pipe(
        v.array(nonEmptyText('an event'), 'must be a list, such as [push]'),
        v.minLength(1, 'must list at least one event'),
      ),
    ),
    workflow: v.exactOptional(
      stringMatching('a path in the repository, such as .github/workflows/deploy.yml', (path) =>
        /^[^/@*][^@*]*\.ya?ml$/.test(path),
      ),
    ),
    actors: v.exactOptional(actors),
    roles: v.pipe(
      v.array(nonEmptyText('a role'), 'must be a list of roles'),
      v.minLength(1, 'must list at least one role'),
    ),
  });

const plans = () => listOf(stringMatching("a published plan's name, without wildcards", isPublishableName));

/**
 * Who has a role, and what it allows: viewing, annotating incidents, pausing schedules or reruns, releasing turns, and starting or approving plans.
 */
export const role = section({
  groups: listOf(nonEmptyText("a group's name, in quotes")),
  users: listOf(nonEmptyText("a person's name, in quotes")),
  view: v.optional(yesOrNo(), false),
  notes: v.optional(yesOrNo(), false),
  schedules: v.optional(yesOrNo(), false),
  turns: v.optional(yesOrNo(), false),
  reruns: v.optional(yesOrNo(), false),
  start: plans(),
  approve: plans(),
});

export const roleName = stringMatching(
  `a name such as release-managers. ${reservedRoleNames.join(', ')} are built-in policies`,
  (name) => /^[A-Za-z][\w.-]{0,63}$/.test(name) && !reservedRoleNames.includes(name),
);
