/**
 * Checks an order that claims to be a step of a plan that an operator has signed. The relay fetches that plan from the store, and verifies
 * the signature and that the plan contains this work. The module is loaded on demand, because it needs the plan compiler.
 */
import { signedPlanBytesMax } from '../../orchestration/plans/records/index.ts';
import type { Order, SignedStep } from '../../orchestration/plans/model/index.ts';
import { checkSignedStep } from '../../orchestration/work/index.ts';
import { FuturestoreError } from '../../protocol/index.ts';
import type { OrderServices } from './order-parts.ts';
import { fetchPackage } from './packages.ts';

const permanentErrors: ReadonlySet<string> = new Set([
  'DATA_DAMAGED',
  'VALUE_TOO_LARGE',
  'PERMISSION_DENIED',
]);

type FetchedPlan =
  { readonly ok: true; readonly bytes: Uint8Array } | { readonly ok: false; readonly problem: string };

/** Returns a problem if the failure is permanent. Throws if a retry could help. */
const fetchSignedPlan = async (
  { uplink, stopping }: OrderServices,
  { place: locationInStore }: SignedStep,
): Promise<FetchedPlan> => {
  const fetchOptions = { signal: stopping, isWanted: () => true, bytesMax: signedPlanBytesMax };
  try {
    const bytes = await fetchPackage(uplink.client, locationInStore, 'the signed plan', fetchOptions);
    // Only for the type checker: a fetch returns undefined when it is cancelled, and `isWanted` never cancels this one.
    if (bytes === undefined) return { ok: false, problem: '' };
    return { ok: true, bytes };
  } catch (error) {
    if (!(error instanceof FuturestoreError)) throw error;
    if (error.code === 'NOT_FOUND')
      return {
        ok: false,
        problem: 'the plan was withdrawn, or its signature has expired: publish it again with --key',
      };
    if (permanentErrors.has(error.code)) return { ok: false, problem: error.message };
    throw error;
  }
};

/** Returns why the order is refused, or undefined if the signed plan permits it. In that case, it also records the plan's version. */
export const signedStepRefusal = async (
  relay: OrderServices,
  order: Order,
  signedStep: SignedStep,
  nowMs: number,
): Promise<string | undefined> => {
  const { settings, ownNames, records, host } = relay;
  const node = relay.node();
  const refusal = (problem: string): string => `${node} refused the order: ${problem}`;
  const fetchedPlan = await fetchSignedPlan(relay, signedStep);
  if (!fetchedPlan.ok) return refusal(fetchedPlan.problem);
  const versionOrProblem = checkSignedStep(order, signedStep, fetchedPlan.bytes, {
    // The public keys of the operators that this relay trusts.
    keys: settings?.keys ?? {},
    node,
    ownNames,
    nowMs,
    latestOf: (plan: string) => records.latestVersionOf(plan),
  });
  if (typeof versionOrProblem === 'string') return refusal(versionOrProblem);
  // Remember the version, to refuse older ones. Its time is capped, or a publisher whose clock is ahead would lock out later versions.
  records.recordPlanVersion({
    ...versionOrProblem,
    signedAtMs: Math.min(versionOrProblem.signedAtMs, host.wallMs()),
  });
  return undefined;
};
