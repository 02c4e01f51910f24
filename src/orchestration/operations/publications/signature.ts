/**
 * Signs a publication, so that nodes which demand signatures can take part in its runs.
 *
 * A publication is the stored form of a published plan, and its proof lists the nodes and selectors that it can use. The signed plan is
 * stored separately, as a package: encrypted bytes, split into numbered parts. The publication only gets a `PlanSignature`, whose `place`
 * has the package's digest and the secret that decrypts it.
 */
import { deleteOperation } from '../../../client/index.ts';
import { dayMs, noBytes } from '../../../lib/values/index.ts';
import { hasErrorCode, limits } from '../../../protocol/index.ts';
import { parsePlanKey, planRunKey, packagePartKey } from '../../../protocol/keys/index.ts';
import { planOfRunId } from '../../../protocol/scopes/index.ts';
import {
  jsonText,
  type PlanSignature,
  type Publication,
  type SignedPlan,
  type SignedText,
} from '../../plans/model/index.ts';
import { readPlanRun, readSignedWork } from '../../plans/records/index.ts';
import type { PlanProof } from '../../plans/analysis/index.ts';
import { checksumOf, encryptSignedText, signWork } from '../../work/index.ts';
import { warn } from '../context.ts';
import type { OperationContext } from '../context.ts';
import { checkPositive, OrchestrationError } from '../errors.ts';
import { ifAllowed, listAll } from '../reads.ts';
import { packageOf, storePackage } from '../work/packages.ts';

export interface PlanSigner {
  /** What the key is called in the relays' profiles. */
  readonly name: string;
  /** The private key, in PEM format. */
  readonly privateKey: string;
  /** Default: 30 days. */
  readonly validForMs?: number | undefined;
}

const defaultValidForMs = 30 * dayMs;
/** Limited, because a compromised server could keep using a withdrawn signature until it expires. */
const validForMsMax = 366 * dayMs;

const checksumOfText = (text: string): string => checksumOf(Buffer.from(text));

export interface PreparedSignature {
  readonly signature: PlanSignature;
  /** Must be called before the signature is used. */
  readonly store: () => Promise<void>;
}

const cannotSignError = (plan: string, problem: string): OrchestrationError =>
  new OrchestrationError('invalid_request', `${plan} cannot be signed: ${problem}`);

/** Throws if the plan cannot be signed, and warns about the steps that a signature cannot cover. */
const checkSignable = (
  context: OperationContext,
  plan: string,
  proof: PlanProof,
  validForMs: number,
): void => {
  checkPositive('validForMs', validForMs);
  if (validForMs > validForMsMax)
    throw cannotSignError(plan, 'a signature can be valid for at most 366 days');
  if (proof.nodes.length === 0) throw cannotSignError(plan, 'it has no nodes');
  for (const step of proof.steps) {
    if (step.usesResults)
      warn(
        context,
        `step ${step.name} of ${plan} uses the result of another step, so it cannot run on nodes that demand a signature for its work`,
      );
  }
};

/** A selection has the nodes that a list of selectors chose. This replaces their names by indexes into the list of all the plan's nodes. */
const indexedSelections = ({ nodes, selections }: PlanProof): SignedPlan['selections'] => {
  const nodeIndexes = new Map(nodes.map((node, index) => [node, index]));
  return selections.map((selection) => ({
    ...selection,
    nodes: selection.nodes.flatMap((node) => nodeIndexes.get(node) ?? []),
  }));
};

