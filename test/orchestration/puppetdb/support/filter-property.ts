/** Compares the filter of the question service with a real PuppetDB: after every step, all questions are asked. */
import * as fc from 'fast-check';
import { ActivityPoll } from '../../../../src/orchestration/puppetdb/activity.ts';
import { withCertname } from '../../../../src/orchestration/puppetdb/added-certname.ts';
import { PuppetDbError } from '../../../../src/orchestration/puppetdb/connection.ts';
import type { PuppetDb } from '../../../../src/orchestration/puppetdb/index.ts';
import { QuestionFilter } from '../../../../src/orchestration/puppetdb/question-filter.ts';
import {
  answerRows,
  queryOfQuestion,
  type QuestionQuery,
} from '../../../../src/orchestration/puppetdb/question-queries.ts';
import { analyse } from '../../../../src/orchestration/puppetdb/question-scans.ts';
import type { AnswerRow } from '../../../../src/orchestration/reruns/index.ts';
import { seedOr, shortOrLong } from '../../../support/length.ts';
import { partsOfRun, type PlayedRun } from '../../../support/played-runs.ts';
import type { RealPuppetDb } from '../../../support/real-puppet-db.ts';
import { secret } from '../../reruns/support/memory-puppet-db.ts';
import { questions, steps, unusualQueries } from './random-questions.ts';

interface Question {
  readonly query: QuestionQuery;
  rows: readonly AnswerRow[] | undefined;
}

interface FilterResult {
  /** Describes each changed answer that the filter has skipped. */
  readonly missed: string[];
  /** These count pairs of a step and a question. */
  changed: number;
  affected: number;
  all: number;
}

const seed = seedOr(1);
const size = { steps: shortOrLong(20, 60), questions: 50 };

const digestsOf = (rows: Question['rows']): string =>
  JSON.stringify(rows?.map(({ digest }) => digest).sort((a, b) => a - b));

export const compareFilter = async (
  real: Pick<RealPuppetDb, 'command' | 'deactivate'>,
  puppetDb: PuppetDb,
): Promise<FilterResult> => {
  const { signal } = new AbortController();
  const filter = new QuestionFilter<Question>(({ rows = [] }, node) => rows.some((row) => row.node === node));
  let nowMs = 0;
  const activity = new ActivityPoll(
    (request) => puppetDb.send(request, signal),
    filter,
    () => nowMs,
  );
  /** Undefined if PuppetDB refuses it. Some queries fail only with certain data. */
  const ask = (query: QuestionQuery): Promise<Question['rows']> =>
    puppetDb.send({ kind: 'question', query: query.query }, signal).then(
      (response) => answerRows(query, response, (row) => secret.rowDigest('id', row)),
      (error: unknown) => (error instanceof PuppetDbError ? undefined : Promise.reject(error as Error)),
    );
  const active: Question[] = [];
  const add = async (recorded: object): Promise<void> => {
    const query = queryOfQuestion(JSON.stringify(recorded)) as QuestionQuery;
    const text = query.query;
    try {
      const parsed =
        typeof text === 'string' ? await puppetDb.send({ kind: 'parse', query: text }, signal) : text;
      const extended = withCertname(text, parsed);
      const question: Question = {
        query: extended === undefined ? query : { query: extended.query, hasAddedNames: true },
        rows: undefined,
      };
      filter.add(question, analyse(extended?.parsed ?? parsed));
      question.rows = await ask(question.query);
      active.push(question);
    } catch (error) {
      if (!(error instanceof PuppetDbError)) throw error;
    }
  };

  const later = await fc.sample(questions, { seed, numRuns: size.questions + size.steps });
  await activity.poll({ thoroughness: 'all', nodes: [] }, 0, signal);
  for (const recorded of [...unusualQueries.map((query) => ({ query })), ...later.splice(size.steps)])
    await add(recorded);
  const runs = new Map<string, PlayedRun>();
  const result: FilterResult = { missed: [], changed: 0, affected: 0, all: 0 };
  for (const [at, step] of (await fc.sample(steps, { seed, numRuns: size.steps })).entries()) {
    const run = { ...runs.get(step.node), ...step.change };
    runs.set(step.node, run);
    await (step.action === 'deactivate'
      ? real.deactivate(step.node)
      : partsOfRun(real, step.node, run)[step.action]());
    nowMs += 1000;
    // Only the full listing, once a minute, finds a node that was deactivated without ever having been active.
    const isUnknown = step.action === 'deactivate' && !activity.nodes.has(step.node);
    const { changes, hasInactiveChanged } = await activity.poll(
      { thoroughness: isUnknown ? 'all' : 'count', nodes: [] },
      0,
      signal,
    );
    const affected = new Set([
      ...changes.flatMap((change) => [...change.affected.keys()]),
      ...(hasInactiveChanged ? filter.seeingInactiveNodes() : []),
    ]);
    for (const question of active) {
      const [before, rows] = [question.rows, await ask(question.query)];
      question.rows = rows;
      if (before === undefined || rows === undefined) continue;
      const hasChanged = digestsOf(before) !== digestsOf(rows);
      if (hasChanged && !affected.has(question))
        result.missed.push(JSON.stringify({ seed, at, ...step, ...question.query }));
      result.changed += Number(hasChanged);
      result.affected += Number(affected.has(question));
      result.all += 1;
    }
    // Questions come and go, so that nodes are also compared without an earlier reading.
    filter.remove(active.splice(unusualQueries.length, 1)[0] as Question);
    await add(later[at] as object);
    if (at % 5 === 0) await activity.sweep(signal);
  }
  return result;
};
