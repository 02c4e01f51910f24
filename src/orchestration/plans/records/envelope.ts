/**
 * Protects plan runs that use newer features from older servers.
 *
 * A server fails any run that has an unknown field, and cancels its orders. A run that requires newer features is therefore stored in an
 * envelope: a run that every server can read, whose description is the real run and whose only step is an approval. A server that
 * lacks one of the features does not open the envelope, and so waits at that step until a newer server leads.
 */
import type { Plan, PlanRun, Step } from '../plan.ts';
import { compressed, decompressed } from './compression.ts';
import { envelopeForms, featureForms, type EnvelopeForm, type Feature } from './features.ts';

const stepName = 'newer_servers';
/** Distinguishes the envelope's step from a user's step of the same name, because lines in a plan file start at 1. */
const stepLine = 0;
const advice = 'This run continues automatically when a newer server becomes leader. Do not answer.';
/** Introduces the list of required features. It is part of the approval's text, because older servers would refuse a field for it. */
const requiresLabel = ' It requires: ';

/**
 * What precedes the run's JSON in the description. It acts as a version number for servers that predate the `requires` list: they open only
 * the forms whose prefix they know.
 */
const prefixes: Readonly<Record<EnvelopeForm, string>> = {
  no_space: '',
  one_space: ' ',
  two_spaces: '  ',
  requires: 'run:',
};

/** The steps of a loop repeat for each node, so such a run is compressed. Only servers that have `for_each` look at it. */
const compressedPrefix = 'deflated:';

/** Wraps the run in the newest form that any of its features needs. */
export const inEnvelope = (
  { name, timeoutMs }: Plan,
  runJson: string,
  requires: readonly Feature[],
): PlanRun => {
  const forms = new Set<EnvelopeForm>(requires.map((feature) => featureForms[feature]));
  const newestForm = envelopeForms.findLast((form) => forms.has(form)) ?? 'no_space';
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
  const description = requires.includes('for_each')
    ? compressedPrefix + compressed(runJson)
    : prefixes[newestForm] + runJson;
  const plan = { name, description, steps: [step], timeoutMs };
  // `noop` is false even if the real run has it, because a noop run does not wait for approvals.
  return { plan, noop: false, skip: [] };
};

/** The JSON of the real run. Undefined if the plan is not an envelope, or requires a feature that this version lacks. */
export const openEnvelope = ({ description = '', steps }: Plan): string | undefined => {
  const [step] = steps;
  if (step === undefined) return undefined;
  const isEnvelope = steps.length === 1 && step.name === stepName && step.line === stepLine;
  if (!isEnvelope) return undefined;
  const supportsAllFeatures = featuresListedIn(step).every((feature) => Object.hasOwn(featureForms, feature));
  if (!supportsAllFeatures) return undefined;
  if (description.startsWith(compressedPrefix))
    return decompressed(description.slice(compressedPrefix.length));
  const prefix = Object.values(prefixes).find((one) => description.startsWith(`${one}{`));
  return prefix === undefined ? undefined : description.slice(prefix.length);
};

/** The features that follow `requiresLabel` in the approval's text. Envelopes of earlier releases have no such list. */
const featuresListedIn = ({ work }: Step): readonly string[] => {
  if (work.kind !== 'approve') return [];
  const [, list] = work.text.split(requiresLabel);
  return list?.split(', ') ?? [];
};
