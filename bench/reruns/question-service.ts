import { setTimeout as sleep } from 'node:timers/promises';
import { QuestionService } from '../../src/orchestration/puppetdb/index.ts';
import { secret } from '../../test/orchestration/reruns/support/memory-puppet-db.ts';

type Options = ConstructorParameters<typeof QuestionService>[0];

/** A question service in real time, at the default rate of queries. */
export const questionService = (options: Pick<Options, 'client' | 'send' | 'recheckMs'>): QuestionService =>
  new QuestionService({
    secret,
    queriesPerMinute: 600,
    monotonicMs: () => performance.now(),
    sleep: (delayMs, signal) => sleep(delayMs, undefined, { signal }),
    logger: console,
    ...options,
  });
