/**
 * Publishes and withdraws plans. A published plan is stored on the servers, where other users (requesters) can start it with its
 * publisher's permissions. Its version is the generation of its future.
 */
import { deleteOperation } from '../../../client/index.ts';
import { resolveTo } from '../../../protocol/index.ts';
import type { Future, Operation } from '../../../protocol/index.ts';
import { planOfPublication, publicationKey } from '../../../protocol/keys/index.ts';
import { planProblemText, type PlanSignature, type Publication } from '../../plans/model/index.ts';
import { readPlanHeader } from '../../plans/language/index.ts';
import { recordContentType, writePublication } from '../../plans/records/index.ts';
import type { PlanProof } from '../../plans/analysis/index.ts';
import { principalDisplayName } from '../../waits/index.ts';
import { clusterTime, ownPrincipal, warn } from '../context.ts';
import type { OperationContext } from '../context.ts';
import { InvalidPlanError, OrchestrationError } from '../errors.ts';
import { knownNodes } from '../nodes/known-nodes.ts';
import type { OpenedPlan } from '../plans/plan-source.ts';
import { differences } from './differences.ts';
import type { Difference } from './differences.ts';
import {
  checkPublishedName,
  notPublished,
  publicationFutures,
  publicationIn,
  shownSignature,
} from './known-publications.ts';
import type { ShownSignature } from './known-publications.ts';
import { preparePublication } from './prepare.ts';
import type { PreparedPublication, PublicationSettings } from './prepare.ts';
import { deleteSignatures, canKeepSignature, signPublication } from './signature.ts';
import type { PlanSigner, PreparedSignature } from './signature.ts';

export interface PublishRequest extends PublicationSettings {
  /** A plan, as the plan source understands it. Or a directory, for all of its plans that have `publish`. */
  readonly plan: string;
  /** Withdraws the caller's published plans that the directory no longer has. */
  readonly prune?: boolean | undefined;
  /** Writes a new version even if nothing has changed, so that its runs use the caller's current token claims. */
  readonly force?: boolean | undefined;
  /** Signs the plans, for nodes that demand signatures. */
  readonly key?: PlanSigner | undefined;
  /** Only reports what would change. */
  readonly dryRun?: boolean | undefined;
}

export interface PublishOutcome {
  readonly plan: string;
  readonly change: 'added' | 'replaced' | 'unchanged' | 'withdrawn';
  /** The version that is published now. Absent if there is none. */
  readonly version?: number;
  readonly differences: readonly Difference[];
  /** What a requester can do. Absent for a plan that is withdrawn. */
  readonly proof?: PlanProof;
  /** What the plan's author probably did not mean, each with its file and line. Absent if there is nothing. */
  readonly warnings?: readonly string[];
  readonly signature?: ShownSignature;
}

interface ReadyPublication extends PreparedPublication {
  /** Undefined if the request has no signing key. */
  readonly signed: PreparedSignature | undefined;
}

/** Whether the plan has the `publish` keyword. Throws for an invalid file, so that a syntax error never gets a plan pruned. */
const hasPublishKeyword = (opened: OpenedPlan): boolean => {
  const file = opened.read(opened.name);
  if (file === undefined) return false;
  const { problems, publish } = readPlanHeader(file);
  if (problems.length > 0) throw new InvalidPlanError(problems.map(planProblemText));
  return publish !== undefined;
};

/** The plans to publish: the named one, or those in the named directory that have the `publish` keyword. */
const plansOf = ({ source }: OperationContext, request: PublishRequest): readonly OpenedPlan[] => {
  const { plan, fixed = {}, nodes, prune } = request;
  const directoryFiles = source.plansIn?.(plan);
  const refuse = (problem: string): never => {
    throw new OrchestrationError('invalid_request', problem);
  };
  if (directoryFiles === undefined) {
    if (prune === true) refuse(`${plan} is not a directory, so nothing can be pruned`);
    return [source.open(plan)];
  }
  if (nodes !== undefined || Object.keys(fixed).length > 0)
    refuse(`${plan} is a directory: write the nodes and fixed parameters under publish in each plan`);
  if (request.beside === true)
    refuse(`${plan} is a directory: publish each plan that needs --beside by itself`);
  const publishable = directoryFiles.map((file) => source.open(file)).filter(hasPublishKeyword);
  const names = new Set<string>();
  for (const { name } of publishable) {
    if (names.has(name)) refuse(`${plan} has two files for the plan ${name}: remove one`);
    names.add(name);
  }
  // This is an error even with `prune`, because a wrong path must not withdraw everything.
  if (publishable.length === 0)
    refuse(
      `no plan in ${plan} has the keyword publish: add publish: true to each plan that is to be published`,
    );
  return publishable;
};

/** Compiles, analyses and signs the plans without writing anything. Throws the mistakes of all plans together. */
const prepareAll = async (
  context: OperationContext,
  request: PublishRequest,
): Promise<readonly ReadyPublication[]> => {
  const plans = plansOf(context, request);
  const known = await knownNodes(context.client, context.timeoutMs);
  const cluster = { known, nowMs: await clusterTime(context) };
  const prepared: PreparedPublication[] = [];
  const problems: string[] = [];
  for (const opened of plans)
    try {
      prepared.push(await preparePublication(context, opened, request, cluster));
    } catch (error) {
      if (!(error instanceof InvalidPlanError)) throw error;
      problems.push(...error.problems);
    }
  if (problems.length > 0) throw new InvalidPlanError([...new Set(problems)]);
  const { key } = request;
  return prepared.map((item) => ({
    ...item,
    signed: key && signPublication(context, item.publication, item.proof, key),
  }));
};

