/** What is wrong with a plan, in its author's terms. */
import { nearestKey } from '../../waits/index.ts';
import { printableJson } from '../../../lib/text/index.ts';

export interface PlanProblem {
  readonly file: string;
  /** Absent if it is about the whole file. */
  readonly line?: number;
  /** What is wrong, and what to do. It can be printed as it is. */
  readonly message: string;
  /** The plan runs nevertheless. */
  readonly isWarning?: true;
  /** The plan could run, but might do harm. That refuses new text, and is only a warning for stored text. */
  readonly isHazard?: true;
  /** The step is valid, but a target's relay would refuse it. */
  readonly isUnfitNode?: true;
}

export type PlanRefusalReason = 'invalid_plan' | 'unfit_nodes';

/** An error in the plan itself takes precedence. */
export const planRefusalReason = (problems: readonly PlanProblem[]): PlanRefusalReason =>
  problems.every(({ isUnfitNode }) => isUnfitNode) ? 'unfit_nodes' : 'invalid_plan';

/** `release.yaml:7: step web has …`, which editors and terminals can open. */
export const planProblemText = ({ file, line, message }: PlanProblem): string =>
  line === undefined ? `${file}: ${message}` : `${file}:${line}: ${message}`;

const lengthMax = 80;

/** Formats a user's string for a message: shortened, and quoted unless it is a plain word. */
export const forMessage = (name: string): string => {
  const short = name.length <= lengthMax ? name : `${name.slice(0, lengthMax - 1)}…`;
  return /^[\w$][\w.:=*@~$/-]*$/.test(short) ? short : printableJson(short.replaceAll(/\p{Surrogate}/gu, ''));
};

export const listForMessage = (names: readonly string[]): string => names.map(forMessage).join(', ');

/** The end of a message about an unknown name: a suggestion, or a list of known names. */
export const nameSuggestion = (unknown: string, known: readonly string[]): string => {
  const near =
    known.find((name) => name.toLowerCase() === unknown.toLowerCase()) ?? nearestKey(unknown, known);
  return near === undefined ? knownNames(known) : `did you mean ${forMessage(near)}?`;
};

const namesMax = 20;

export const knownNames = (names: readonly string[]): string => {
  if (names.length === 0) return 'there are none';
  const rest = names.length - namesMax;
  return `known names are ${listForMessage(names.slice(0, namesMax))}${rest > 0 ? ` and ${rest} more` : ''}`;
};
