/** Turns a request to run a Puppet task into the work of an order. A payload is the files and secrets that are sent with it. */
import {
  knownTaskOf,
  taskValues,
  taskWorkOf,
  valueOfText,
  withSecrets,
  type KnownTask,
  type TaskFacts,
  type TaskParameter,
} from '../../plans/records/index.ts';
import type { ParameterValue, TaskWork } from '../../plans/model/index.ts';
import { warn } from '../context.ts';
import type { OperationContext } from '../context.ts';
import { OrchestrationError } from '../errors.ts';
import { refuseOldRelays } from '../nodes/known-nodes.ts';
import type { Targets } from '../nodes/targets.ts';
import { nodesAccepting, fetchTaskFromNodes } from './asked-tasks.ts';
import { sendPayload } from './sent-work.ts';
import type { Payload } from './payload.ts';

export interface TaskArgument {
  readonly value: ParameterValue;
  /** Written as `name=text`, so the parameter's type decides whether it is JSON. */
  readonly isBare?: true;
  /** Read from a file or a pipe, which is how users pass a secret, so it is encrypted. */
  readonly isFromFile?: true;
}

export interface TaskRequest {
  readonly name: string;
  /** The arguments as the user entered them, by parameter name. */
  readonly typed: ReadonlyMap<string, TaskArgument>;
  /** The parameters to treat as if the task had marked them as sensitive. */
  readonly sensitive?: readonly string[];
  readonly noop: boolean;
}

/** The functions that look up a task return a string if they fail. */
const isProblem = (lookup: unknown): lookup is string => typeof lookup === 'string';

const prefersLocalCopy = (targets: Targets): boolean => {
  // A node that accepts scripts also accepts a task's files.
  const canSendFiles = nodesAccepting(targets, 'script').length > 0;
  const canAskNode = nodesAccepting(targets, 'task').length > 0;
  return canSendFiles || !canAskNode;
};

/** Chooses between the caller's local copy of the task, whose files are sent along, and the nodes' own, which one of them describes. */
const findTask = async (
  context: OperationContext,
  name: string,
  targets: Targets,
): Promise<{ readonly task: KnownTask; readonly payload: Payload }> => {
  const library = context.source.tasks();
  const localTask = library.find(name);
  if (prefersLocalCopy(targets) && !isProblem(localTask))
    return { task: localTask, payload: { files: localTask.files, modes: localTask.modes } };

  const lookupError = (nodeProblem: string): OrchestrationError =>
    new OrchestrationError(
      'invalid_request',
      isProblem(localTask) ? `${localTask}; ${nodeProblem}` : nodeProblem,
    );
  refuseOldRelays(targets.nodes, targets.known);
  const description = await fetchTaskFromNodes(context, name, targets);
  if (isProblem(description)) throw lookupError(description);
  // The local modules may define Puppet type aliases that the node's description lacks.
  const nodeTask = knownTaskOf(name, library.withAliases(name, description));
  if (isProblem(nodeTask)) throw lookupError(nodeTask);
  return { task: nodeTask, payload: { files: new Map() } };
};

/** Converts an argument to its parameter's type. */
const valueOf = (parameter: TaskParameter | undefined, { value, isBare }: TaskArgument): ParameterValue => {
  if (typeof value !== 'string') return value;
  // The text of `name=text` is read as JSON if that fits the type.
  if (isBare === true) return valueOfText(parameter, value);
  // Any other string, such as a file's content, stays a string if that fits the type, because a password can look like a number.
  return parameter === undefined ? value : parameter.type.ofText(value);
};

/** Whether the request asks for a parameter's encryption. */
const secrecyIn = (
  { typed, sensitive = [] }: TaskRequest,
  { name: task, parameters: declared }: TaskFacts,
): ((name: string) => boolean) => {
  const known = [...(declared ?? typed).keys()];
  // A misspelt name would leave the password unprotected. It is not quoted, because it could be the password itself.
  if (!sensitive.every((name) => known.includes(name)))
    throw new OrchestrationError(
      'invalid_request',
      `--sensitive needs the name of a parameter of ${task}, which has ${known.join(', ') || 'none'}`,
    );
  return (name) => sensitive.includes(name) || typed.get(name)?.isFromFile === true;
};

/** Validates the arguments, stores the task's files and secrets for the nodes, and returns the work. */
export const taskWorkFor = async (
  context: OperationContext,
  request: TaskRequest,
  targets: Targets,
): Promise<TaskWork> => {
  const { task, payload } = await findTask(context, request.name, targets);
  const { facts: metadata } = task;
  const values = Object.fromEntries(
    [...request.typed].map(([name, argument]) => [name, valueOf(metadata.parameters?.get(name), argument)]),
  );
  const checked = taskValues(metadata, values);
  const { problems, warnings } = checked;
  if (problems.length > 0) throw new OrchestrationError('invalid_request', problems.join('; '));
  if (request.noop && !metadata.supportsNoop)
    throw new OrchestrationError(
      'invalid_request',
      `the task ${metadata.name} does not support --noop: its metadata has no supports_noop`,
    );
  const { parameters, secrets } = withSecrets(checked, secrecyIn(request, metadata));
  for (const warning of warnings)
    warn(context, `${warning}. A number stays a string unless it is written as name:=4`);
  return sendPayload(context, taskWorkOf(task, parameters), { ...payload, secrets }, targets);
};
