/**
 * The actor of a CI job: the account that triggered it. The console states it in the job's token, and the servers copy it into the job's
 * runs, so that this person cannot approve them.
 *
 * It is stored in `PlanRun.requesters`, the principals that approval rules treat as having requested the run.
 */
import { consoleRealm, type Author } from '../../../../protocol/scopes/index.ts';
import type { PlanRun } from '../plan.ts';

export interface CiActor {
  /** Such as 'github:octocat'. */
  readonly account: string;
  /** The name in the console's realm to which the site maps the account. */
  readonly person?: string;
}

/** Marks the entry of `requesters` that only records the account. It bars nobody from approving, as no principal's name has a slash. */
const accountPrefix = 'ci:actor/';

export const ciActorClaims = ({ account, person }: CiActor): Readonly<Record<string, string>> => ({
  ci_actor: account,
  ...(person !== undefined && { ci_person: person }),
});

/** Reads the actor from the token claims of a write's author. Only tokens that the console has issued are trusted. */
export const ciActorOf = ({ realm, attributes }: Author): CiActor | undefined => {
  const { ci_actor: account, ci_person: person } = attributes?.claims ?? {};
  if (realm !== consoleRealm || account === undefined) return undefined;
  return { account, ...(person !== undefined && { person }) };
};

/** Adds the actor to `requesters`, with the account last. In a resumed run, earlier people stay, and the earlier account is removed. */
export const withCiActor = ({ requesters: earlier = [], ...run }: PlanRun, actor?: CiActor): PlanRun => {
  const requesters = new Set(earlier.filter((entry) => !entry.startsWith(accountPrefix)));
  if (actor?.person !== undefined) requesters.add(`${consoleRealm}:${actor.person}`);
  if (actor !== undefined) requesters.add(accountPrefix + actor.account);
  return requesters.size === 0 ? run : { ...run, requesters: [...requesters] };
};

/** Has `triggeredBy`, such as 'github:octocat', if a CI job requested the run. */
export const triggerOf = ({ requesters }: PlanRun): { readonly triggeredBy?: string } => {
  const last = requesters?.at(-1);
  return last?.startsWith(accountPrefix) === true ? { triggeredBy: last.slice(accountPrefix.length) } : {};
};
