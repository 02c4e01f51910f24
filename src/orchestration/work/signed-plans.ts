/**
 * Checks an order against a signed plan. The node compiles the plan itself, with the parameters that the order names, and accepts only work
 * that is equal to that of the step. So it trusts nothing but the signature.
 *
 * The data is nested, from the outside in:
 * - `SignedText`: a string with its signature. It is stored encrypted.
 * - `SignedWork`: that text, parsed. It has the permitted nodes, an expiry time, and the plan as its `content`.
 * - `SignedPlan`: the plan's name (`plan`), its files, and the parameters that its publisher has `fixed`.
 *
 * The order carries a `SignedStep`: the step's name, the parameters, and the location and secret of the encrypted text (`place`).
 */
import { createCipheriv, createDecipheriv, randomBytes } from 'node:crypto';
import { compilePlan, storedSources, type SelectedNodes } from '../plans/language/index.ts';
import { canonicalWorkJson, readSignedPlan, readSignedText } from '../plans/records/index.ts';
import {
  parseStepName,
  worksOf,
  type Order,
  type SignedPlan,
  type SignedStep,
  type SignedText,
  type SignedWork,
  type Step,
} from '../plans/model/index.ts';
import type { RecordReadResult } from '../../protocol/schemas/index.ts';
import { checkSigned } from './signatures.ts';
import type { SignatureCheck } from './signatures.ts';

/** Each secret encrypts one text, so the counter can always start at zero. The signature protects the text from changes. */
const cipher = 'aes-256-ctr';
const counter = new Uint8Array(16);
const secretBytes = 32;

export const encryptSignedText = (
  signed: SignedText,
): { readonly bytes: Uint8Array; readonly secret: string } => {
  const secret = randomBytes(secretBytes);
  const bytes = createCipheriv(cipher, secret, counter).update(JSON.stringify(signed));
  return { bytes, secret: secret.toString('base64') };
};

const decryptSignedText = (bytes: Uint8Array, secret: string): RecordReadResult<SignedText> => {
  const key = Buffer.from(secret, 'base64');
  return key.length === secretBytes
    ? readSignedText(createDecipheriv(cipher, key, counter).update(bytes))
    : { ok: false, problem: 'its secret has the wrong length' };
};

/** A version of a signed plan. A renewed signature has the same id. */
export interface PlanVersion {
  readonly plan: string;
  readonly id: string;
  readonly signedAtMs: number;
}

export interface StepCheck extends Pick<SignatureCheck, 'keys' | 'node' | 'ownNames' | 'nowMs'> {
  /** The latest version of the plan that this node has accepted. */
  readonly latestOf: (plan: string) => PlanVersion | undefined;
}

/** The dummy target of the steps that do not run on this node. */
const otherNode = '~';

/** The nodes that the selectors may choose, according to the selections that were recorded when the plan was signed. */
const signedNodes = (
  selectors: readonly string[],
  signedWork: SignedWork,
  signedPlan: SignedPlan,
): readonly string[] => {
  const selection = signedPlan.selections.find(
    (candidate) => JSON.stringify(candidate.selectors) === JSON.stringify(selectors),
  );
  // Selectors that were not recorded are accepted only if the plan lets requesters choose targets.
  if (selection === undefined) return signedPlan.hasOpenTargets ? signedWork.nodes : [];
  // A selection lists its nodes as indexes into the permitted nodes.
  return selection.nodes.flatMap((index) => signedWork.nodes[index] ?? []);
};

/** Why the order is not what the compiled step asks of this node. Undefined if it is. */
const orderMismatch = (order: Order, step: Step, planName: string, node: string): string | undefined => {
  const stepLabel = `step ${step.name} of ${planName}`;
  if (!step.targets.includes(node)) return `${stepLabel} was not signed for ${node}`;
  if (step.values !== undefined)
    return `${stepLabel} uses the result of another step, which no signature covers`;
  const isWorkOfStep = worksOf(step).some(
    (work) => canonicalWorkJson(work) === canonicalWorkJson(order.work),
  );
  // The canonical JSON omits a signature on the work itself, so that field needs a separate check.
  if (!isWorkOfStep || 'signed' in order.work) return `its work is not that of ${stepLabel}`;
  if (step.noop && !order.noop) return `${stepLabel} was signed only for noop`;
  // The orchestrator gives each order a timeout of at least 1 ms.
  if (order.timeoutMs > Math.max(1, step.timeoutMs)) return `its timeout is longer than that of ${stepLabel}`;
  // The purpose is checked too, because it appears in logs and on the terminals of a machine that reboots.
  if (order.purpose !== `${planName}, step ${step.name}`) return `its purpose does not name ${stepLabel}`;
  return undefined;
};

