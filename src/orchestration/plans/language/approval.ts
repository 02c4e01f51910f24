/**
 * Reads the keyword `approve`: a question, or a map that adds a rule to it.
 *
 *     approve: Deploy?
 *     approve: { question: Deploy?, users: [agents:alice, agents:bob], count: 2 }
 *
 * `reportProblem` records an error at the value's line in the plan file, and returns undefined.
 */
import { canonicalPrincipal, isSegment, parsePrincipal } from '../../../protocol/scopes/index.ts';
import { forMessage, type Step } from '../model/index.ts';
import { isMap, type YamlPart } from './parts.ts';

/** The items of `users` or `roles`. An empty list or an unset parameter is an error, because it could open the approval to everyone. */
const namesOf = (approve: YamlPart, keyword: string): readonly YamlPart[] => {
  const items = approve.field(keyword)?.items() ?? [];
  // `field` returns undefined for a null value too, so look for the keyword itself.
  const hasKeyword = isMap(approve.value) && Object.hasOwn(approve.value, keyword);
  if (hasKeyword && items.length === 0)
    approve.reportProblem(`${keyword} is empty: list at least one, or omit it`);
  return items;
};

/** Whether this is REALM:NAME, with a name that can be a segment of a key. */
const fitsInKey = (principal: string): boolean => isSegment(parsePrincipal(principal)?.name ?? '');

const userOf = (item: YamlPart): string | undefined => {
  const text = item.text();
  if (text === undefined) return undefined;
  // `canonicalPrincipal` encodes the characters that a key cannot contain.
  const encodedText = canonicalPrincipal(text);
  const user = fitsInKey(text) ? text : encodedText;
  // Once encoded, a wildcard or a list would pass as a valid name that nobody has.
  const isWildcardOrList = /[*,]/.test(text);
  if (fitsInKey(user) && !isWildcardOrList) return user;
  return item.reportProblem(`${forMessage(text)} is not a user: write REALM:NAME, such as agents:alice`);
};

export const approvalWork = (approve: YamlPart): Step['work'] | undefined => {
  if (!isMap(approve.value)) {
    const text = approve.text();
    return text === undefined ? undefined : { kind: 'approve', text };
  }
  approve.reportUnknownKeys(['question', 'users', 'roles', 'count', 'requester'], (name) =>
    name === 'groups' ? 'bind a policy to the group, and list that policy under roles' : undefined,
  );
  const users = [...new Set(namesOf(approve, 'users').flatMap((item) => userOf(item) ?? []))];
  const roles = [...new Set(namesOf(approve, 'roles').flatMap((item) => item.text() ?? []))];
  const count = approve.field('count')?.integerAtLeast(1) ?? 1;
  const requesterMayAnswer = approve.field('requester')?.flag() ?? false;
  if (roles.length === 0 && users.length > 0 && count > users.length)
    approve
      .field('count')
      ?.reportProblem(`is ${count}, but only ${users.length} may answer: lower it, or add users`);
  const question = approve.field('question');
  if (question === undefined)
    return approve.reportProblem('has no question: add one, such as question: Deploy?');
  const text = question.text();
  return text === undefined
    ? undefined
    : { kind: 'approve', text, rule: { users, roles, count, requesterMayAnswer } };
};
