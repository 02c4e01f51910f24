/**
 * Finds the features that a server must support to execute a run. For example, a run with a command that has `runAs` requires 'programs'
 * and 'run_as'.
 *
 * Each type within a stored run has a rule, which lists all its fields and the feature that each needs. A new field therefore does not
 * compile until it is listed here. The rules nest as the types do: `runRule` contains `stepRule`, which contains `workRule`.
 */
import { hasUnknownDryRunResults } from '../engine/unknown-results.ts';
import type { Attachment, DownloadWork, FileContent, Placement, UploadWork } from '../orders/file-work.ts';
import type { SignedText } from '../orders/signed-text.ts';
import type { CatalogSection, ClassSection, StoredPackage } from '../orders/work.ts';
import { LongNumber } from '../parameters/parameter-values.ts';
import type { PlanRun, Step } from '../plan.ts';
import type { StoredCondition } from './conditions.ts';

/**
 * A run that uses any feature is stored in an envelope: a wrapper that a server without the feature cannot open. The run then waits for a
 * newer leader instead of failing.
 *
 * These are the versions of the envelope, oldest first. The first three are marked by the number of spaces before the wrapped JSON, and a
 * server opens those that it knows. With `requires`, a server checks the envelope's list of features.
 */
export const envelopeForms = ['no_space', 'one_space', 'two_spaces', 'requires'] as const;
export type EnvelopeForm = (typeof envelopeForms)[number];

/** The envelope version that each feature needs. Every new feature gets `requires`. The features' names are stored, so do not change them. */
export const featureForms = {
  caught_conditions: 'no_space',
  only_compile: 'no_space',
  programs: 'no_space',
  reboots: 'no_space',
  repeat_on_resume: 'no_space',
  step_values: 'no_space',
  turns: 'no_space',
  wait_for_all: 'no_space',
  windows: 'no_space',
  apply_environment: 'one_space',
  env_vars: 'one_space',
  run_as: 'one_space',
  approval_rules: 'two_spaces',
  file_transfers: 'two_spaces',
  long_numbers: 'two_spaces',
  parallel: 'two_spaces',
  published_plans: 'two_spaces',
  script_labels: 'two_spaces',
  signed_plans: 'two_spaces',
  streams: 'two_spaces',
  always: 'requires',
  beside: 'requires',
  for_each: 'requires',
  kept_order: 'requires',
  unknown_results: 'requires',
  upload_access: 'requires',
  wait_for_reruns: 'requires',
} as const satisfies Record<string, EnvelopeForm>;

export type Feature = keyof typeof featureForms;

/** Returns the features that a value uses. */
type Rule<Value> = (value: Value) => readonly Feature[];

/** For a field that every server understands, if it understands the object that contains the field. */
const noFeature: Rule<unknown> = () => [];

/** For a field whose presence requires `feature`. `inner` finds further features in its value. */
const needsFeature =
  <Value>(feature: Feature, inner: Rule<Value> = noFeature): Rule<Value> =>
  (value) => [feature, ...inner(value)];

const each =
  <Item>(rule: Rule<Item>): Rule<readonly Item[]> =>
  (items) =>
    items.flatMap(rule);

/** A rule for every field of `Value`, including the optional ones. */
type FieldRules<Value> = { readonly [Name in keyof Value]-?: Rule<NonNullable<Value[Name]>> };

/** The rule for an object: it collects the features of all fields that are present. */
const fields =
  <Value>(rules: NoInfer<FieldRules<Value>>): Rule<Value> =>
  (value) =>
    (Object.keys(rules) as (keyof Value)[]).flatMap((name) => {
      const fieldValue = value[name];
      if (fieldValue === undefined || fieldValue === null) return [];
      const fieldRule = rules[name] as Rule<unknown>;
      return fieldRule(fieldValue);
    });

/** Searches a JSON value, at any depth, for numbers that a JavaScript number would round. */
const longNumbersRule: Rule<unknown> = (value) => {
  if (value instanceof LongNumber) return ['long_numbers'];
  return typeof value === 'object' && value !== null ? Object.values(value).flatMap(longNumbersRule) : [];
};

const signedTextRule = fields<SignedText>({ text: noFeature, key: noFeature, signature: noFeature });
const storedPackageRule = fields<StoredPackage>({ digest: noFeature, parts: noFeature });
const fileContentRule = fields<FileContent>({
  sum: noFeature,
  bytes: noFeature,
  mode: noFeature,
  isDirectory: noFeature,
});
const attachmentRule = fields<Attachment>({
  caller: needsFeature('streams'),
  input: noFeature,
  raw: noFeature,
  line: noFeature,
  upload: fields<Placement>({ name: noFeature, destination: noFeature, content: fileContentRule }),
  download: noFeature,
});

/** The fields that commands, scripts and tasks share. `kind` is always present, so all such work needs its feature. */
const programFields = {
  kind: needsFeature('programs'),
  runAs: needsFeature('run_as'),
  parallel: needsFeature('parallel'),
  signed: signedTextRule,
};
/** The fields that uploads and downloads share. */
const transferFields = {
  kind: needsFeature('file_transfers'),
  action: noFeature,
  source: noFeature,
  destination: noFeature,
  parallel: needsFeature('parallel'),
  attached: attachmentRule,
  signed: signedTextRule,
};
const uploadRule = fields<UploadWork>({
  ...transferFields,
  replace: noFeature,
  mode: needsFeature('upload_access'),
  owner: needsFeature('upload_access'),
  content: fileContentRule,
});
const downloadRule = fields<DownloadWork>(transferFields);
const classSectionRule = fields<ClassSection>({ kind: noFeature, name: noFeature, parameters: noFeature });
const catalogSectionRule = fields<CatalogSection>({ kind: noFeature, signed: signedTextRule });

