/**
 * Reads the keywords of one step.
 *
 * Each keyword is a `YamlPart`: a value with its location in the file. `reportProblem` records an error there and returns undefined.
 */
import { formatDuration } from '../../../protocol/index.ts';
import { isSegment } from '../../../protocol/scopes/index.ts';
import {
  defaultBeginWithinMs,
  defaultTimeoutMs,
  settingNames,
  forMessage,
  type Check,
  type ValueBinding,
  type Step,
  type StepTurn,
  type ProgramSettings,
  type Work,
  type KnownNode,
} from '../model/index.ts';
import { percentOf } from '../engine/index.ts';
import { approvalWork } from './approval.ts';
import { fileWork, type LocalFiles } from './file-steps.ts';
import { stepKeywords } from './keywords.ts';
import type { SelectedNodes } from './nodes.ts';
import { isMap } from './parts.ts';
import type { YamlPart } from './parts.ts';
import { settingsOf } from './program-settings.ts';
import { rerunWaitWork } from './rerun-wait.ts';
import { listedOrderOf, reportUnfitTargets, targetsOf } from './step-targets.ts';
import { agentWork, applyWork, commandWork, rebootWork, restartWork, scriptWork, taskWork } from './work.ts';
import type { Programs } from './work.ts';

const kinds = [
  'apply',
  'agent',
  'restart',
  'reboot',
  'command',
  'script',
  'task',
  'upload',
  'download',
  'plan',
  'approve',
  'wait_for_reruns',
] as const;
export type StepKind = (typeof kinds)[number];
type NodeStepKind = Exclude<StepKind, 'plan' | 'approve' | 'wait_for_reruns'>;

export const noExpressionsAdvice =
  "plans do not evaluate expressions: use a step's result as $step.name, or publish a future";
/** Advice for Bolt keywords that are unsupported, or not allowed in this kind of step. */
const keywordAdvice: Readonly<Record<string, string>> = {
  for_each:
    'only a sub-plan can run once for each node: move this step into a plan of its own, or use targets with concurrency',
  always: 'only a step with targets, or a sub-plan, can be a cleanup',
  parallel: 'only a command, a script, a task, an upload or a download can run beside other orders',
  resources: 'declare resources in a class, and apply the class',
  run_as: 'only a command, a script or a task can run as another user',
  env_vars: 'it applies only to a command or a script; pass parameters to a task or a class',
  eval: noExpressionsAdvice,
  return: noExpressionsAdvice,
  message: "use a step's description, or request an approval with approve",
};

/** Bolt's upload and download steps accept `run_as`. */
const transferRunAsAdvice =
  "a transfer always runs as the relay's user; to change the owner of an upload, add a command step with chown";

const adviceFor = (keyword: string): string | undefined =>
  Object.hasOwn(keywordAdvice, keyword) ? keywordAdvice[keyword] : undefined;

const runsOnNodes = (kind: StepKind): kind is NodeStepKind =>
  kind !== 'plan' && kind !== 'approve' && kind !== 'wait_for_reruns';

/** The actions that the step names. A valid step has exactly one. */
const actionsIn = (step: YamlPart): readonly StepKind[] => {
  const actions = kinds.filter((kind) => isMap(step.value) && Object.hasOwn(step.value, kind));
  const withoutReboot = actions.filter((kind) => kind !== 'reboot');
  // Beside an action that runs on nodes, `reboot` is not a second action but an option: reboot afterwards.
  const isRebootAnOption = withoutReboot.length > 0 && withoutReboot.every(runsOnNodes);
  return isRebootAnOption ? withoutReboot : actions;
};

