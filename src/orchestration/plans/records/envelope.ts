/**
 * The envelope: a run whose description is the real run, and whose only step is an approval. A server that lacks one of the features that
 * the approval lists does not open it, and so waits at that step instead of failing the run.
 *
 * A large run, or one with a loop, is stored in one, compressed. So must be a run with a field that the last release does not know, under a new
 * feature's name. `stored-fields.test.ts` lists the known fields.
 */
import type { Plan, PlanRun, Step } from '../model/index.ts';
import { compressed, decompressed, type Method } from './compression.ts';

const stepName = 'newer_servers';
/** Distinguishes the envelope's step from a user's step of the same name, because lines in a plan file start at 1. */
const stepLine = 0;
const advice = 'This run continues automatically when a newer server becomes leader. Do not answer.';
const requiresLabel = ' It requires: ';
const prefixes: Readonly<Record<Method, string>> = { deflate: 'deflated:', brotli: 'brotli:' };

/** The feature of a run that is too large for 0.5. */
export const largeRuns = 'large_runs';

/** What precedes the JSON in a stored envelope that is not compressed. */
const plainPrefix = /^(?: {0,2}|run:)(?=\{)/;

/** The names are stored. */
const knownFeatures: ReadonlySet<string> = new Set(
  `always apply_environment approval_rules beside caught_conditions env_vars file_transfers for_each kept_order large_runs left_out_nodes long_numbers
  only_compile parallel programs published_plans reboots repeat_on_resume run_as script_labels signed_plans step_values streams turns
  unknown_results upload_access wait_for_all wait_for_reruns windows`.split(/\s+/),
);

export const inEnvelope = (
  { name, timeoutMs }: Plan,
  runJson: string | Uint8Array,
  requires: readonly string[],
): PlanRun => {
  const step: Step = {
    name: stepName,
    line: stepLine,
    work: { kind: 'approve', text: advice + requiresLabel + requires.join(', ') },
    targets: [],
    require: [],
    after: [],
    when: [],
    tries: 1,
    trySleepMs: 0,
    timeoutMs,
    beginWithinMs: timeoutMs,
    noop: false,
    catchErrors: false,
  };
  const method = requires.includes(largeRuns) ? 'brotli' : 'deflate';
  const plan = {
    name,
    description: prefixes[method] + compressed(runJson, method),
    steps: [step],
    timeoutMs,
  };
  // `noop` is false even if the real run has it, because a noop run does not wait for approvals.
  return { plan, noop: false, skip: [] };
};

/** The JSON of the real run. Undefined if the plan is not an envelope, or requires a feature that this version lacks. */
export const openEnvelope = ({ description = '', steps }: Plan): Uint8Array | undefined => {
  const [step] = steps;
  if (step === undefined) return undefined;
  const isEnvelope = steps.length === 1 && step.name === stepName && step.line === stepLine;
  if (!isEnvelope || !featuresListedIn(step).every((feature) => knownFeatures.has(feature))) return undefined;
  for (const method of ['deflate', 'brotli'] as const)
    if (description.startsWith(prefixes[method]))
      return decompressed(description.slice(prefixes[method].length), method);
  return plainPrefix.test(description) ? Buffer.from(description.replace(plainPrefix, '')) : undefined;
};

/** The features that follow `requiresLabel` in the approval's text. The first forms of the envelope have no such list. */
const featuresListedIn = ({ work }: Step): readonly string[] => {
  if (work.kind !== 'approve') return [];
  const [, list] = work.text.split(requiresLabel);
  return list?.split(', ') ?? [];
};
