/**
 * Asks nodes for their current task definitions. A schedule stores the tasks as they were when it was added, and a module update
 * changes them.
 */
import { readTaskAnswer } from '../../plans/records/index.ts';
import { taskQuestionKey } from '../../../protocol/keys/index.ts';
import type { Plan, TaskDescription } from '../../plans/model/index.ts';
import { sleep } from '../runtime/coroutines.ts';
import type { Coroutine } from '../runtime/driver.ts';
import type { Actor } from '../runtime/rights.ts';
import type { StoreClient } from '../runtime/store-client.ts';

/** A relay that is connected answers within a second, unless it has to ask its Puppet server. */
const answerWithinMs = 10_000;
const pollEachMs = 100;
/** How many nodes are tried for each task. Each offline one delays the run by `answerWithinMs`. */
const nodesAskedMax = 3;

/** Asks the first targets of each task in the plan, until one answers. Tasks without an answer are omitted. */
export function* currentTasks(
  store: StoreClient,
  actor: Actor,
  { steps }: Plan,
): Coroutine<ReadonlyMap<string, TaskDescription>> {
  const nodesByTask = new Map<string, readonly string[]>();
  for (const { work, targets } of steps)
    if (work.kind === 'task' && targets.length > 0)
      nodesByTask.set(work.name, targets.slice(0, nodesAskedMax));
  const tasks = new Map<string, TaskDescription>();
  for (const [task, nodes] of nodesByTask)
    for (const node of nodes) {
      // 'schedules' names the asker, so that this question does not collide with a user's.
      const description = yield* askNode(store, actor, taskQuestionKey(node, task, 'schedules'));
      if (description === undefined) continue;
      tasks.set(task, description);
      break;
    }
  return tasks;
}

/** Declaring the key is the question, and the node resolves it. Undefined if the node does not describe the task in time. */
function* askNode(store: StoreClient, actor: Actor, key: string): Coroutine<TaskDescription | undefined> {
  const declaration = yield* store.write(actor, [
    { kind: 'declare', key, preconditions: {}, renew: true, deadlineMs: answerWithinMs, tied: false },
  ]);
  if (declaration.kind !== 'written') return undefined;
  let [answer] = yield* store.list(key);
  // The loop ends at the future's deadline at the latest, when the store rejects it.
  while (answer?.state === 'pending') {
    yield* sleep(pollEachMs);
    [answer] = yield* store.list(key);
  }
  yield* store.write(actor, [{ kind: 'delete', key, preconditions: {} }]);
  if (answer?.value === undefined) return undefined;
  const parsed = readTaskAnswer(answer.value);
  return parsed.ok ? parsed.value.task : undefined;
}
