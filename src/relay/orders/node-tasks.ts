/** The tasks that a node can run: those of its own modules, and those of its Puppet server. */
import { existsSync } from 'node:fs';
import { resolveOperation } from '../../client/index.ts';
import type { SubscriptionEvent } from '../../client/index.ts';
import { errorMessage } from '../../lib/values/index.ts';
import {
  recordContentType,
  writeTaskAnswer,
  type TaskAnswer,
} from '../../orchestration/plans/records/index.ts';
import { answerAboutTask, TaskLibrary } from '../../orchestration/work/index.ts';
import type { TaskPlaces } from '../../orchestration/work/index.ts';
import type { Operation } from '../../protocol/index.ts';
import { taskOfQuestionKey } from '../../protocol/keys/index.ts';
import { PuppetConnection } from './puppet-connection.ts';
import { PuppetServer } from './puppet-server.ts';
import type { ModuleFile } from './puppet-server.ts';
import type { PuppetSettings } from './puppet-settings.ts';
import type { OrderSettings } from './settings.ts';

export class NodeTasks {
  readonly #localTasks: TaskLibrary;
  readonly #server: PuppetServer | undefined;

  /** `puppetSettings` is undefined if there is no Puppet. */
  constructor({ modulepath, project }: TaskPlaces, puppetSettings: PuppetSettings | undefined) {
    this.#localTasks = new TaskLibrary(modulepath, project);
    // A node without a certificate has no Puppet server.
    const hasServer =
      puppetSettings !== undefined &&
      existsSync(puppetSettings.hostcert) &&
      existsSync(puppetSettings.localcacert);
    this.#server = hasServer ? new PuppetServer(new PuppetConnection(puppetSettings)) : undefined;
  }

  /** Describes the task, or says why the node cannot run it. */
  answer(name: string, signal: AbortSignal): Promise<TaskAnswer> {
    const server = this.#server;
    return answerAboutTask(
      name,
      this.#localTasks,
      server && { task: (task) => server.task(task, signal), tasks: () => server.tasks(signal) },
    );
  }

  /** Fetches those of the `wanted` files that the Puppet server has for a task. Paths start with the module's name. */
  async files(
    task: string,
    wanted: ReadonlySet<string>,
    signal: AbortSignal,
  ): Promise<ReadonlyMap<string, ModuleFile>> {
    return (await this.#server?.files(task, wanted, signal)) ?? new Map();
  }
}

interface QuestionsOptions {
  readonly write: (operation: Operation) => Promise<unknown>;
  /** Undefined: this node accepts no tasks. */
  readonly tasks: () => Promise<NodeTasks | undefined>;
  readonly signal: AbortSignal;
}

/** Describes tasks to clients that are about to order one. A question is a pending future, which this class resolves. */
export class TaskQuestions {
  readonly #options: QuestionsOptions;

  constructor(options: QuestionsOptions) {
    this.#options = options;
  }

  /** Handles an event of the subscription to the node's orders. Returns whether it was about a question. */
  handleEvent(event: SubscriptionEvent): boolean {
    if (event.kind !== 'future' && event.kind !== 'deleted') return false;
    const name = taskOfQuestionKey(event.key);
    if (name === undefined) return false;
    if (event.kind === 'future' && event.future.state === 'pending')
      // A failure can be ignored: the client times out.
      this.#answer(event.key, name, event.future.revision).catch(() => undefined);
    return true;
  }

  async #answer(key: string, name: string, ifRevision: number): Promise<void> {
    const { write } = this.#options;
    const answer = await this.#describeTask(name);
    await write(
      resolveOperation(key, writeTaskAnswer(answer), { contentType: recordContentType, ifRevision }),
    );
  }

  async #describeTask(name: string): Promise<TaskAnswer> {
    const { tasks, signal } = this.#options;
    try {
      const nodeTasks = await tasks();
      const answer = await nodeTasks?.answer(name, signal);
      return answer ?? { problem: 'this node does not accept tasks' };
    } catch (error) {
      return { problem: errorMessage(error) };
    }
  }
}

/** Where this node has its modules. The relay's setting overrides Puppet's. */
export const modulePath = (
  settings: OrderSettings | undefined,
  puppetSettings: PuppetSettings | undefined,
): readonly string[] =>
  (settings?.modulepath ?? puppetSettings?.modulepath ?? '')
    .split(':')
    .filter((directory) => directory !== '');
