/**
 * Reads a plan with its sub-plans, and collects whatever is wrong with them.
 *
 * A `YamlPart` is a value in a plan file with its location; `reportProblem` records an error there and returns undefined. An `Item` is one
 * entry in a list of steps, and a `StepDraft` is a step without its name and dependencies.
 */
import { decodeTextFile, encodingProblem, parseYaml, YamlError } from '../../../lib/text/index.ts';
import { isSegment } from '../../../protocol/scopes/index.ts';
import type { TaskValues } from '../records/index.ts';
import { forMessage, type Work, type KnownNode, type PlanProblem } from '../model/index.ts';
import type { LocalFiles } from './file-steps.ts';
import { planKeywords } from './keywords.ts';
import { readLoop, reportLoopKeywords } from './loop.ts';
import { nodesWithoutCluster, selectNodes } from './nodes.ts';
import type { SelectorData, SelectedNodes, MissingSelectorData } from './nodes.ts';
import { sortedByDependencies } from './outline.ts';
import type { Item, SubPlan } from './outline.ts';
import { substitute, namesDeclared, valuesOf } from './parameters.ts';
import type { PlanArguments, Values } from './parameters.ts';
import { isMap, alreadyReported, YamlPart, readUnquoted } from './parts.ts';
import { followSecrets, secretNamesOf } from './sensitive-parameters.ts';
import type { SecretNames, SecretSources } from './sensitive-parameters.ts';
import { draftOf, kindOfStep, noExpressionsAdvice, stepName } from './step.ts';
import type { StepDraft, StepKind } from './step.ts';
import { readWhen } from './when.ts';
import type { Programs } from './work.ts';

/** A file with a plan, as it is on the disk. */
export interface PlanFile {
  /** For messages. */
  readonly file: string;
  readonly content: Uint8Array;
}

export interface PlanSources extends SecretSources {
  /** Undefined if there is no plan of this name. */
  readonly read: (name: string) => PlanFile | undefined;
  /** Reads a script that `planFile` names. Absent if this source has no scripts. */
  readonly script?: (file: string, planFile: string) => ReturnType<Programs['scriptOf']>;
  /** Finds a file that `planFile` uploads. Absent if no client stays connected during the run to transfer files. */
  readonly upload?: (path: string, planFile: string) => ReturnType<LocalFiles['sourceOf']>;
  /** Absent: there are no tasks. */
  readonly task?: Programs['taskOf'];
}

/** For compiling a plan without running it: to prove a published plan, or to check an order against a signed one. */
export interface ReaderHooks {
  /** Replaces the selection of nodes. With `isLoopNode`, the only selector is the name of the iteration's node. */
  readonly select?: (selectors: readonly string[], isLoopNode: boolean) => SelectedNodes;
  /** Replaces the selection of a loop's nodes. `select` does not, because the sub-plan needs their real names. */
  readonly selectForLoop?: (selectors: readonly string[]) => SelectedNodes;
  /** The real nodes behind a target that `select` has returned, for finding hazards. */
  readonly nodesOf?: (target: string) => readonly string[];
  /** Whether the value of a parameter stands for one that is not known yet. Its type is not checked. */
  readonly isUnknown?: (value: unknown) => boolean;
  /** Gets each step with its parameters filled in, and returns what is read instead. */
  readonly step?: (step: YamlPart) => YamlPart;
  /** Called with each parsed step, except sub-plans. */
  readonly draft?: (step: YamlPart, draft: StepDraft) => void;
}

export const defaultPlanTimeoutMs = 86_400_000;
const stepsWithoutTargets: Partial<Record<StepKind, string>> = {
  plan: 'a sub-plan',
  approve: 'an approval',
  wait_for_reruns: 'a wait',
};
const stepsMax = 500;
const nestingMax = 8;

export interface FoundPlan {
  readonly file: string;
  readonly description?: string;
  /** Undefined if the file sets none. */
  readonly timeoutMs: number | undefined;
  readonly lockstep: boolean | undefined;
  readonly items: readonly Item[];
}