/** Signs the publication without writing anything. The validity period uses this machine's clock, so no server can extend it. */
export const signPublication = (
  context: OperationContext,
  publication: Publication,
  proof: PlanProof,
  { name, privateKey, validForMs = defaultValidForMs }: PlanSigner,
): PreparedSignature => {
  const { plan, files, tasks, fixed } = publication;
  const { nodes, hasOpenTargets } = proof;
  checkSignable(context, plan, proof, validForMs);

  // The id covers what the publisher has specified: the plan, its fixed parameters, and the selectors that restrict its nodes.
  const id = checksumOfText(jsonText({ plan, files, tasks, fixed, allowed: publication.nodes }));
  const selections = indexedSelections(proof);
  const signForPeriod = (signedAtMs: number, untilMs: number): SignedText => {
    const content: SignedPlan = { plan, files, tasks, fixed, signedAtMs, selections, hasOpenTargets };
    return signWork({ kind: 'plan', nodes, untilMs, id, content: jsonText(content) }, name, privateKey);
  };
  const nowMs = Math.floor(context.now());
  const untilMs = nowMs + validForMs;
  const signed = signForPeriod(nowMs, untilMs);
  // Read it back as a node would, which enforces the size limit.
  if (!readSignedWork(signed.text).ok)
    throw cannotSignError(
      plan,
      `with its tasks and nodes it exceeds ${limits.valueBytesMax} bytes: publish it for fewer nodes`,
    );
  const { bytes, secret } = encryptSignedText(signed);
  const packed = packageOf(bytes);

  // The fingerprint must be equal whenever the same key signs the same plan. Ed25519 is deterministic, so sign again with constant times.
  const timelessSignature = signForPeriod(0, 0).signature;
  const fingerprint = checksumOfText(`${name} ${validForMs} ${timelessSignature}`);
  return {
    signature: { key: name, untilMs, fingerprint, place: { ...packed.place, secret } },
    store: () => storePackage(context, packed, validForMs),
  };
};

/** Whether the earlier signature can stay: it has the same key and content, has over half of its time left, and is still in the store. */
export const canKeepSignature = async (
  { client, timeoutMs, now }: OperationContext,
  earlier: PlanSignature,
  fresh: PlanSignature,
): Promise<boolean> => {
  if (earlier.fingerprint !== fresh.fingerprint) return false;
  const remainingMs = earlier.untilMs - now();
  const fullPeriodMs = fresh.untilMs - now();
  if (remainingMs <= fullPeriodMs / 2) return false;
  const firstPart = await client.get(packagePartKey(earlier.place.digest, 0), { timeoutMs });
  return firstPart?.value !== undefined;
};

/** A run of a plan file with the same name has a similar key. But only a published plan's run has the plan's name in its run id. */
const isRunOfPublishedPlan = (runKey: string, plan: string): boolean =>
  planOfRunId(parsePlanKey(runKey)?.run ?? '') === plan;

/** The digests of the signatures that the plan's runs use. A run keeps the signature with which it started. */
const signaturesOfRuns = async (
  { client, timeoutMs }: OperationContext,
  plan: string,
): Promise<{ readonly digests: ReadonlySet<string>; readonly hasReadAllRuns: boolean }> => {
  const pattern = planRunKey(plan, '*');
  // Test the permission separately, because `listAll` returns an empty list if it is denied.
  const mayList = (await ifAllowed(client.list(pattern, { timeoutMs, limit: 1 }))) !== undefined;
  const futures = await listAll(client, pattern, { timeoutMs, values: true });
  const runs = futures
    .filter(({ key }) => isRunOfPublishedPlan(key, plan))
    .map(({ value = noBytes }) => readPlanRun(value));
  const steps = runs.flatMap((run) => (run.ok ? run.value.plan.steps : []));
  return {
    digests: new Set(steps.flatMap(({ signedPlan }) => signedPlan?.place.digest ?? [])),
    hasReadAllRuns: mayList && runs.every(({ ok }) => ok),
  };
};

/** Deletes the first part of the signature's package, without which nodes cannot read it. */
const deleteSignature = async (context: OperationContext, digest: string): Promise<void> => {
  try {
    await context.client.batch([deleteOperation(packagePartKey(digest, 0))], {
      timeoutMs: context.timeoutMs,
    });
  } catch (error) {
    if (hasErrorCode(error, 'PERMISSION_DENIED'))
      warn(
        context,
        `a signature stays in the store until it expires, so its runs continue: ${error.message}`,
      );
    else if (!hasErrorCode(error, 'NOT_FOUND')) throw error;
  }
};

/**
 * Deletes the plan's signatures. Nodes fetch the signature for each order, so they refuse all further orders. Call this only when no new
 * run of the plan can start.
 */
export const deleteSignatures = async (
  context: OperationContext,
  plan: string,
  current: PlanSignature | undefined,
): Promise<void> => {
  if (current !== undefined) await deleteSignature(context, current.place.digest);
  const { digests, hasReadAllRuns } = await signaturesOfRuns(context, plan);
  if (current !== undefined && !hasReadAllRuns)
    warn(
      context,
      `not all runs of ${plan} can be read, so those with an earlier signature may continue: cancel them`,
    );
  for (const digest of digests) if (digest !== current?.place.digest) await deleteSignature(context, digest);
};
