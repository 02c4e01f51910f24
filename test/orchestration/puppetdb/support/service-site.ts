/** The question service between an in-memory PuppetDB and store, in virtual time. */
import { onTestFinished, vi } from 'vitest';
import { QuestionService, type PuppetDbRequest } from '../../../../src/orchestration/puppetdb/index.ts';
import type { QuestionServiceOptions } from '../../../../src/orchestration/puppetdb/question-service.ts';
import type { Source } from '../../../../src/orchestration/reruns/index.ts';
import {
  MemoryPuppetDb,
  secret,
  type DraftQuestion,
  type RunOptions,
} from '../../reruns/support/memory-puppet-db.ts';
import { ServiceStore, sleep } from './service-store.ts';

export const pass = (seconds: number): Promise<unknown> => vi.advanceTimersByTimeAsync(seconds * 1000);

/** Like `pass`, but the service sleeps through most of it. */
export const skip = (seconds: number): Promise<unknown> => {
  vi.setSystemTime(Date.now() + (seconds - 3) * 1000);
  return pass(3);
};

export class ServiceSite {
  readonly puppetDb = new MemoryPuppetDb();
  readonly store = new ServiceStore();
  readonly warnings: string[] = [];
  /** Is awaited before PuppetDB gets a request. */
  beforeRequest: (request: PuppetDbRequest) => unknown = () => undefined;
  #services: AbortController[] = [];

  constructor() {
    vi.useFakeTimers({ toFake: ['setTimeout', 'Date'] });
    onTestFinished(() => {
      this.stop();
      vi.useRealTimers();
    });
  }

  /** Starts one more service. */
  async start(
    questions: readonly DraftQuestion[] = [],
    options: Partial<QuestionServiceOptions> = {},
  ): Promise<void> {
    for (const question of questions) this.store.ask(question);
    const stop = new AbortController();
    this.#services.push(stop);
    void new QuestionService({
      client: this.store.client,
      send: async (request) => {
        await this.beforeRequest(request);
        return this.puppetDb.answer(request);
      },
      secret,
      queriesPerMinute: 600,
      recheckMs: 300_000,
      monotonicMs: () => Date.now(),
      sleep: (delayMs, signal) => sleep(delayMs).then(() => signal.throwIfAborted()),
      logger: { warn: (_, message) => void this.warnings.push(message) },
      ...options,
    }).run(stop.signal);
    await pass(3);
  }

  stop(): void {
    for (const service of this.#services.splice(0)) service.abort();
  }

  /** A Puppet run that exports a `Member`, whose parts arrive two seconds apart. */
  async run(node: string, value: string | undefined, options: RunOptions = {}): Promise<void> {
    this.puppetDb.storeFacts(node, Date.now(), options);
    await pass(2);
    this.puppetDb.storeCatalog(node, value === undefined ? {} : { Member: value }, Date.now());
    await pass(2);
    this.puppetDb.storeReport(node, Date.now(), options);
    await pass(2);
  }

  sourceOf(question: DraftQuestion, node: string): Source | undefined {
    return this.store.answerTo(question)?.sources.find(({ name }) => name === node);
  }

  /** How many questions have been sent whose query contains the text. */
  timesAsked(text = ''): number {
    return this.puppetDb.queries.filter(
      ({ kind, query }) => kind === 'question' && JSON.stringify(query).includes(text),
    ).length;
  }
}