/** What the steps of one plan file have in common. */
interface FileScope {
  readonly parameterValues: Values;
  readonly parameterNames: readonly string[];
  readonly secretNames: SecretNames;
  /** As written in the file, so not necessarily strings. */
  readonly stepNames: ReadonlySet<unknown>;
  readonly timeoutMs: number;
  /** The names of the enclosing plans, and last of this one. */
  readonly planStack: readonly string[];
}

export class PlanReader {
  readonly problems: PlanProblem[] = [];
  /** The sensitive parameters of each task, which must not be stored in the plan. */
  readonly secrets = new Map<Work, TaskValues['secrets']>();
  /** What must be fetched before the targets of all steps are known. */
  readonly wanted: MissingSelectorData[] = [];
  readonly #sources: PlanSources;
  readonly #nodes: readonly KnownNode[];
  readonly #selectorData: SelectorData | undefined;
  /** The parsed files by plan name. An invalid file is cached as undefined, so that its problems are reported once. */
  readonly #files = new Map<string, YamlPart | undefined>();
  readonly #hooks: ReaderHooks;
  /** By selectors, because each iteration of a loop repeats them. */
  readonly #selections = new Map<string, SelectedNodes>();
  /** Of the plans that are being read. */
  readonly #stepNames: FileScope['stepNames'][] = [];
  /** The steps inside a loop count once. */
  #stepCount = 0;
  /** Set while the sub-plan of a loop is read. */
  #loopNode: string | undefined;

  /** Without a cluster, a loop's node is the text of its selector, which need not fit the parameter's type. */
  readonly #isUnknownLoopNode = (value: unknown): boolean =>
    this.#nodes === nodesWithoutCluster && this.#loopNode !== undefined && value === this.#loopNode;

  constructor(
    sources: PlanSources,
    nodes: readonly KnownNode[],
    selectorData: SelectorData | undefined,
    hooks: ReaderHooks = {},
  ) {
    this.#hooks = hooks;
    this.#sources = sources;
    this.#nodes = nodes;
    this.#selectorData = selectorData;
  }

  /** The plan as it is written. Undefined if it cannot be read. */
  root(name: string): YamlPart | undefined {
    return this.#readFile(name, undefined);
  }

