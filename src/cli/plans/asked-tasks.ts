/** Where the command gets a task: on this machine, or by asking a node, which has it in its own modules or from its Puppet server. */
import { randomBytes } from 'node:crypto';
import { declareOperation, deleteOperation } from '../../client/index.ts';
import { patchTask, readTaskAnswer, taskQuestionKey } from '../../orchestration/plans/index.ts';
import type { KnownNode, TaskAnswer, TaskDescription } from '../../orchestration/plans/index.ts';
import { formatDuration } from '../../protocol/index.ts';
import { TaskLibrary, taskPlacesOf } from '../../relay/index.ts';
import type { VerbClient } from '../environment.ts';
import { hasErrorCode } from '../member-changes.ts';
import { visible } from '../output.ts';

/** `given`: the option --modulepath. */
export const ownTasks = (given: string | undefined, workingDirectory: string): TaskLibrary => {
  const { modulepath, project } = taskPlacesOf(given, workingDirectory);
  return new TaskLibrary(modulepath, project);
};

export const askTasks = async (
  client: Pick<VerbClient, 'batch' | 'await'>,
  node: string,
  task: string,
  timeoutMs: number,
): Promise<TaskAnswer> => {
  const key = taskQuestionKey(node, task, randomBytes(6).toString('hex'));
  await client.batch([declareOperation(key, { deadlineMs: timeoutMs })], { timeoutMs });
  try {
    const { futures } = await client.await({ anyOf: [[key]] }, { timeoutMs });
    const read = readTaskAnswer(futures[0]?.value ?? new Uint8Array());
    return read.ok ? read.value : { problem: read.problem };
  } catch (error) {
    if (!hasErrorCode(error, 'FUTURE_REJECTED') && !hasErrorCode(error, 'TIMED_OUT')) throw error;
    const why = `${visible(node)} is away, or its Puppet server is busy`;
    return { problem: `no answer within ${formatDuration(timeoutMs)}: ${why}; try again` };
  } finally {
    await client.batch([deleteOperation(key)], { timeoutMs }).catch(() => undefined);
  }
};

interface Asked {
  /** Those that are to run it. */
  readonly nodes: readonly string[];
  readonly known: readonly KnownNode[];
  readonly timeoutMs: number;
}

export const takersOf = (
  { nodes, known }: Omit<Asked, 'timeoutMs'>,
  kind: 'task' | 'script',
): readonly string[] => {
  const taking = new Set(known.filter(({ card }) => card?.takes.includes(kind)).map(({ name }) => name));
  return nodes.filter((node) => taking.has(node));
};

/**
 * Older relays that accept no scripts run the patch task only if the order names their version of it. Newer relays run their own version
 * anyway. Undefined if there is no such relay among the nodes, or it does not answer.
 */
export const patchOfOlderRelays = async (
  client: Pick<VerbClient, 'batch' | 'await'>,
  asked: Asked,
): Promise<TaskDescription | undefined> => {
  const older = asked.known.filter(
    ({ card }) =>
      card?.knows !== undefined &&
      card.runsOwnPatch !== true &&
      (!card.takes.includes('script') || card.signed?.includes('script') === true),
  );
  const found = await taskOfNodes(client, patchTask, { ...asked, known: older });
  return typeof found === 'string' ? undefined : found;
};

/** Or why no node can run it. */
export const taskOfNodes = async (
  client: Pick<VerbClient, 'batch' | 'await'>,
  name: string,
  { nodes, known, timeoutMs }: Asked,
): Promise<TaskDescription | string> => {
  const [node] = takersOf({ nodes, known }, 'task');
  if (node === undefined) return `no node takes the task ${name}`;
  const { task, problem = '' } = await askTasks(client, node, name, timeoutMs);
  return task ?? `${visible(node)}: ${problem}`;
};