/** Determines the step's action, and checks that its other keywords are valid for that. */
export const kindOfStep = (step: YamlPart): StepKind | undefined => {
  const actions = actionsIn(step);
  const [kind] = actions;
  if (kind !== undefined && actions.length === 1) {
    const isTransfer = kind === 'upload' || kind === 'download';
    step.reportUnknownKeys(stepKeywords[kind], (name) =>
      isTransfer && name === 'run_as' ? transferRunAsAdvice : adviceFor(name),
    );
    if (step.field(kind) !== undefined) return kind;
    return step.reportProblem(`${kind} has no value`);
  }
  step.reportUnknownKeys([...new Set(kinds.flatMap((each) => stepKeywords[each]))], adviceFor);
  return step.reportProblem(
    actions.length > 1
      ? `has ${actions.join(' and ')}, but a step can have only one action: split it into ${actions.length} steps`
      : `has no action: add one of ${kinds.join(', ')}`,
  );
};

/** Short enough that the names in nested sub-plans still fit in a key. */
const nameLengthMax = 40;

export const stepName = (step: YamlPart, number: number): string | undefined => {
  const part = step.field('name');
  if (part === undefined) return step.reportProblem('has no name: add one, such as name: web');
  const name = part.copyWith({ where: `step ${number}, name` }).text();
  if (name === undefined) return undefined;
  if (/^[a-z0-9][\w-]*$/i.test(name) && name.length <= nameLengthMax) return name;
  return part.reportProblem(
    `must contain only letters, digits, _ and -, and be at most ${nameLengthMax} characters long`,
  );
};

/** A step without its name and dependencies. */
export type StepDraft = Omit<Step, 'name' | 'require' | 'after' | 'when'>;

export interface StepContext extends Omit<Programs, 'keepValue'> {
  readonly nodes: readonly KnownNode[];
  readonly files: LocalFiles | undefined;
  readonly select: (targets: readonly string[]) => SelectedNodes;
  /** Selects the nodes of a wait for reruns, which get no orders. */
  readonly selectAwaited: (selectors: readonly string[]) => SelectedNodes;
  /** The plan's timeout, which caps each step's. */
  readonly timeoutMs: number;
}

/** What each target does, in this order: the work, an optional reboot, and an optional health check. */
type Phases = Pick<Step, 'work' | 'reboot' | 'check'>;

/** Reads the step's work, targets and limits. Undefined if the work or the targets are invalid. */
export const draftOf = (
  step: YamlPart,
  kind: Exclude<StepKind, 'plan'>,
  context: StepContext,
): StepDraft | undefined => {
  const explicitTimeoutMs = step.field('timeout')?.duration(/* minMs */ 1);
  const timeoutMsFor = (phases: Phases): number =>
    Math.min(context.timeoutMs, explicitTimeoutMs ?? defaultTimeoutMs(phases));
  const commonFields = commonFieldsOf(step);
  const ownFields = runsOnNodes(kind)
    ? nodeStepFieldsOf(step, kind, context, timeoutMsFor)
    : fieldsWithoutTargets(step, kind, context, timeoutMsFor);
  return ownFields && { ...ownFields, ...commonFields };
};

/** The fields that are read in the same way for every kind of step. */
type CommonFields = Pick<Step, 'line' | 'tries' | 'trySleepMs' | 'beginWithinMs' | 'noop' | 'catchErrors'>;
type OwnFields = Omit<StepDraft, keyof CommonFields>;

export const commonFieldsOf = (step: YamlPart): CommonFields => ({
  line: step.line ?? 0,
  tries: step.field('tries')?.integerAtLeast(1) ?? 1,
  trySleepMs: step.field('try_sleep')?.duration(/* minMs */ 0) ?? 0,
  beginWithinMs: step.field('begin_within')?.duration(/* minMs */ 1) ?? defaultBeginWithinMs,
  noop: step.field('noop')?.flag() ?? false,
  catchErrors: step.field('catch_errors')?.flag() ?? false,
});

const fieldsWithoutTargets = (
  step: YamlPart,
  kind: 'approve' | 'wait_for_reruns',
  context: StepContext,
  timeoutMsFor: (phases: Phases) => number,
): OwnFields | undefined => {
  const part = step.field(kind);
  const work = part && (kind === 'approve' ? approvalWork(part) : rerunWaitWork(part, context.selectAwaited));
  if (work === undefined) return undefined;
  return { work, targets: [], timeoutMs: timeoutMsFor({ work }) };
};