const signatureLines = (mark: '-' | '+', signature: PlanSignature | undefined): readonly string[] =>
  signature === undefined ? [] : [`${mark} key ${signature.key}, until ${shownSignature(signature).until}`];

const signatureDifference = (
  before: PlanSignature | undefined,
  after: PlanSignature | undefined,
): Difference => ({
  what: 'signature',
  lines: [...signatureLines('-', before), ...signatureLines('+', after)],
});

/** How the publisher and the content differ from the published version, `before`. */
const differencesFrom = (
  before: Future | undefined,
  publication: Publication,
  publisher: string,
): Difference[] => {
  const changes: Difference[] = [];
  if (before !== undefined && before.producer !== publisher)
    changes.push({
      what: 'publisher',
      lines: [`- ${principalDisplayName(before.producer)}`, `+ ${principalDisplayName(publisher)}`],
    });
  return [...changes, ...differences(publicationIn(before), publication)];
};

/** The write of the next version. It fails if anyone has published the plan since `before` was read. */
const publicationWrite = (
  { publication, signed }: ReadyPublication,
  before: Future | undefined,
): Operation => {
  const record = signed === undefined ? publication : { ...publication, signature: signed.signature };
  return resolveTo(publicationKey(publication.plan), writePublication(record), {
    contentType: recordContentType,
    supersede: true,
    preconditions: before === undefined ? { ifAbsent: true } : { ifRevision: before.revision },
  });
};

/** Compares the plan with its published version, and writes it if its content, its publisher or its signature differs. */
const publishOne = async (
  context: OperationContext,
  ready: ReadyPublication,
  { force, dryRun }: PublishRequest,
): Promise<PublishOutcome> => {
  const { client, timeoutMs } = context;
  const { publication, proof, warnings, signed } = ready;
  const { plan } = publication;
  const before = await client.get(publicationKey(plan), { timeoutMs });
  const changes = differencesFrom(before, publication, await ownPrincipal(context));

  const oldSignature = publicationIn(before)?.signature;
  const newSignature = signed?.signature;
  const staysUnsigned = oldSignature === undefined && newSignature === undefined;
  const keepsSignature =
    oldSignature !== undefined &&
    newSignature !== undefined &&
    (await canKeepSignature(context, oldSignature, newSignature));
  if (!staysUnsigned && !keepsSignature) changes.push(signatureDifference(oldSignature, newSignature));
  if (oldSignature !== undefined && newSignature === undefined)
    warn(
      context,
      `${plan} was signed with the key ${oldSignature.key}, but the new version is not, so it cannot run on nodes that demand signatures: add --key`,
    );

  const outcomeOf = (
    change: PublishOutcome['change'],
    signature: PlanSignature | undefined,
    version: number | undefined,
  ): PublishOutcome => ({
    plan,
    change,
    differences: changes,
    proof,
    ...(warnings.length > 0 && { warnings }),
    ...(signature !== undefined && { signature: shownSignature(signature) }),
    ...(version !== undefined && { version }),
  });
  if (changes.length === 0 && force !== true) return outcomeOf('unchanged', oldSignature, before?.generation);
  const addedOrReplaced = before === undefined ? 'added' : 'replaced';
  if (dryRun === true) return outcomeOf(addedOrReplaced, newSignature, before?.generation);

  // The signed copy for the nodes is stored first, because the publication refers to it.
  await signed?.store();
  const { results } = await client.batch([publicationWrite(ready, before)], { timeoutMs });
  return outcomeOf(addedOrReplaced, newSignature, results[0]?.generation ?? 0);
};

const withdraw = async (context: OperationContext, plan: string, future: Future): Promise<void> => {
  const { client, timeoutMs } = context;
  await client.batch([deleteOperation(future.key, { ifRevision: future.revision })], { timeoutMs });
  await deleteSignatures(context, plan, publicationIn(future)?.signature);
};

/** Nothing is written if any plan has a mistake. A plan that has not changed keeps its version. */
export const publishPlans = async (
  context: OperationContext,
  request: PublishRequest,
): Promise<readonly PublishOutcome[]> => {
  const outcomes: PublishOutcome[] = [];
  for (const item of await prepareAll(context, request))
    outcomes.push(await publishOne(context, item, request));
  if (request.prune !== true) return outcomes;
  const caller = await ownPrincipal(context);
  const plansInDirectory = new Set(outcomes.map(({ plan }) => plan));
  for (const future of await publicationFutures(context)) {
    const plan = planOfPublication(future.key) ?? '';
    if (future.producer !== caller || plansInDirectory.has(plan)) continue;
    if (request.dryRun !== true) await withdraw(context, plan, future);
    outcomes.push({ plan, change: 'withdrawn', differences: [] });
  }
  return outcomes;
};

/** Runs in progress continue, except on nodes that demand signatures. Returns the version that was published. */
export const withdrawPlan = async (context: OperationContext, plan: string): Promise<number> => {
  checkPublishedName(plan);
  const future = await context.client.get(publicationKey(plan), { timeoutMs: context.timeoutMs });
  if (future === undefined) {
    // Completes a withdrawal that was interrupted.
    await deleteSignatures(context, plan, undefined);
    throw notPublished(plan);
  }
  await withdraw(context, plan, future);
  return future.generation;
};
