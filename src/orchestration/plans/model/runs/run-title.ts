/**
 * How a run is shown: a plan run by the plan's name, an ad hoc run by what it does, such as `uptime on web*`.
 *
 * A title can contain a command line, which only the run's readers may see. So never log a title, or store it in a result, an order or an
 * incident record, which other users can read. Titles omit parameters, arguments and environment variables, which can be secret.
 */
import { shortened } from '../../../../lib/values/index.ts';
import { lastPathSegment } from '../orders/file-work.ts';
import { rerunWaitTitle } from '../orders/work-text.ts';
import type { Plan, Step } from '../plan.ts';
import { autoRerunPlanName, rerunWaitPlanName } from './auto-rerun.ts';

/** Each operation of Bolt on each node is a run with this name. */
export const boltPlanName = 'bolt';

const adHocNames: ReadonlySet<string> = new Set([
  'command',
  'script',
  'task',
  'run',
  'rerun',
  'restart',
  'reboot',
  'update',
  'upload',
  'download',
  boltPlanName,
  autoRerunPlanName,
  rerunWaitPlanName,
]);

export const isAdHocName = (name: string): boolean => adHocNames.has(name);

/** Limits each of WHAT and WHERE in the title `WHAT on WHERE`, so that it fits in a table. */
const lengthMax = 48;
const rerunReasonLengthMax = 3 * lengthMax;
const nodesNamedMax = 3;

/** Whether an ad hoc command built the plan. The name is not enough, because a plan file can have the same name. */
export const isAdHoc = ({ name, steps }: Plan): boolean => {
  if (!adHocNames.has(name) || steps.length === 0) return false;
  // The `rerun` command copies steps from other plans, and gives them names such as `rerun` and `rerun-2`.
  if (name === 'rerun') return steps.every((step) => /^rerun(-\d+)?$/.test(step.name));
  // Other commands generate their steps, which therefore have no line in a plan file.
  return steps.every((step) => step.line === 0);
};

/** Records the selectors as the plan's description, because the stored run has no field for them. */
export const withSelectors = (plan: Plan, selectors: readonly string[] = []): Plan => {
  const text = selectors.join(', ');
  return text === '' || text.length > lengthMax ? plan : { ...plan, description: `on ${text}` };
};

const actionOf = (work: Step['work']): string => {
  switch (work.kind) {
    case 'command':
      return work.command;
    case 'script':
      return work.label ?? work.name;
    case 'file':
      return `${work.action} ${work.action === 'upload' ? lastPathSegment(work.source) : work.source}`;
    case 'task':
      return `task ${work.name}`;
    case 'apply':
      return `apply ${work.sections.map((one) => (one.kind === 'class' ? one.name : 'a signed catalog')).join(', ')}`;
    case 'agent':
      return 'puppet agent';
    case 'restart':
      return `restart ${work.service ?? 'the relay'}`;
    case 'update':
      return 'relay update';
    case 'reruns':
      return 'the wait';
    case 'for_each':
      return `${work.plan} for each node`;
    case 'reboot':
    case 'approve':
      return work.kind;
    default:
      return work satisfies never;
  }
};

/** What the run does. A rerun shows only its name, because it can repeat a plan's command with a sensitive parameter in it. */
const whatOf = ({ name, steps: [step] }: Plan): string =>
  step === undefined || name === 'rerun' ? name : oneLine(actionOf(step.work));

const nodesText = ({ steps }: Plan): string => {
  const nodes = steps.flatMap(({ targets }) => targets);
  return nodes.length > nodesNamedMax ? `${nodes.length} nodes` : nodes.join(', ');
};

/** The selectors that `withSelectors` has recorded, or else the nodes. */
const whereOf = (plan: Plan): string => {
  const { description = '' } = plan;
  return description.startsWith('on ') ? oneLine(description.slice('on '.length)) : nodesText(plan);
};

const oneLine = (text: string): string => shortened(text.trim().replaceAll(/\s+/g, ' '), lengthMax);

export const runTitle = (plan: Plan): string => {
  if (!isAdHoc(plan)) return plan.name;
  if (plan.name === autoRerunPlanName) {
    const reason = shortened(plan.description ?? '', rerunReasonLengthMax);
    return `rerun of ${nodesText(plan)}: ${reason}`;
  }
  const work = plan.steps[0]?.work;
  if (work?.kind === 'reruns') return shortened(rerunWaitTitle(work), rerunReasonLengthMax);
  return `${whatOf(plan)} on ${whereOf(plan)}`;
};

/** An ad hoc run's step is named after its plan, which says little. So the cause `step command failed` is shown as `uptime failed`. */
export const shownCause = (plan: Plan, cause: string): string => {
  const step = `step ${plan.name} `;
  return isAdHoc(plan) && cause.startsWith(step) ? `${whatOf(plan)} ${cause.slice(step.length)}` : cause;
};
