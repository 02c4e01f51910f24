/**
 * The keys by which a client asks a node or PuppetDB for information.
 *
 * They have the form of order results, because policies already let clients and nodes write those. A `~`, which no real run id contains,
 * tells them apart. ID is unique for the client that asks.
 *
 *     nodes/NODE/orders/RUN~ID/ORDER~OFFSET/result   an order's output; with `r` before the offset, its task's result
 *     nodes/NODE/orders/tasks~ID/TASK/result         a task's description; with `~` as TASK, the list of all tasks
 *     nodes/~/orders/puppetdb~ID/query/result        a PuppetDB query
 *     nodes/~/orders/puppetdb~ID/answer/result       its answer
 */
import { orderKey, parseOrderKey, orderResultKey } from './orders.ts';

/** A request for a part of an order's output. */
export interface WantedOutput {
  /** The key of the order. */
  readonly order: string;
  /** The offset of the first byte. */
  readonly from: number;
  /** Asks for a task's JSON result instead of its output. Only for a result that was kept on the node. */
  readonly isResult?: true;
}

/** A client declares this future, and the node resolves it with the requested part of the output. */
export const outputPartKey = ({ order, from, isResult }: WantedOutput, askerId: string): string => {
  const { node = '', run = '', name = '' } = parseOrderKey(order) ?? {};
  const resultMarker = isResult === true ? 'r' : '';
  return orderResultKey(orderKey(node, `${run}~${askerId}`, `${name}~${resultMarker}${from}`));
};

/** Matches, for example, `nodes/web1/orders/run7~a1b2/deploy.1~4096/result`. */
const outputPartPattern =
  /^(?<prefix>nodes\/[^/]+\/orders)\/(?<run>[^/~]+)~[^/~]+\/(?<name>[^/~]+)~(?<resultMarker>r?)(?<from>\d{1,15})\/result$/;

/** Parses an `outputPartKey`. Undefined for all other keys. */
export const parseOutputPartKey = (key: string): WantedOutput | undefined => {
  const groups = outputPartPattern.exec(key)?.groups;
  if (groups === undefined) return undefined;
  const { prefix, run, name, resultMarker, from } = groups;
  return {
    order: `${prefix}/${run}/${name}`,
    from: Number(from),
    ...(resultMarker === 'r' && { isResult: true }),
  };
};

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