/** Reads a step that runs on nodes. */
const nodeStepFieldsOf = (
  step: YamlPart,
  kind: NodeStepKind,
  context: StepContext,
  timeoutMsFor: (phases: Phases) => number,
): OwnFields | undefined => {
  const settings = settingsOf(step);
  const { work, resultBindings } = readAction(step, kind, context, settings);
  const reboot = kind === 'reboot' ? undefined : rebootAfterWork(step.field('reboot'));
  const check = healthCheckOf(step.field('check'), settings);
  const targets = targetsOf(step, context.select);
  const turn = turnOf(step.field('turn'));
  const concurrency = concurrencyIn(step.field('concurrency'), targets?.length ?? 0);
  const maxFailures = maxFailuresOf(step.field('max_failures'), targets?.length ?? 0);
  if (work === undefined || targets === undefined) return undefined;

  const laterPhases = { ...(reboot !== undefined && { reboot }), ...(check !== undefined && { check }) };
  const phases: Phases = { work, ...laterPhases };
  const timeoutMs = timeoutMsFor(phases);
  const workOfAllPhases = [work, reboot, check?.work].filter((phaseWork) => phaseWork !== undefined);
  reportUnfitTargets(step, workOfAllPhases, targets, context.nodes);
  warnIfRebootOutlastsTimeout(step, workOfAllPhases, timeoutMs);

  return {
    work,
    targets,
    ...(resultBindings.length > 0 && { values: resultBindings }),
    ...(step.field('wait_for_all')?.flag() === true && { waitForAll: true }),
    ...(step.field('repeat_on_resume')?.flag() === true && { repeatOnResume: true }),
    ...(turn !== undefined && { turn }),
    ...(concurrency !== undefined && { concurrency }),
    ...((concurrency ?? turn) !== undefined && listedOrderOf(step.field('targets'))),
    ...laterPhases,
    ...(maxFailures !== undefined && { maxFailures }),
    timeoutMs,
  };
};

/** `reboot: false` is allowed, so that a parameter can turn the reboot off. */
const rebootAfterWork = (part: YamlPart | undefined): Step['reboot'] =>
  part === undefined || part.value === false ? undefined : rebootWork(part);

const warnIfRebootOutlastsTimeout = (step: YamlPart, works: readonly Work[], timeoutMs: number): void => {
  if (!works.some((work) => work.kind === 'reboot' && work.backWithinMs > timeoutMs)) return;
  const backWithin = step.field('reboot')?.field('back_within');
  backWithin?.reportWarning(
    `is longer than the step's timeout of ${formatDuration(timeoutMs)}: increase the timeout`,
  );
};

interface StepAction {
  /** Undefined if the action is invalid. */
  readonly work: Work | undefined;
  /** The work's parameters that refer to the results of earlier steps. */
  readonly resultBindings: readonly ValueBinding[];
}

const readAction = (
  step: YamlPart,
  kind: NodeStepKind,
  context: StepContext,
  stepSettings: ProgramSettings,
): StepAction => {
  const isParallel = step.field('parallel')?.flag() === true;
  const settings: ProgramSettings = isParallel ? { ...stepSettings, parallel: true } : stepSettings;
  if (kind === 'upload' || kind === 'download')
    return { work: fileWork(kind, step, context.files, settings), resultBindings: [] };
  const resultBindings: ValueBinding[] = [];
  const programs: Programs = { ...context, keepValue: (binding) => resultBindings.push(binding) };
  return { work: workOf(step, kind, programs, settings), resultBindings };
};

