/**
 * What the run history shows of a Bolt operation: a label without parameters, and a verdict, which is the outcome that Bolt would derive
 * from the output. Other users can read both.
 */
import { basename, dirname, extname } from 'node:path';
import { isObject } from '../../lib/values/index.ts';
import { isTaskName } from '../../orchestration/plans/model/index.ts';
import { boltProjectAt } from '../../orchestration/work/index.ts';
import type { InnerCommand } from './lines.ts';

interface Verdict {
  readonly outcome: 'changed' | 'unchanged' | 'failed';
  readonly cause?: string;
}

export interface HistoryDescription {
  readonly label: string;
  /** Derives the verdict from the output. If it is absent or returns undefined, the exit code alone decides. */
  readonly judge?: (stdout: Uint8Array) => Verdict | undefined;
}

type JsonObject = Readonly<Record<string, unknown>>;

const objectOf = (value: unknown): JsonObject | undefined => (isObject(value) ? value : undefined);

const failed = (cause: string): Verdict => ({ outcome: 'failed', cause });

const resultIn = (text: string): JsonObject => {
  try {
    return objectOf(JSON.parse(text)) ?? {};
  } catch {
    return {};
  }
};

/** Builds a function that derives a verdict from a task's stdout. An error's message can quote a secret, so only its kind is recorded. */
const taskJudge =
  (judgeSuccess: (result: JsonObject) => Verdict | undefined) =>
  (stdout: Uint8Array): Verdict | undefined => {
    let text: string;
    try {
      text = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true }).decode(stdout);
    } catch {
      return failed('the output is not valid UTF-8');
    }
    const result = resultIn(text);
    if (!('_error' in result)) return judgeSuccess(result);
    const kind = objectOf(result['_error'])?.['kind'];
    const isSafeToRecord = typeof kind === 'string' && /^[\w./-]{1,80}$/.test(kind);
    return failed(isSafeToRecord ? `the task returned the error ${kind}` : 'the task returned an error');
  };

const judgeTask = taskJudge((result) =>
  result['_changed'] === false ? { outcome: 'unchanged' } : undefined,
);
const judgeQuery = taskJudge(() => ({ outcome: 'unchanged' }));

/** Reads the status from Puppet's report, because Bolt's helper exits with 0 even if resources have failed. */
const judgeApply = taskJudge(({ status, resource_statuses: resources }) => {
  if (status === 'changed' || status === 'unchanged') return { outcome: status };
  if (status !== 'failed') return failed('Puppet returned no report');
  const count = Object.values(objectOf(resources) ?? {}).filter(
    (resource) => objectOf(resource)?.['failed'],
  ).length;
  return failed(`${count} ${count === 1 ? 'resource' : 'resources'} failed`);
});

/** The programs in Bolt's own directory libexec. */
const helpers = new Map<string, HistoryDescription>([
  ['apply_catalog.rb', { label: 'bolt apply', judge: judgeApply }],
  ['custom_facts.rb', { label: 'bolt apply_prep', judge: judgeQuery }],
  ['query_resources.rb', { label: 'bolt get_resources', judge: judgeQuery }],
]);

/** The name of the task in `MODULE/tasks/TASK.EXTENSION`. */
const taskOfFile = (source: string): string => {
  const directory = dirname(dirname(source));
  const module = boltProjectAt(directory).name ?? basename(directory);
  const task = basename(source, extname(source));
  return task === 'init' ? module : `${module}::${task}`;
};

/** `source`: the local file that Bolt has uploaded and now runs. */
export const describeProgram = (source: string, { task }: InnerCommand): HistoryDescription => {
  const directory = basename(dirname(source));
  const helper = directory === 'libexec' ? helpers.get(basename(source)) : undefined;
  if (helper !== undefined) return helper;
  if (task !== undefined && isTaskName(task)) return { label: `bolt task ${task}`, judge: judgeTask };
  if (directory === 'tasks') return { label: `bolt task ${taskOfFile(source)}`, judge: judgeTask };
  return { label: `bolt script ${basename(source)}` };
};

/** A plan can put a secret anywhere in a command, so only the program is named. */
export const describeCommand = ({ line }: InnerCommand): HistoryDescription => {
  const program = /^\s*([\w./-]{1,200})(?:[\s;]|$)/.exec(line)?.[1];
  return { label: program === undefined ? 'bolt command' : `bolt command ${basename(program)}` };
};