/** Compiles the signed plan with the order's parameters, and compares the order with its step. Undefined if they agree. */
const stepProblem = (
  order: Order,
  { step: stepName, parameters }: SignedStep,
  signedWork: SignedWork,
  signedPlan: SignedPlan,
  node: string,
): string | undefined => {
  const { plan: planName, fixed: fixedParameters } = signedPlan;
  const overriddenName = Object.keys(parameters).find((name) => Object.hasOwn(fixedParameters, name));
  if (overriddenName !== undefined)
    return `the publisher of ${planName} has fixed the parameter ${overriddenName}`;

  const select = (selectors: readonly string[], isLoopNode: boolean): SelectedNodes => {
    const nodes = isLoopNode ? selectors : signedNodes(selectors, signedWork, signedPlan);
    return { ok: true, nodes: [nodes.includes(node) ? node : otherNode] };
  };
  // Each loop is compiled for one of its signed nodes: that of the order's step, if it is among them.
  const { shared: sharedName, node: loopNode } = parseStepName(stepName);
  const selectForLoop = (selectors: readonly string[]): SelectedNodes => {
    const nodes = signedNodes(selectors, signedWork, signedPlan);
    const chosen = nodes.find((name) => name === loopNode) ?? nodes[0];
    return chosen === undefined
      ? { ok: false, problems: ['no node was signed for it'], wanted: [] }
      : { ok: true, nodes: [chosen] };
  };
  const compiled = compilePlan(storedSources(signedPlan, 'a published plan'), planName, {
    parameters: { ...parameters, ...fixedParameters },
    // The compiler needs no list of nodes, because the hook selects the targets.
    nodes: [],
    hooks: { select, selectForLoop },
    isStored: true,
  });
  if (!compiled.ok) return `${planName} does not permit these values: ${compiled.problems[0]?.message ?? ''}`;

  const step = compiled.plan.steps.find((candidate) => candidate.name === stepName);
  if (step === undefined && compiled.plan.steps.some(({ name }) => parseStepName(name).shared === sharedName))
    return `step ${sharedName} of ${planName} was not signed for ${loopNode ?? 'use outside its loop'}: publish the plan again with --key`;
  if (step === undefined) return `${planName} has no step ${stepName}`;
  return orderMismatch(order, step, planName, node);
};

/** The version of the plan that permits the order, or why it must not be carried out. `bytes` is the encrypted `SignedText`. */
export const checkSignedStep = (
  order: Order,
  signedStep: SignedStep,
  bytes: Uint8Array,
  { latestOf, ...check }: StepCheck,
): PlanVersion | string => {
  const decrypted = decryptSignedText(bytes, signedStep.place.secret);
  if (!decrypted.ok) return `the signed plan cannot be read: ${decrypted.problem}`;
  const workOrProblem = checkSigned(decrypted.value, {
    ...check,
    kinds: ['plan'],
    noop: order.noop,
    // A plan's signature is valid for any number of orders.
    isUsed: () => false,
  });
  if (typeof workOrProblem === 'string') return workOrProblem;
  const signedWork = workOrProblem;

  const parsed = readSignedPlan(signedWork.content);
  if (!parsed.ok) return `the signed plan cannot be read: ${parsed.problem}`;
  const signedPlan = parsed.value;

  const version = { plan: signedPlan.plan, id: signedWork.id, signedAtMs: signedPlan.signedAtMs };
  const latest = latestOf(version.plan);
  if (latest !== undefined && latest.id !== version.id && latest.signedAtMs > version.signedAtMs)
    return `this version of ${version.plan} was replaced at ${new Date(latest.signedAtMs).toISOString()}: start a new run`;
  return stepProblem(order, signedStep, signedWork, signedPlan, check.node) ?? version;
};
