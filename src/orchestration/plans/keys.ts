/** The keys of plans and of orders. */

/** Matches the runs of all plans, and nothing else. */
export const planRunsPattern = 'plans/*/runs/*';

/** `run` is unique among all plans, since the orders of a run are found by it. */
export const planRunKey = (plan: string, run: string): string => `plans/${plan}/runs/${run}`;

/** Pending for as long as the run goes on. Whoever resolves it first decides how the run has ended: also a person who cancels it. */
export const planResultKey = (plan: string, run: string): string => resultKeyOfRun(planRunKey(plan, run));

/** The same, from the key of the run. */
export const resultKeyOfRun = (run: string): string => `${run}/result`;

/** A person resolves it to approve the step, or rejects it with the reason. */
export const approvalKey = (plan: string, run: string, step: string): string =>
  `${planRunKey(plan, run)}/approvals/${step}`;

/** Matches all schedules, and nothing else. Only operators may write them. */
export const schedulesPattern = 'schedules/*';

/** Says which plan begins when. */
export const scheduleKey = (name: string): string => `schedules/${name}`;

/** What has become of the schedule, from its key. */
export const stateKeyOfSchedule = (schedule: string): string => `${schedule}/state`;

/** What the relay of a node says about itself. */
export const nodeCardKey = (node: string): string => `nodes/${node}/relay`;

/** The classes of its Puppet, as the module tells them after an ordinary run. */
export const nodeClassesKey = (node: string): string => `nodes/${node}/classes`;

/** A selection of nodes to which somebody has given a name. */
export const groupKey = (name: string): string => `groups/${name}`;

/** `run` is the plan's run, or the id of the command that gave the order. `order` is unique in it. */
export const orderKey = (node: string, run: string, order: string): string =>
  `nodes/${node}/orders/${run}/${order}`;

/**
 * Declared by the node when it begins, and resolved with how it went. Whoever resolves it first decides: so an order is cancelled by
 * resolving it. A node does only what has an order without a result.
 */
export const orderResultKey = (order: string): string => `${order}/result`;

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
  const [nodes = '', node = '', orders = '', run = '', name = ''] = order.split('/');
  return orderResultKey(
    `${nodes}/${node}/${orders}/${run}~${viewer}/${name}~${isResult === true ? 'r' : ''}${from}`,
  );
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

/** One part of a `StoredPackage`, the first with the number 0. All agents of usual policies can read `shared/**`. */
export const packagePartKey = (digest: string, part: number): string =>
  `shared/futurestore/packages/${digest}/${part}`;

/** Matches all orders of one run, and their results. */
export const ordersOfRunPattern = (run: string): string => `nodes/*/orders/${run}/**`;

/** What a key has to do with the run of a plan. */
export type RunPart =
  | { readonly kind: 'run'; readonly plan: string; readonly run: string }
  | { readonly kind: 'result'; readonly plan: string; readonly run: string }
  | { readonly kind: 'approval'; readonly plan: string; readonly run: string; readonly step: string }
  /** `order` is the key of the order, also for its result. */
  | { readonly kind: 'order' | 'order_result'; readonly run: string; readonly order: string };

/** The reverse of the functions above. Undefined for all other keys. */
export const runPartOf = (key: string): RunPart | undefined => {
  const [root, first = '', kind, run = '', part, last, ...more] = key.split('/');
  if (more.length > 0 || run === '') return undefined;
  if (root === 'plans' && kind === 'runs') {
    if (part === undefined) return { kind: 'run', plan: first, run };
    if (part === 'result' && last === undefined) return { kind: 'result', plan: first, run };
    if (part === 'approvals' && last !== undefined) return { kind: 'approval', plan: first, run, step: last };
  }
  if (root === 'nodes' && kind === 'orders' && part !== undefined) {
    if (last === undefined) return { kind: 'order', run, order: key };
    if (last === 'result') return { kind: 'order_result', run, order: key.slice(0, -'/result'.length) };
  }
  return undefined;
};