  /**
   * Reads a plan: resolves its parameters from the arguments, substitutes them into each step, parses the steps, and sorts them. Undefined
   * if the file is missing or unreadable.
   */
  readPlan(
    name: string,
    planArguments: PlanArguments,
    enclosingPlans: readonly string[],
  ): FoundPlan | undefined {
    const root = this.#readFile(name, planArguments.part);
    if (root === undefined) return undefined;
    root.reportUnknownKeys(planKeywords, (keyword) =>
      keyword === 'return' ? noExpressionsAdvice : undefined,
    );
    for (const [keyword, part] of root.fields())
      if (part.value === null && (keyword === 'timeout' || keyword === 'lockstep'))
        part.hazard(emptyKeywordMessage);
    const description = root.field('description')?.text();
    const timeoutMs = root.field('timeout')?.duration(/* minMs */ 1);
    const parameterValues = valuesOf(root, planArguments, this.#hooks.isUnknown ?? this.#isUnknownLoopNode);
    const stepsField = root.field('steps');
    const entries = stepsField?.items() ?? [];
    if (entries.length === 0)
      (stepsField ?? root).reportProblem('the plan has no steps: add them as a list under steps');
    const scope: FileScope = {
      parameterValues,
      parameterNames: namesDeclared(root),
      secretNames: secretNamesOf(root, parameterValues, planArguments.sensitive, this.#sources),
      stepNames: new Set(entries.map((entry) => entry.field('name')?.value)),
      timeoutMs: timeoutMs ?? defaultPlanTimeoutMs,
      planStack: [...enclosingPlans, name],
    };
    const items: Item[] = [];
    this.#stepNames.push(scope.stepNames);
    for (const [index, entry] of entries.entries()) {
      // `#readItem` has reported that the plan has too many steps.
      if (this.#stepCount > stepsMax) break;
      const item = this.#substituteAndRead(entry, index, scope);
      if (item !== undefined) items.push(item);
    }
    this.#stepNames.pop();
    return {
      file: root.file,
      ...(description !== undefined && { description }),
      timeoutMs,
      lockstep: root.field('lockstep')?.flag(),
      items: sortedByDependencies(items),
    };
  }

  /** `reference` is where an outer plan names this one. A missing file is reported there. */
  #readFile(name: string, reference: YamlPart | undefined): YamlPart | undefined {
    if (this.#files.has(name)) return this.#files.get(name);
    const found = isSegment(name) ? this.#sources.read(name) : undefined;
    if (found === undefined) {
      const message = `there is no plan ${forMessage(name)}`;
      if (reference === undefined) this.problems.push({ file: name, message });
      else reference.reportProblem(message);
      return undefined;
    }
    const root = parsePlanFile(found, this.problems);
    this.#files.set(name, root);
    return root;
  }

  /** Substitutes the parameters into one entry of the list of steps, and parses the result. */
  #substituteAndRead(entry: YamlPart, index: number, scope: FileScope): Item | undefined {
    const rawName = entry.field('name')?.value;
    const label = typeof rawName === 'string' ? forMessage(rawName) : index + 1;
    const original = entry.copyWith({ where: `step ${label}` });
    if (!isMap(original.value))
      return original.reportProblem('must be a map with a name, such as - name: web');
    reportEmptyKeywords(original);
    const { parameterValues, parameterNames, stepNames, secretNames } = scope;
    const value = substitute(original, parameterValues, parameterNames, stepNames, this.#isUnknownLoopNode);
    const substituted = original.copyWith({ value });
    const step = this.#hooks.step?.(substituted) ?? substituted;
    if (isCommandAnUnsetParameter(original, step)) return emptyItem(step, index);
    return this.#readItem(step, index, scope, followSecrets(original, step, secretNames, this.#sources));
  }

  /** Parses one step or sub-plan, with its dependencies. */
  #readItem(
    step: YamlPart,
    index: number,
    { timeoutMs, planStack }: FileScope,
    sensitive: SecretNames,
  ): Item | undefined {
    this.#stepCount += 1;
    if (this.#stepCount > stepsMax)
      return step.reportProblem(
        `the plan has more than ${stepsMax} steps, including those of its sub-plans: split it into several plans`,
      );
    const name = stepName(step, index + 1);
    const part = name === undefined ? step : step.copyWith({ where: `step ${name}` });
    const kind = kindOfStep(part);
    let content: Item['content'];
    if (kind === 'plan') content = this.#readSubPlan(part, planStack, sensitive);
    else if (kind !== undefined) content = this.#readDraft(part, kind, timeoutMs, sensitive);
    // A step without a valid name is dropped only now, so that the problems of its content are reported too.
    if (name === undefined) return undefined;
    const require = part.field('require')?.texts();
    // `when` has two forms: an outcome test (`smoke.failed`) decides for the whole step, and a comparison of results for each target.
    const { outcomeTests, comparisons } = readWhen(part.field('when'), this.#stepNames);
    const isLoop = kind === 'plan' && part.field('for_each') !== undefined;
    const what = kind === undefined || isLoop ? undefined : stepsWithoutTargets[kind];
    if (comparisons.length > 0 && what !== undefined) {
      part
        .field('when')
        ?.reportProblem(`a comparison cannot be used on ${what}, only on a step with targets or for_each`);
    }
    // A step uses the results of earlier steps in comparisons, and in parameters such as `url: $build.url`.
    const resultParameters = content?.kind === 'step' ? (content.draft.values ?? []) : [];
    const stepsWithUsedResults = new Set([...comparisons, ...resultParameters].map((use) => use.step));
    return {
      name,
      index,
      part,
      ...(content !== undefined && { content }),
      ...(require !== undefined && { require }),
      ...(part.field('always')?.flag() === true && { always: true }),
      when: outcomeTests,
      comparisons,
      valueSources: [...stepsWithUsedResults],
    };
  }

  #readDraft(
    step: YamlPart,
    kind: Exclude<StepKind, 'plan'>,
    timeoutMs: number,
    secretNames: SecretNames,
  ): Item['content'] {
    const { upload } = this.#sources;
    const draft = draftOf(step, kind, {
      files: upload && { sourceOf: (path) => upload(path, step.file) },
      nodes: this.#nodes,
      select: (targets) => this.#select(targets),
      // The hook is for the nodes that get orders. A plan that is compiled with it does not run, so a wait keeps its selectors.
      selectAwaited: (selectors) =>
        this.#hooks.select === undefined ? this.#select(selectors) : { ok: true, nodes: selectors },
      timeoutMs,
      // These two return a string to report a problem.
      scriptOf: (file) => this.#sources.script?.(file, step.file) ?? `there is no file ${forMessage(file)}`,
      taskOf: (name) => this.#sources.task?.(name) ?? `there is no task ${forMessage(name)}`,
      secretNames,
      keepSecret: (work, parameters) => this.secrets.set(work, parameters),
    });
    if (draft !== undefined) this.#hooks.draft?.(step, draft);
    return draft && { kind: 'step', draft };
  }

  #select(targets: readonly string[], hook = this.#hooks.select): SelectedNodes {
    const selected = hook?.(targets, this.#isLoopNode(targets)) ?? this.#selectKnownNodes(targets);
    if (!selected.ok) this.wanted.push(...selected.wanted);
    return selected;
  }

  /** `targets: $node` means that very node, even if its name could also be read as a group or an operator. */
  #isLoopNode(targets: readonly string[]): boolean {
    return targets.length === 1 && targets[0] === this.#loopNode;
  }

  #selectKnownNodes(targets: readonly string[]): SelectedNodes {
    if (this.#isLoopNode(targets)) return { ok: true, nodes: targets };
    const key = JSON.stringify(targets);
    const selected = this.#selections.get(key) ?? selectNodes(targets, this.#nodes, this.#selectorData);
    this.#selections.set(key, selected);
    return selected;
  }

  #readSubPlan(step: YamlPart, planStack: readonly string[], sensitive: SecretNames): Item['content'] {
    const part = step.field('plan');
    const name = part?.text();
    const noop = step.field('noop')?.flag() ?? false;
    const catchErrors = step.field('catch_errors')?.flag() ?? false;
    const parameters = step.field('parameters')?.fields() ?? [];
    if (part === undefined || name === undefined) return undefined;
    // Substitution leaves the marker `alreadyReported` where the outer plan has no value for a parameter.
    if (parameters.some(([, { value }]) => value === alreadyReported)) return undefined;
    if (planStack.includes(name)) {
      const cycle = [...planStack.slice(planStack.indexOf(name)), name];
      return part.reportProblem(`the plans include each other in a cycle: ${cycle.join(', ')}`);
    }
    if (planStack.length >= nestingMax)
      return part.reportProblem(`plans can be nested at most ${nestingMax} levels deep`);
    const readWith = (more: PlanArguments['values']): SubPlan | undefined => {
      const found = this.readPlan(
        name,
        { values: new Map([...parameters, ...more]), part, sensitive },
        planStack,
      );
      return (
        found && {
          items: found.items,
          noop,
          catchErrors,
          timeoutMs: found.timeoutMs,
          lockstep: found.lockstep,
        }
      );
    };
    if (step.field('for_each') !== undefined) return this.#readLoop(step, name, readWith);
    reportLoopKeywords(step);
    const group = readWith(new Map());
    return group && { kind: 'plan', group };
  }

  #readLoop(
    step: YamlPart,
    plan: string,
    readWith: (more: PlanArguments['values']) => SubPlan | undefined,
  ): Item['content'] {
    if (this.#loopNode !== undefined)
      return step
        .field('for_each')
        ?.reportProblem('cannot be used inside another for_each: use targets with concurrency here');
    const countBefore = this.#stepCount;
    const loop = readLoop(step, plan, {
      select: (selectors) =>
        this.#select(selectors, this.#hooks.selectForLoop ?? ((all) => this.#selectKnownNodes(all))),
      readFor: (parameter, node) => {
        const problemsBefore = this.problems.length;
        this.#stepCount = countBefore;
        this.#loopNode = node;
        const group = readWith(new Map([[parameter, node]]));
        this.#loopNode = undefined;
        // The other nodes would only repeat an error, or ask for the same data.
        const hasFailed =
          this.wanted.length > 0 ||
          this.problems.slice(problemsBefore).some(({ isWarning }) => isWarning !== true);
        return group === undefined || hasFailed
          ? undefined
          : { group, stepCount: this.#stepCount - countBefore };
      },
    });
    return loop && { kind: 'loop', loop };
  }
}

/** Undefined if the file is not a map in YAML. */
export const parsePlanFile = ({ file, content }: PlanFile, problems: PlanProblem[]): YamlPart | undefined => {
  const text = decodeTextFile(content);
  if (text === undefined) {
    problems.push({ file, message: `the file ${encodingProblem(content)}` });
    return undefined;
  }
  try {
    const { data, lineOf } = parseYaml(text, readUnquoted);
    const root = new YamlPart({ file, lineOf, problems }, data, /* path */ '', /* where */ '');
    if (isMap(root.value)) return root;
    return root.reportProblem(
      data === undefined ? 'the file is empty' : 'the file is not a plan: it must be a map with steps',
    );
  } catch (error) {
    if (!(error instanceof YamlError)) throw error;
    problems.push(...error.problems.map((message) => yamlProblem(file, message)));
    return undefined;
  }
};

const emptyKeywordMessage = 'has no value, so it would have no effect: give it one, or remove the keyword';

/**
 * Reports keywords whose value was probably forgotten. It takes the step before substitution, because an optional parameter may
 * legitimately leave a keyword empty.
 */
const reportEmptyKeywords = (original: YamlPart): void => {
  for (const [keyword, part] of original.fields()) {
    if (['description', 'parameters', 'arguments'].includes(keyword)) continue;
    if (part.value === null) part.hazard(emptyKeywordMessage);
    // The keys below `apply` are class names, not keywords.
    else if (keyword !== 'apply' && isMap(part.value)) reportEmptyKeywords(part);
  }
};

/** Whether the step has a command in the file, which substitution has replaced with null: an optional parameter without a value. */
const isCommandAnUnsetParameter = (original: YamlPart, substituted: YamlPart): boolean =>
  original.field('command') !== undefined &&
  isMap(substituted.value) &&
  substituted.value['command'] === null;

/** The item for a step without a command. It does nothing, but other steps may require it. */
const emptyItem = (part: YamlPart, index: number): Item | undefined => {
  const name = stepName(part, index + 1);
  if (name === undefined) return undefined;
  const require = part.field('require')?.texts();
  const { outcomeTests } = readWhen(part.field('when'), []);
  return {
    name,
    index,
    part,
    content: { kind: 'nothing' },
    ...(require !== undefined && { require }),
    when: outcomeTests,
    comparisons: [],
    valueSources: [],
  };
};

/** The YAML parser puts the line number at the start or the end of its message. */
const yamlProblem = (file: string, message: string): PlanProblem => {
  const line = /^line (\d+) |at line (\d+), column \d+$/.exec(message);
  const number = line?.[1] ?? line?.[2];
  return { file, ...(number !== undefined && { line: Number(number) }), message };
};
