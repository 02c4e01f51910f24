/**
 * The keys by which a client asks a node or PuppetDB for information.
 *
 * They have the form of order results, because policies already let clients and nodes write those. A `~`, which no real run id contains,
 * tells them apart. ID is unique for the client that asks.
 *
 *     nodes/NODE/orders/tasks~ID/TASK/result         a task's description; with `~` as TASK, the list of all tasks
 *     nodes/~/orders/puppetdb~ID/query/result        a PuppetDB query
 *     nodes/~/orders/puppetdb~ID/answer/result       its answer
 */
import { orderKey, orderResultKey } from './orders.ts';

const taskRunPrefix = 'tasks';
/** Used instead of a task's name to list all tasks. */
export const allTasks = 'all';

/** A client declares this future to ask about a node's task, and the node resolves it with a `TaskAnswer`. */
export const taskQuestionKey = (node: string, task: string, askerId: string): string =>
  orderResultKey(orderKey(node, `${taskRunPrefix}~${askerId}`, task === allTasks ? '~' : task));

/** The name of the task in a `taskQuestionKey`. Undefined for all other keys. */
export const taskOfQuestionKey = (key: string): string | undefined => {
  const name = /^nodes\/[^/]+\/orders\/tasks~[^/~]+\/([^/]+)\/result$/.exec(key)?.[1];
  return name === '~' ? allTasks : name;
};

/**
 * A PQL query, which `futurestore puppetdb` answers with `ChosenNodes`. Both keys look like order results, so anyone who may issue
 * orders may ask, and leftovers are cleaned up. No node is called `~`.
 */
export const puppetDbQueryKey = (askerId: string): string =>
  orderResultKey(orderKey('~', `puppetdb~${askerId}`, 'query'));

/** The key of the answer to a `puppetDbQueryKey`. Undefined for all other keys. */
export const puppetDbAnswerKey = (query: string): string | undefined => {
  const [, prefix] = /^(nodes\/~\/orders\/puppetdb~[^/]+)\/query\/result$/.exec(query) ?? [];
  return prefix === undefined ? undefined : orderResultKey(`${prefix}/answer`);
};
