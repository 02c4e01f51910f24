/** Reads the published plans. */
import { escapeForTerminal } from '../../../lib/text/index.ts';
import type { Future } from '../../../protocol/index.ts';
import { planOfPublication, publicationKey } from '../../../protocol/keys/index.ts';
import { isPublishableName } from '../../../protocol/scopes/index.ts';
import type { PolicyDocument } from '../../../protocol/scopes/index.ts';
import { readPlanHeader, type DeclaredParameter } from '../../plans/language/index.ts';
import { readPublication } from '../../plans/records/index.ts';
import type { Parameters, PlanSignature, Publication } from '../../plans/model/index.ts';
import { principalDisplayName } from '../../waits/index.ts';
import { warn } from '../context.ts';
import type { OperationContext } from '../context.ts';
import { OrchestrationError } from '../errors.ts';
import { ifAllowed, listAll } from '../reads.ts';

export interface ShownSignature {
  /** The name of the publisher's key. */
  readonly key: string;
  readonly until: string;
}

export const shownSignature = ({ key, untilMs }: PlanSignature): ShownSignature => ({
  key,
  until: new Date(untilMs).toISOString(),
});

export interface PublishedPlan {
  readonly plan: string;
  readonly version: number;
  /** The publisher, whose rights the plan's runs have. */
  readonly by: string;
  readonly publishedAt: string;
  readonly commit?: string;
  readonly description?: string;
  /** The parameters that a request can set. */
  readonly parameters: readonly DeclaredParameter[];
  /** The parameter values that the publisher has set, and no request can change. */
  readonly fixed: Parameters;
  /** The selectors of the nodes that it may use. If absent, it may use the targets that the plan itself names. */
  readonly nodes?: readonly string[];
  /** Its runs do not queue. */
  readonly beside?: true;
  readonly signature?: ShownSignature;
}

export const checkPublishedName = (plan: string): void => {
  if (!isPublishableName(plan))
    throw new OrchestrationError(
      'invalid_request',
      `${escapeForTerminal(plan)} is not a valid name for a published plan: use at most 64 letters, digits, dots, dashes and underscores`,
    );
};

export const notPublished = (plan: string): Error =>
  new OrchestrationError('not_found', `no plan ${plan} is published: see futurestore plan published`);

export const besideIsPublishers = (plan: string): Error =>
  new OrchestrationError(
    'invalid_request',
    `only the publisher of ${escapeForTerminal(plan)} can let its runs skip the queue, with plan publish --beside: omit --beside here`,
  );

/** Undefined if the future has no value, or one that this version of futurestore cannot read. */
export const publicationIn = (future: Future | undefined): Publication | undefined => {
  const read = future?.value && readPublication(future.value);
  return read?.ok === true ? read.value : undefined;
};

const publishedPlan = (
  { generation, producer }: Pick<Future, 'generation' | 'producer'>,
  { plan, files, fixed, nodes, beside, commit, publishedAtMs, signature }: Publication,
): PublishedPlan => {
  const { file = plan, text = '' } = files[plan] ?? {};
  const { description, parameters } = readPlanHeader({ file, content: new TextEncoder().encode(text) });
  return {
    plan,
    version: generation,
    by: principalDisplayName(producer),
    publishedAt: new Date(publishedAtMs).toISOString(),
    ...(commit !== undefined && { commit }),
    ...(description !== undefined && { description }),
    parameters: parameters.filter(({ name }) => !Object.hasOwn(fixed, name)),
    fixed,
    ...(nodes !== undefined && { nodes }),
    ...(beside && { beside }),
    ...(signature !== undefined && { signature: shownSignature(signature) }),
  };
};

export const findPublication = async (
  { client, timeoutMs }: OperationContext,
  plan: string,
): Promise<{ readonly future: Future; readonly publication: Publication }> => {
  checkPublishedName(plan);
  const future = await client.get(publicationKey(plan), { timeoutMs });
  if (future?.state !== 'resolved') throw notPublished(plan);
  const publication = publicationIn(future);
  if (publication !== undefined) return { future, publication };
  throw new OrchestrationError('unreadable', `${plan} was published by a newer version of futurestore`);
};

export const showPublication = async (context: OperationContext, plan: string): Promise<PublishedPlan> => {
  const { future, publication } = await findPublication(context, plan);
  return publishedPlan(future, publication);
};

/** The plans whose publication key, `plans/PLAN/published`, appears in a rule of these policies. Sorted, without duplicates. */
const plansNamedIn = ({ policies }: PolicyDocument): readonly string[] => {
  const rules = Object.values(policies).flat();
  const patterns = rules.flatMap((rule) => rule.on ?? []);
  const plans = new Set<string>();
  for (const pattern of patterns) {
    // A rule for `plans/PLAN/**` also covers the publication key.
    const key = pattern.replace(/\*\*$/, 'published');
    const plan = planOfPublication(key);
    if (plan !== undefined) plans.add(plan);
  }
  return [...plans].toSorted();
};

/** The plan names to list: `*`, or, if the caller may not list all published plans, the names found in the caller's policy rules. */
export const planNamesToList = async ({
  client,
  timeoutMs,
}: OperationContext): Promise<readonly string[]> => {
  const probe = await ifAllowed(client.list(publicationKey('*'), { timeoutMs, limit: 1 }));
  const mayListAll = probe !== undefined;
  if (mayListAll) return ['*'];
  // A relay's client cannot report the caller's rights.
  const rights = await client.rights?.({ timeoutMs });
  if (rights !== undefined) {
    const plans = plansNamedIn(JSON.parse(new TextDecoder().decode(rights.document)) as PolicyDocument);
    if (plans.length > 0) return plans;
  }
  // No plan is known to be permitted. Listing `*` will fail, and so show the caller the servers' own error.
  return ['*'];
};

export const publicationFutures = async (context: OperationContext): Promise<readonly Future[]> => {
  const { client, timeoutMs } = context;
  const lists = (await planNamesToList(context)).map((plan) =>
    listAll(client, publicationKey(plan), { timeoutMs, values: true }),
  );
  return (await Promise.all(lists)).flat().filter(({ state }) => state === 'resolved');
};

/** Lists the published plans that the caller may see, sorted by name. */
export const listPublications = async (context: OperationContext): Promise<readonly PublishedPlan[]> =>
  (await publicationFutures(context)).flatMap((future) => {
    const publication = publicationIn(future);
    if (publication !== undefined) return [publishedPlan(future, publication)];
    warn(context, `${future.key} cannot be read, so it is not listed`);
    return [];
  });