const workOf = (
  step: YamlPart,
  kind: Exclude<NodeStepKind, 'upload' | 'download'>,
  programs: Programs,
  settings: ProgramSettings,
): Work | undefined => {
  const part = step.field(kind);
  if (part === undefined) return undefined;
  switch (kind) {
    case 'apply':
      return applyWork(part, step.field('parameters'), programs.keepValue);
    case 'agent':
      return agentWork(part);
    case 'restart':
      return restartWork(part);
    case 'reboot':
      return rebootWork(part);
    case 'command':
      return commandWork(part, settings);
    case 'script':
      return scriptWork(part, step.field('arguments'), programs, settings);
    case 'task':
      return taskWork(part, step.field('parameters'), programs, settings);
    default:
      return kind satisfies never;
  }
};

/** Reads `check`: a class name, or a map with a class or a command and its retries. */
const healthCheckOf = (check: YamlPart | undefined, stepSettings: ProgramSettings): Check | undefined => {
  if (check === undefined) return undefined;
  if (!isMap(check.value)) return withRetries(applyWork(check, /* parameters */ undefined), check);

  const commandKeywords = Object.hasOwn(check.value, 'command') ? settingNames : [];
  check.reportUnknownKeys(['apply', 'parameters', 'command', 'tries', 'try_sleep', ...commandKeywords]);
  // `command: $probe` is null if that optional parameter has no value. This turns the check off.
  if (check.value['command'] === null && !Object.hasOwn(check.value, 'apply')) return undefined;
  const apply = check.field('apply');
  const command = check.field('command');
  if (apply !== undefined && command === undefined)
    return withRetries(applyWork(apply, check.field('parameters')), check);
  if (command !== undefined && apply === undefined)
    return withRetries(commandWork(command, settingsOf(check, stepSettings)), check);
  return check.reportProblem('must have either a class, as apply: NAME, or a command');
};

const withRetries = (work: Check['work'] | undefined, check: YamlPart): Check | undefined => {
  const tries = check.field('tries')?.integerAtLeast(1) ?? 1;
  const trySleepMs = check.field('try_sleep')?.duration(/* minMs */ 0) ?? 0;
  return work && { work, tries, trySleepMs };
};

/** Reads `turn`, which each target must hold: its name, or a map that also says how many nodes may hold it. */
const turnOf = (turn: YamlPart | undefined): StepTurn | undefined => {
  if (turn === undefined) return undefined;
  const isMapForm = isMap(turn.value);
  if (isMapForm) turn.reportUnknownKeys(['name', 'at_most']);
  // `name: $cluster` is null if that optional parameter has no value. The step then has no turn.
  if (isMapForm && turn.value['name'] === null) return undefined;
  const part = isMapForm ? turn.field('name') : turn;
  if (part === undefined)
    return turn.reportProblem("has no name: use the cluster's name, such as turn: galera");
  const name = part.text();
  if (name === undefined) return undefined;
  if (!isSegment(name))
    return part.reportProblem(`${forMessage(name)} is not a valid turn name: use A-Z a-z 0-9 . _ ~ @ : = -`);
  return { name, atMost: turn.field('at_most')?.integerAtLeast(1) ?? 1 };
};

/** A number, or a share of all targets, rounded down to no less than `min`. */
const limitOf = (part: YamlPart | undefined, targetCount: number, min: number): number | undefined => {
  if (typeof part?.value !== 'string') return part?.integerAtLeast(min);
  const written = part.value.trim();
  if (/^\d+$/.test(written))
    return part.reportProblem(
      'is a number in a string: write it without quotes, or give its parameter the type Variant[Integer, Pattern[/%$/]]',
    );
  const percent = Number(/^(\d{1,3}) ?%$/.exec(written)?.[1]);
  if (percent >= min && percent <= 100) return Math.max(percentOf(percent, targetCount), min);
  return part.reportProblem('must be a number such as 2, or a percentage of the targets such as 10%');
};

/** 10% of 5 nodes are one. */
export const concurrencyIn = (part: YamlPart | undefined, targetCount: number): number | undefined =>
  limitOf(part, targetCount, 1);

/** 10% of 5 nodes are none. */
export const maxFailuresOf = (part: YamlPart | undefined, targetCount: number): number | undefined =>
  limitOf(part, targetCount, 0);
