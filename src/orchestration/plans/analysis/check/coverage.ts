/**
 * `plan check` looks for ways in which a plan can get stuck, by running the real engine against a model of the nodes. The model does not
 * cover everything that a plan can do. `uncheckedKeywords` lists the gaps for the report, and `simulatedStep` simplifies a step for the
 * model.
 *
 * Both use exhaustive tables, so a new keyword of plan files, or a new field of compiled steps, is a type error until it is listed here.
 */
import { withTurnAsLimit } from '../../engine/index.ts';
import type { Keyword } from '../../language/index.ts';
import { sharedNameOf, type Plan, type Step } from '../../model/index.ts';

/** A keyword with an effect that the model lacks. Its other effects may still be simulated. */
interface Gap {
  /** The aspect of the keyword that is not checked, as a phrase for the report. */
  readonly aspect: string;
  readonly isUsedBy: (step: Step) => boolean;
  /** Whether a catalog of the step can wait or publish in a way that the model does not know. */
  readonly hidesWaits?: (step: Step) => boolean;
}

/** A modelled keyword has a note on how it is modelled. */
type Coverage = { readonly modelled: string } | Gap;

// The ways in which a keyword can be modelled. The notes are only documentation.
const byEngine = { modelled: 'the real engine applies it' };
const asWork = { modelled: 'as part of the work, which can succeed or fail' };
const asFailure = { modelled: 'as a failure, which can happen at any moment' };
const byCatalog = { modelled: 'by its catalogs; those that are missing are reported' };
const byCompiler = { modelled: 'the compiler turns it into steps' };

const hasCatalog = ({ work }: Step): boolean => work.kind === 'apply' || work.kind === 'agent';

const uncheckedProgram = (kind: 'command' | 'script' | 'task'): Gap => ({
  aspect: 'futures that the program waits for or publishes',
  isUsedBy: ({ work }) => work.kind === kind,
});

const coverageByKeyword: Readonly<Record<Keyword, Coverage>> = {
  steps: byCompiler,
  lockstep: byCompiler,
  name: byCompiler,
  description: { modelled: 'it has no effect on a run' },
  publish: { modelled: 'it has no effect on a run' },
  plan: byCompiler,
  apply: byCatalog,
  agent: byCatalog,
  command: uncheckedProgram('command'),
  script: uncheckedProgram('script'),
  task: uncheckedProgram('task'),
  upload: asWork,
  download: asWork,
  destination: asWork,
  replace: asWork,
  mode: asWork,
  owner: asWork,
  parallel: {
    aspect: 'that the work runs beside other steps on its node',
    isUsedBy: ({ work }) => 'parallel' in work,
  },
  arguments: asWork,
  run_as: asWork,
  env_vars: asWork,
  restart: asWork,
  reboot: asWork,
  tries: asWork,
  try_sleep: asWork,
  approve: byEngine,
  wait_for_reruns: {
    aspect: 'whether the consumers can be rerun',
    isUsedBy: ({ work }) => work.kind === 'reruns',
  },
  targets: byEngine,
  require: byEngine,
  catch_errors: byEngine,
  wait_for_all: byEngine,
  always: byEngine,
  for_each: byEngine,
  concurrency: byEngine,
  max_failures: byEngine,
  turn: { modelled: 'as a limit that the steps of this plan share' },
  timeout: asFailure,
  begin_within: asFailure,
  check: {
    aspect: 'futures that the check waits for',
    isUsedBy: ({ check }) => check !== undefined,
    hidesWaits: ({ check }) => check?.work.kind === 'apply',
  },
  // This keyword compiles to two fields. Conditions on a step's outcome (`Step.when`) are modelled. Comparisons (`Step.only`) are not.
  when: {
    aspect: 'comparisons, which are assumed to be true on all nodes',
    isUsedBy: ({ only: comparisons = [] }) => comparisons.length > 0,
    hidesWaits: hasCatalog,
  },
  parameters: {
    aspect: 'values from earlier steps',
    isUsedBy: ({ values = [] }) => values.length > 0,
    hidesWaits: hasCatalog,
  },
  noop: {
    aspect: 'that a catalog in noop mode waits for nothing and publishes nothing',
    isUsedBy: (step) => step.noop && hasCatalog(step),
    hidesWaits: hasCatalog,
  },
  repeat_on_resume: {
    aspect: 'resumed runs',
    isUsedBy: ({ repeatOnResume, always }) => repeatOnResume === true && always !== true,
  },
};

export interface UncheckedKeyword {
  readonly keyword: string;
  readonly steps: readonly string[];
  readonly aspect: string;
  /** The keyword may hide waits or published keys, so the check cannot promise that the plan always finishes. */
  readonly hidesWaits: boolean;
}

export const uncheckedKeywords = (plan: Plan): readonly UncheckedKeyword[] =>
  Object.entries(coverageByKeyword).flatMap(([keyword, coverage]) => {
    if ('modelled' in coverage) return [];
    const { aspect, isUsedBy, hidesWaits = () => false } = coverage;
    const steps = plan.steps.filter(isUsedBy);
    if (steps.length === 0) return [];
    const names = [...new Set(steps.map(({ name }) => sharedNameOf(name)))];
    return { keyword, steps: names, aspect, hidesWaits: steps.some(hidesWaits) };
  });

const stepFieldHandling: Readonly<Record<keyof Step, 'keep' | 'remove'>> = {
  name: 'keep',
  line: 'keep',
  iteration: 'keep',
  always: 'keep',
  keepsOrder: 'keep',
  leavesOutFailed: 'keep',
  listsOrder: 'keep',
  work: 'keep',
  targets: 'keep',
  require: 'keep',
  after: 'keep',
  when: 'keep',
  waitForAll: 'keep',
  concurrency: 'keep',
  maxFailures: 'keep',
  trySleepMs: 'keep',
  timeoutMs: 'keep',
  beginWithinMs: 'keep',
  catchErrors: 'keep',
  signedPlan: 'keep',

  // The engine handles these two as usual. Their gaps lie outside it: the modelled catalogs ignore noop mode, and no run is ever resumed.
  noop: 'keep',
  repeatOnResume: 'keep',

  // These are modelled in a simpler form: a turn as a concurrency limit, and retries and a reboot as part of the work.
  turn: 'remove',
  tries: 'remove',
  reboot: 'remove',

  // These are not modelled, and `uncheckedKeywords` reports the steps that have them.
  check: 'remove',
  only: 'remove',
  values: 'remove',
};

/** The step as the engine gets it from `plan check`. */
export const simulatedStep = (step: Step): Step => {
  const kept = Object.entries(withTurnAsLimit(step)).filter(
    ([name]) => stepFieldHandling[name as keyof Step] === 'keep',
  );
  // `tries` is a required field, so a step without retries has the value 1.
  return { ...(Object.fromEntries(kept) as Omit<Step, 'tries'>), tries: 1 };
};
