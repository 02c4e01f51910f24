/**
 * Compiles a plan from its source, with its parameters and targets filled in.
 *
 * The compiler is pure, and cannot fetch anything. So it runs in a loop: each attempt reveals missing tasks, or data that node
 * selectors need (`wanted`), such as groups and PuppetDB answers. These are fetched, and the plan is compiled again.
 */
import { basename } from 'node:path';
import {
  compilePlan,
  nodesWithoutCluster,
  type CompiledPlan,
  type SelectorData,
  type PlanContext,
  type PlanSources,
} from '../../plans/language/index.ts';
import { knownTaskOf } from '../../plans/records/index.ts';
import {
  planProblemText,
  type KnownNode,
  type ParameterValue,
  type Plan,
  type ScriptWork,
  type TaskDescription,
  type TaskWork,
} from '../../plans/model/index.ts';
import { checksumOf } from '../../work/index.ts';
import type { OfflineContext, OperationContext } from '../context.ts';
import { compileError } from '../errors.ts';
import { knownNodes, refuseUnfitNodes } from '../nodes/known-nodes.ts';
import { fetchSelectorData } from '../nodes/selection.ts';
import { fetchTaskFromNodes } from '../work/asked-tasks.ts';
import type { OpenedPlan, TaskFinder } from './plan-source.ts';
import { normalizeWindowsScript } from './script-files.ts';
import type { Payload } from '../work/payload.ts';

export interface PlanRequest {
  /** A name or a path, as the plan source understands it. */
  readonly plan: string;
  /** Strings are converted to the types that the plan declares. */
  readonly parameters?: Readonly<Record<string, ParameterValue>>;
}

export interface PlanToRun {
  readonly plan: Plan;
  /** All nodes of the cluster. Empty without a cluster. */
  readonly known: readonly KnownNode[];
  /** The compiler's warnings, which have also gone to `notify`. */
  readonly warnings: readonly string[];
  /** What is to be sent to the nodes of a step. */
  readonly payloadOf: (work: ScriptWork | TaskWork) => Payload;
}

/** What the compiler has asked for during one attempt. */
interface SourceReads {
  /** The tasks that are not in the local modules, and about which no node has been asked yet. */
  readonly missingTasks: Set<string>;
  readonly filesByChecksum: Map<string, Uint8Array>;
  /** The permission bits of task files, by a path that starts with the module's name. */
  readonly modes: Map<string, number>;
}

interface Attempt extends SourceReads {
  readonly result: CompiledPlan;
}

/** Sources and nodes return a message in place of a script or task that they cannot provide. */
type ErrorMessage = string;
const isErrorMessage = (value: unknown): value is ErrorMessage => typeof value === 'string';

/** Compiles one plan as often as needed. The caller adds what it has fetched to the two public fields. */
class PlanCompiler {
  readonly tasksFromNodes = new Map<string, TaskDescription | ErrorMessage>();
  selectorData: SelectorData = {};
  readonly #source: OperationContext['source'];
  readonly #opened: OpenedPlan;
  readonly #parameters: PlanContext['parameters'];
  readonly #nodes: PlanContext['nodes'];
  /** Loaded only if the plan uses a task. */
  #localTasks: TaskFinder | undefined;

  constructor(
    source: OperationContext['source'],
    { plan, parameters }: Required<PlanRequest>,
    nodes: PlanContext['nodes'],
  ) {
    this.#source = source;
    this.#opened = source.open(plan);
    this.#parameters = parameters;
    this.#nodes = nodes;
  }

