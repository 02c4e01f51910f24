/** Asks nodes about tasks, which they have in their own modules or get from their Puppet server. */
import { randomBytes } from 'node:crypto';
import { declareOperation, deleteOperation } from '../../../client/index.ts';
import { escapeForTerminal } from '../../../lib/text/index.ts';
import { formatDuration, hasErrorCode } from '../../../protocol/index.ts';
import { nodeOfKey, taskQuestionKey } from '../../../protocol/keys/index.ts';
import { readTaskAnswer, type TaskAnswer } from '../../plans/records/index.ts';
import type { TaskDescription } from '../../plans/model/index.ts';
import { connectionsPattern, offlineNodes } from '../../waits/index.ts';
import type { OperationContext, StoreClient } from '../context.ts';
import type { Targets } from '../nodes/targets.ts';
import { listAll } from '../reads.ts';

/** Asks by declaring a key, which the node's relay resolves with its answer. */
export const askNodeAboutTask = async (
  client: Pick<StoreClient, 'batch' | 'await'>,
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
    const why = `${escapeForTerminal(node)} is offline, or its Puppet server is busy`;
    return { problem: `no answer within ${formatDuration(timeoutMs)}: ${why}; try again` };
  } finally {
    await client.batch([deleteOperation(key)], { timeoutMs }).catch(() => undefined);
  }
};

type AskContext = Pick<OperationContext, 'client' | 'timeoutMs'>;

/** The chosen `nodes` whose relays accept this kind of work, according to their records in `known`. */
export const nodesAccepting = ({ nodes, known }: Targets, kind: 'task' | 'script'): readonly string[] => {
  const accepting = new Set(
    known.filter(({ nodeRecord }) => nodeRecord?.takes.includes(kind)).map(({ name }) => name),
  );
  return nodes.filter((node) => accepting.has(node));
};

/** Asks one of the nodes that accept tasks, if possible a connected one. Undefined if none accepts them. */
export const askAnyNodeAboutTask = async (
  { client, timeoutMs }: AskContext,
  targets: Targets,
  task: string,
): Promise<(TaskAnswer & { readonly node: string }) | undefined> => {
  const candidates = nodesAccepting(targets, 'task');
  const connections = candidates.length > 1 ? await listAll(client, connectionsPattern, { timeoutMs }) : [];
  const offline = offlineNodes(connections);
  const nodesWithConnectionRecord = new Set(connections.map(({ key }) => nodeOfKey(key)));
  const isConnected = (name: string): boolean => nodesWithConnectionRecord.has(name) && !offline.has(name);
  const node = candidates.find(isConnected) ?? candidates[0];
  if (node === undefined) return undefined;
  const answer = await askNodeAboutTask(client, node, task, timeoutMs);
  return { ...answer, node };
};

/** Asks a node to describe the task. Returns an error message if that fails. */
export const fetchTaskFromNodes = async (
  context: AskContext,
  name: string,
  targets: Targets,
): Promise<TaskDescription | string> => {
  const answer = await askAnyNodeAboutTask(context, targets, name);
  if (answer === undefined) return `no node accepts the task ${name}`;
  return answer.task ?? `${escapeForTerminal(answer.node)}: ${answer.problem ?? ''}`;
};