type StepWork = Step['work'];

const workRulesByKind: { readonly [Kind in StepWork['kind']]: Rule<Extract<StepWork, { kind: Kind }>> } = {
  apply: fields({
    kind: noFeature,
    sections: each((section) =>
      section.kind === 'class' ? classSectionRule(section) : catalogSectionRule(section),
    ),
    environment: needsFeature('apply_environment'),
    onlyCompile: needsFeature('only_compile'),
  }),
  agent: fields({
    kind: noFeature,
    tags: noFeature,
    environment: noFeature,
    onlyCompile: needsFeature('only_compile'),
  }),
  restart: fields({ kind: noFeature, service: noFeature }),
  update: fields({ kind: noFeature, signed: signedTextRule }),
  approve: fields({
    kind: noFeature,
    text: noFeature,
    rule: needsFeature(
      'approval_rules',
      fields({ users: noFeature, roles: noFeature, count: noFeature, requesterMayAnswer: noFeature }),
    ),
  }),
  reruns: fields({ kind: needsFeature('wait_for_reruns'), producers: noFeature, consumers: noFeature }),
  for_each: fields({ kind: needsFeature('for_each'), plan: noFeature }),
  reboot: fields({
    kind: needsFeature('reboots'),
    message: noFeature,
    backWithinMs: noFeature,
    ifRequired: noFeature,
  }),
  command: fields({
    ...programFields,
    command: noFeature,
    envVars: needsFeature('env_vars'),
    attached: attachmentRule,
  }),
  script: fields({
    ...programFields,
    name: noFeature,
    arguments: noFeature,
    sum: noFeature,
    sent: storedPackageRule,
    label: needsFeature('script_labels'),
    envVars: needsFeature('env_vars'),
    attached: attachmentRule,
  }),
  task: fields({
    ...programFields,
    name: noFeature,
    parameters: longNumbersRule,
    programs: each(fields({ file: noFeature, needs: noFeature, input: noFeature, files: noFeature })),
    sums: noFeature,
    supportsNoop: noFeature,
    sent: storedPackageRule,
  }),
  file: (file) => (file.action === 'upload' ? uploadRule(file) : downloadRule(file)),
};

const workRule: Rule<StepWork> = (value) => (workRulesByKind[value.kind] as Rule<StepWork>)(value);

const stepRule = fields<Step>({
  name: noFeature,
  line: noFeature,
  iteration: needsFeature('for_each', fields({ loop: noFeature, node: noFeature })),
  work: workRule,
  targets: noFeature,
  require: noFeature,
  after: noFeature,
  waitForAll: needsFeature('wait_for_all'),
  keepsOrder: needsFeature('kept_order'),
  always: needsFeature('always'),
  repeatOnResume: needsFeature('repeat_on_resume'),
  when: each(
    fields<StoredCondition>({
      steps: noFeature,
      is: noFeature,
      withCaught: needsFeature('caught_conditions'),
    }),
  ),
  only: needsFeature(
    'step_values',
    each(fields({ step: noFeature, path: noFeature, isEqual: noFeature, text: noFeature })),
  ),
  values: needsFeature(
    'step_values',
    each(fields({ step: noFeature, path: noFeature, parameter: noFeature })),
  ),
  turn: needsFeature('turns', fields({ name: noFeature, atMost: noFeature })),
  concurrency: noFeature,
  reboot: workRule,
  check: fields({ work: workRule, tries: noFeature, trySleepMs: noFeature }),
  maxFailures: noFeature,
  tries: noFeature,
  trySleepMs: noFeature,
  timeoutMs: noFeature,
  beginWithinMs: noFeature,
  noop: noFeature,
  catchErrors: noFeature,
  signedPlan: needsFeature(
    'signed_plans',
    fields({
      place: fields({ digest: noFeature, parts: noFeature, secret: noFeature }),
      step: noFeature,
      parameters: noFeature,
    }),
  ),
});

const runRule = fields<PlanRun>({
  plan: fields({ name: noFeature, description: noFeature, steps: each(stepRule), timeoutMs: noFeature }),
  noop: noFeature,
  skip: noFeature,
  beside: needsFeature('beside'),
  // The fields after `done` need no feature, because they are stored inside it.
  resumes: fields({
    run: noFeature,
    done: noFeature,
    changed: noFeature,
    due: noFeature,
    recompare: noFeature,
    halfWay: noFeature,
  }),
  requesters: needsFeature('approval_rules'),
  untilMs: needsFeature('windows'),
  publication: needsFeature(
    'published_plans',
    fields({ version: noFeature, commit: noFeature, parameters: noFeature }),
  ),
});

const unknownResultsRule: Rule<PlanRun> = (run) => (hasUnknownDryRunResults(run) ? ['unknown_results'] : []);

/** Takes the run in its stored form. Empty if every server that supports plans can execute it. */
export const requiredFeatures = (stored: PlanRun): readonly Feature[] =>
  [...new Set([...runRule(stored), ...unknownResultsRule(stored)])].toSorted();
