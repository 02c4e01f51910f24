/** Short descriptions of a run's work, its parameters and its failures. */
import {
  jsonText,
  workText as stepWorkText,
  type PlanRun,
  type Step,
} from '../../../orchestration/plans/model/index.ts';
import type { RunParameter } from '../../models/index.ts';

export const workText = (work: Step['work']): string => {
  switch (work.kind) {
    case 'apply':
      return work.sections
        .map((section) => (section.kind === 'class' ? section.name : 'a signed catalog'))
        .join(', ');
    case 'agent':
      return work.tags.length === 0 ? 'puppet agent' : `puppet agent --tags ${work.tags.join(',')}`;
    case 'restart':
      return `restart ${work.service ?? 'the relay'}`;
    case 'reboot':
      return `reboot${work.ifRequired === true ? ' if required' : ''}`;
    case 'update':
      return 'update the relay';
    case 'command':
      return work.command;
    case 'script':
      return work.label ?? work.name;
    case 'task':
      return work.name;
    case 'file':
      return `${work.action} ${work.source} to ${work.destination}`;
    case 'reruns':
    case 'for_each':
      return stepWorkText(work);
    case 'approve':
      return `asks: ${work.text}`;
    default:
      return work satisfies never;
  }
};

export const parametersOf = ({ publication }: PlanRun): readonly RunParameter[] =>
  Object.entries(publication?.parameters ?? {}).map(([name, value]) => ({
    name,
    text: typeof value === 'string' ? value : jsonText(value),
  }));

/** Such as 'step db failed'. */
const stepFailure = /step \S+ [^:]+/;
/** Such as 'web1 failed in step db'. */
const nodeFailure = /\S+ [a-z ]+ in step \S+/;
/** The reason for skipped work names the earlier failure, and after a colon that failure's cause. */
const skipReason = new RegExp(`^(?<failure>${stepFailure.source}|${nodeFailure.source}): `);

/** Splits a reason such as 'exited with code 1: disk full'. For any other reason, `exitText` is empty. */
const splitExitText = (reason: string): { readonly exitText: string; readonly message: string } => {
  const parts = /^(?<exitText>exited with code \d+): (?<message>.*)$/s.exec(reason)?.groups;
  return { exitText: parts?.['exitText'] ?? '', message: parts?.['message'] ?? reason };
};

/** Whether the run's cause is 'MESSAGE', '…: MESSAGE', 'step db MESSAGE' or 'step db was MESSAGE'. */
const quotesMessage = (cause: string, message: string): boolean =>
  cause === message || cause.endsWith(`: ${message}`) || cause.replace(/^step \S+ (was )?/, '') === message;

/** Removes from a step's or node's reason what the page already shows: the run's `cause`, or that of an earlier step. */
export const withoutRepeatedCause = <Row extends { readonly status: string; readonly reason: string }>(
  row: Row,
  cause: string,
): Row => {
  if (row.status === 'skipped') {
    // Keep which step failed, and drop why.
    const failure = skipReason.exec(row.reason)?.groups?.['failure'];
    if (failure !== undefined) return { ...row, reason: failure };
  }
  const { exitText, message } = splitExitText(row.reason);
  return quotesMessage(cause, message) ? { ...row, reason: exitText } : row;
};