  compile(): Attempt {
    const reads: SourceReads = { missingTasks: new Set(), filesByChecksum: new Map(), modes: new Map() };
    const result = compilePlan(this.#sourcesRecordingTo(reads), this.#opened.name, {
      parameters: this.#parameters,
      nodes: this.#nodes,
      further: this.selectorData,
    });
    return { ...reads, result };
  }

  #sourcesRecordingTo({ missingTasks, filesByChecksum, modes }: SourceReads): PlanSources {
    const opened = this.#opened;
    return {
      encryptsSecrets: true,
      fromFiles: this.#source.fromFiles,
      fromParamsFile: this.#source.fromParamsFile,
      read: (plan) => opened.read(plan),
      script: (path, planFile) => {
        const script = opened.script(path, planFile);
        if (isErrorMessage(script)) return script;
        const content = normalizeWindowsScript(path, script);
        if (isErrorMessage(content)) return content;
        const sum = checksumOf(content);
        filesByChecksum.set(sum, content);
        return { name: basename(path), sum };
      },
      upload: (path, planFile) =>
        opened.upload?.(path, planFile) ?? `${path} cannot be read, because the plan source has no files`,
      // Uses a node's description if there is one, and otherwise the local modules.
      task: (name) => {
        this.#localTasks ??= this.#source.tasks();
        const nodeAnswer = this.tasksFromNodes.get(name);
        if (nodeAnswer !== undefined && !isErrorMessage(nodeAnswer))
          return knownTaskOf(name, this.#localTasks.withAliases(name, nodeAnswer));
        const localAnswer = this.#localTasks.find(name);
        if (isErrorMessage(localAnswer)) {
          if (isErrorMessage(nodeAnswer)) return `${localAnswer}; ${nodeAnswer}`;
          missingTasks.add(name);
          return localAnswer;
        }
        for (const content of localAnswer.files.values()) filesByChecksum.set(checksumOf(content), content);
        for (const [path, mode] of localAnswer.modes) modes.set(path, mode);
        return localAnswer;
      },
    };
  }
}

/**
 * Compiles the plan, and refuses it if a target cannot do its work. In an offline context, each selector stands for one placeholder node.
 */
export const preparePlan = async (
  context: OperationContext | OfflineContext,
  { plan, parameters = {} }: PlanRequest,
  skippedIn: (compiled: Plan) => readonly string[] = () => [],
): Promise<PlanToRun> => {
  const { source, notify } = context;
  const cluster = context.client === undefined ? undefined : context;
  const allNodes = cluster === undefined ? [] : await knownNodes(cluster.client, cluster.timeoutMs);
  const selectableNodes = cluster === undefined ? nodesWithoutCluster : allNodes;
  const compiler = new PlanCompiler(source, { plan, parameters }, selectableNodes);

  let attempt = compiler.compile();
  while (needsMoreData(attempt)) {
    await Promise.all(
      [...attempt.missingTasks].map(async (task) => {
        compiler.tasksFromNodes.set(task, await askNodesForTask(cluster, task, allNodes));
      }),
    );
    if (cluster !== undefined && !attempt.result.ok)
      compiler.selectorData = await fetchSelectorData(cluster, compiler.selectorData, attempt.result.wanted);
    attempt = compiler.compile();
  }

  const { result } = attempt;
  if (!result.ok) throw compileError(result.problems);
  const warnings = result.warnings.map(planProblemText);
  for (const text of warnings) notify({ kind: 'plan_warning', text });
  if (cluster !== undefined) refuseUnfitNodes(result.plan, allNodes, skippedIn(result.plan));
  return {
    plan: result.plan,
    known: allNodes,
    warnings,
    payloadOf: (work) => ({ ...filesToSend(work, attempt), secrets: result.secrets.get(work) ?? {} }),
  };
};

const needsMoreData = ({ missingTasks, result }: Attempt): boolean =>
  missingTasks.size > 0 || (!result.ok && result.wanted.length > 0);

const askNodesForTask = async (
  cluster: OperationContext | undefined,
  task: string,
  allNodes: readonly KnownNode[],
): Promise<TaskDescription | ErrorMessage> => {
  if (cluster === undefined) return 'no node was asked';
  return fetchTaskFromNodes(cluster, task, { known: allNodes, nodes: allNodes.map(({ name }) => name) });
};

const filesToSend = (
  work: ScriptWork | TaskWork,
  { filesByChecksum, modes }: SourceReads,
): Pick<Payload, 'files' | 'modes'> => {
  const checksumsByFile = work.kind === 'script' ? { [work.name]: work.sum } : work.sums;
  const files = new Map<string, Uint8Array>();
  for (const [file, checksum] of Object.entries(checksumsByFile)) {
    const content = filesByChecksum.get(checksum);
    // A file that was not read locally is not sent, because the nodes have it in their own modules.
    if (content !== undefined) files.set(file, content);
  }
  return work.kind === 'task' ? { files, modes } : { files };
};
