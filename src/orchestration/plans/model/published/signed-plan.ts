/** Signed plans: a publisher signs a plan once, and each node checks its orders against it. */
import { isNodeWork, type Plan, type Step } from '../plan.ts';
import type { StoredPlan, PlanSignature } from './publication.ts';
import { isProgramWork, type Work, type WorkKind } from '../orders/work.ts';
import type { Parameters } from '../parameters/parameter-values.ts';
import type { NodeRecords } from '../nodes/node-record.ts';

/** The content of a `SignedWork` of the kind `plan`. */
export interface SignedPlan extends StoredPlan {
  /** The parameter values that no request can change. */
  readonly fixed: Parameters;
  /** By the publisher's clock. A node that has seen a plan refuses its earlier versions. */
  readonly signedAtMs: number;
  /**
   * The nodes that each list of selectors matched when the plan was signed, because a node cannot evaluate selectors. The signature lists
   * the nodes that it is valid for, and `nodes` has indexes into that list.
   */
  readonly selections: readonly {
    readonly selectors: readonly string[];
    readonly nodes: readonly number[];
  }[];
  /** The user who starts the plan may write selectors that are not in `selections`, and so choose any of the signature's nodes. */
  readonly hasOpenTargets: boolean;
}

/** All work that a step can order: its main work, the reboot and the check. */
export const worksOf = ({ work, reboot, check }: Step): readonly Work[] =>
  [isNodeWork(work) ? work : undefined, reboot, check?.work].filter((one) => one !== undefined);

/** Whether the work brings a signature of its own, and so needs no signed plan. */
export const hasOwnSignature = (work: Work): boolean => {
  // A `catalog` section always carries a signature, and the other kinds of section never do.
  if (work.kind === 'apply') return work.sections.every(({ kind }) => kind === 'catalog');
  return 'signed' in work && work.signed !== undefined;
};

/** 'a command', 'an agent order'. */
export const kindText = (kind: WorkKind): string => {
  if (isProgramWork({ kind })) return `a ${kind}`;
  const article = /^[aeiou]/.test(kind) ? 'an' : 'a';
  return `${article} ${kind} order`;
};

export const signingAdvice = (work: Work): string =>
  isProgramWork(work)
    ? 'sign the order with --key, or publish its plan with --key'
    : 'publish a plan for it with --key';

const hasTargetDemandingSignature = (step: Step, records: NodeRecords): boolean => {
  const works = worksOf(step);
  return step.targets.some((node) => {
    const kindsNeedingSignature = records.get(node)?.signed ?? [];
    return works.some(({ kind }) => kindsNeedingSignature.includes(kind));
  });
};

/**
 * Adds the location of the signature (`place`) and the request's parameters to each step with a target that demands a signature. Other
 * steps stay unchanged.
 */
export const withSignature = (
  plan: Plan,
  { place }: PlanSignature,
  parameters: Parameters,
  records: NodeRecords,
): Plan => ({
  ...plan,
  steps: plan.steps.map((step) =>
    hasTargetDemandingSignature(step, records)
      ? { ...step, signedPlan: { place, step: step.name, parameters } }
      : step,
  ),
});
