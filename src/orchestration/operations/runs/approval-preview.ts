/**
 * Describes everything that a run does, for a person who is asked to approve it. Only an approval step with a rule about who must
 * approve has such a preview.
 *
 * "Terms" are short phrases that state conditions and limits, such as "after build" or "2 at a time".
 */
import { formatDuration } from '../../../protocol/index.ts';
import {
  concurrencyOf,
  jsonText,
  approvalRuleOf,
  resultReferenceText,
  stepText,
  triggerOf,
  type PlanRun,
  type Step,
} from '../../plans/model/index.ts';
import { failureEffects } from '../../plans/analysis/index.ts';
import { tallyText, type RunFacts } from '../../plans/engine/index.ts';
import { conditionsOf, remainingSteps } from './remaining-steps.ts';

interface PreviewedStep {
  readonly name: string;
  /** The step's targets, without those that a resumed run has already completed. */
  readonly targets: readonly string[];
  /** A description of the work, with all its parameters. */
  readonly work: string;
  /** When it runs, and its limits. */
  readonly terms: readonly string[];
  /** What its failure leads to. Absent if the step never runs. */
  readonly ifFails?: string;
}

export interface ApprovalPreview {
  readonly plan: string;
  readonly run: string;
  readonly step: string;
  /** The id of the request for approval. An answer that carries this id applies to exactly this preview. */
  readonly question: number;
  readonly text: string;
  /** The rule, and who has approved so far. */
  readonly needs: string;
  /** 'realm:name'. */
  readonly startedBy: string;
  /** Who triggered the CI job that started the run, such as 'github:octocat'. */
  readonly triggeredBy?: string;
  /** What applies to the whole run. */
  readonly terms: readonly string[];
  readonly steps: readonly PreviewedStep[];
}

/** The latest time that a `Date` can hold. */
const dateMsMax = 8.64e15;

const effectsCache = new WeakMap<PlanRun, ReadonlyMap<string, string>>();

/** What each step's failure leads to, by step name. It is cached, because a page asks again after each change. */
const effectsOf = (run: PlanRun): ReadonlyMap<string, string> => {
  const cachedEffects = effectsCache.get(run);
  if (cachedEffects !== undefined) return cachedEffects;
  const effects = new Map(failureEffects(run).map(({ step, effect }) => [step, effect]));
  effectsCache.set(run, effects);
  return effects;
};

const termsOfStep = (step: Step): readonly string[] => {
  const { values: inputs = [], turn, maxFailures, tries } = step;
  const terms: string[] = [];
  if (step.iteration !== undefined) terms.push(`for each node of ${step.iteration.loop}`);
  if (step.always === true) terms.push('also after a failure or a timeout');
  const earlierSteps = [...new Set([...step.require, ...step.after])];
  if (earlierSteps.length > 0) terms.push(`after ${earlierSteps.join(', ')}`);
  terms.push(...conditionsOf(step));
  for (const input of inputs) terms.push(`with ${input.parameter} from ${resultReferenceText(input)}`);
  if (step.leavesOutFailed === true) terms.push('except on nodes that have failed above');
  const concurrency = concurrencyOf(step);
  if (concurrency < step.targets.length) terms.push(`${concurrency} at a time`);
  if (turn !== undefined) terms.push(`holding turn ${turn.name}`);
  if (maxFailures !== undefined) terms.push(`at most ${maxFailures} may fail`);
  if (tries > 1) terms.push(`up to ${tries} tries`);
  return terms;
};

const publicationText = ({ version, commit, parameters }: NonNullable<PlanRun['publication']>): string => {
  const commitText = commit === undefined ? '' : ` (commit ${commit})`;
  return `it is version ${version}${commitText}, with the parameters ${jsonText(parameters)}`;
};

const termsOfRun = ({ plan, noop, skip, resumes, untilMs, publication }: PlanRun): readonly string[] => {
  const terms: string[] = [];
  if (publication !== undefined) terms.push(publicationText(publication));
  if (noop) terms.push('it only reports what would change');
  if (skip.length > 0) terms.push(`it skips ${skip.join(', ')}`);
  if (resumes !== undefined) terms.push(`it resumes run ${resumes.run}`);
  if (untilMs !== undefined)
    terms.push(`no node starts after ${new Date(Math.min(untilMs, dateMsMax)).toISOString()}`);
  terms.push(`it times out after ${formatDuration(plan.timeoutMs)}`);
  return terms;
};

/** All that a run does. If it resumes an earlier run, the work that is already complete is omitted. */
export const runPreview = (run: PlanRun): Pick<ApprovalPreview, 'terms' | 'steps'> => {
  const effects = effectsOf(run);
  const steps = remainingSteps(run).map((step): PreviewedStep => {
    const { name, targets } = step;
    const ifFails = effects.get(name);
    return {
      name,
      targets,
      work: stepText(step),
      terms: termsOfStep(step),
      ...(ifFails !== undefined && { ifFails }),
    };
  });
  return { terms: termsOfRun(run), steps };
};

/**
 * Undefined unless the step has an approval rule and is waiting for answers. It does not use the run's orders, so an approver needs no
 * permission to read them.
 */
export const approvalPreview = (
  facts: RunFacts,
  { step: name, startedBy }: { readonly step: string; readonly startedBy: string },
): ApprovalPreview | undefined => {
  const { run } = facts;
  const approvalStep = run.plan.steps.find((step) => step.name === name);
  if (approvalStep?.work.kind !== 'approve') return undefined;
  const rule = approvalRuleOf(approvalStep);
  const question = facts.questions?.get(name);
  if (rule === undefined || question === undefined) return undefined;
  const hasRunFinished = facts.result !== undefined;
  const isDecided = facts.approvals.has(name);
  if (hasRunFinished || isDecided) return undefined;
  const { terms, steps } = runPreview(run);
  return {
    plan: facts.plan,
    run: facts.id,
    step: name,
    question: question.id,
    text: approvalStep.work.text,
    needs: tallyText(rule, question),
    startedBy,
    ...triggerOf(run),
    terms,
    steps,
  };
};

const stepLines = ({ name, targets, work, terms, ifFails = 'unknown' }: PreviewedStep): readonly string[] => {
  const isApproval = targets.length === 0;
  const lines = [`${name}: ${work}`];
  if (!isApproval) lines.push(`  ${name} runs on: ${targets.join(', ')}`);
  if (terms.length > 0) lines.push(`  ${name} runs ${terms.join('; ')}`);
  lines.push(`  if ${name} ${isApproval && work.startsWith('ask: ') ? 'is refused' : 'fails'}: ${ifFails}`);
  return lines;
};

/** The preview as text for the command line. */
export const previewLines = (preview: ApprovalPreview): readonly string[] => {
  const { plan, run, startedBy, triggeredBy, terms, steps } = preview;
  const starter = triggeredBy === undefined ? startedBy : `${startedBy}, triggered by ${triggeredBy},`;
  return [`${starter} started run ${run} of ${plan}; ${terms.join('; ')}.`, ...steps.flatMap(stepLines)];
};
