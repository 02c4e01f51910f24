/** The keys of questions to a node or to PuppetDB. They look like results of orders, with a `~` that no run has in its id. */
import { orderKey, orderPartOf, orderResultKey } from './orders.ts';

/** What somebody who looks at an order's output asks for. */
export interface WantedOutput {
  /** The key of the order. */
  readonly order: string;
  /** The place of the first byte. */
  readonly from: number;
  /** A task's result as JSON, instead of what it has printed. Only for an outcome with `isResultOnNode`. */
  readonly isResult?: true;
}

/**
 * Whoever looks at the output of an order declares this future, and the node resolves it with an `OutputPart`. It looks like the result of an
 * order, because policies let nodes write these. `viewer` is unique for each one who looks at it.
 */
export const outputPartKey = ({ order, from, isResult }: WantedOutput, viewer: string): string => {
  const { node = '', run = '', name = '' } = orderPartOf(order) ?? {};
  return orderResultKey(orderKey(node, `${run}~${viewer}`, `${name}~${isResult === true ? 'r' : ''}${from}`));
};

/** The reverse. Undefined for all other keys. */
export const outputPartOf = (key: string): WantedOutput | undefined => {
  const [, start, run, name, result, from] =
    /^(nodes\/[^/]+\/orders)\/([^/~]+)~[^/~]+\/([^/~]+)~(r?)(\d{1,15})\/result$/.exec(key) ?? [];
  if (start === undefined) return undefined;
  return { order: `${start}/${run}/${name}`, from: Number(from), ...(result === 'r' && { isResult: true }) };
};

const tasksOf = 'tasks';
/** In place of the name of a task: all of them. */
export const allTasks = 'all';

/** Whoever wants to know about a task of a node declares this future, and the node resolves it with a `TaskAnswer`. */
export const taskQuestionKey = (node: string, task: string, viewer: string): string =>
  orderResultKey(orderKey(node, `${tasksOf}~${viewer}`, task === allTasks ? '~' : task));

/**
 * A question to PuppetDB, in its own language. `futurestore puppetdb` answers it with `ChosenNodes`. Both look like results of orders, so
 * that those who may give orders may ask, and what is left is tidied up. No node has the name `~`.
 */
export const puppetDbQueryKey = (asker: string): string =>
  orderResultKey(orderKey('~', `puppetdb~${asker}`, 'query'));

/** Undefined if the key is not that of a question. */
export const puppetDbAnswerKey = (query: string): string | undefined => {
  const [, start] = /^(nodes\/~\/orders\/puppetdb~[^/]+)\/query\/result$/.exec(query) ?? [];
  return start === undefined ? undefined : orderResultKey(`${start}/answer`);
};

/** The name of the task. Undefined for all other keys. */
export const taskAskedBy = (key: string): string | undefined => {
  const name = /^nodes\/[^/]+\/orders\/tasks~[^/~]+\/([^/]+)\/result$/.exec(key)?.[1];
  return name === '~' ? allTasks : name;
};
