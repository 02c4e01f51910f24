/**
 * Counts the answers to an approval step that has a rule: who may answer, and how many must approve.
 *
 * Each person writes an answer to a key of their own. The answers are applied, one at a time, to the step's `Question`, its stored tally.
 * There, `judgedUpTo` is the revision of the last answer that was applied, and `news` is that answer's effect.
 *
 * `by` is the principal ('realm:name') in an answer's key, and `author` is the identity that the servers recorded for the write. The two
 * must match.
 */
import { shortened } from '../../../lib/values/index.ts';
import type { Future } from '../../../protocol/index.ts';
import {
  canonicalPrincipal,
  decodeAuthor,
  decodedName,
  type Author,
} from '../../../protocol/scopes/index.ts';
import { principalDisplayName } from '../../waits/index.ts';
import type { Approval } from './facts.ts';
import { eligibleText, ruleText, type ApprovalRule } from '../model/index.ts';
import { readAnswer, type Question, type StoredQuestion } from '../records/index.ts';

/** Such as `alice+ops@example.com`, where `user` is `alice`. */
const mailAddress = /^(?<user>.+?)(?:\+[^@]*)?@.*$/s;

/**
 * Normalises a principal by dropping its realm, case, mail domain and `+tag`, so that one person cannot approve twice. Mistaking
 * two people for one only costs an extra approval.
 */
export const personOf = (principal: string): string =>
  decodedName(principal.slice(principal.indexOf(':') + 1))
    .normalize('NFKC')
    .toLowerCase()
    .replace(mailAddress, '$<user>');

/** What determines who may answer. */
export interface EligibilityContext {
  readonly rule: ApprovalRule;
  /** Who started the run or a run that it resumes, directly or through a CI job. */
  readonly requesters: readonly string[];
  readonly rolesOf: (author: Author) => readonly string[];
}

const ignoredAnswersMax = 20;
const reasonLengthMax = 500;

/** Whether the rule names the principal or one of its roles. A rule that names nobody asks everyone. */
export const isAskedBy = (rule: ApprovalRule, principal: string, roles: readonly string[]): boolean =>
  rule.users.length + rule.roles.length === 0 ||
  rule.users.map(canonicalPrincipal).includes(canonicalPrincipal(principal)) ||
  roles.some((role) => rule.roles.includes(role));

/** Why the person's answer does not count. */
const ineligibilityOf = (
  author: Author,
  { rule, requesters, rolesOf }: EligibilityContext,
): string | undefined => {
  const by = `${author.realm}:${author.name}`;
  const requester = requesters.find((principal) => personOf(principal) === personOf(by));
  if (requester !== undefined && !rule.requesterMayAnswer)
    return `${requester} requested this run, and the requester may not answer`;
  return isAskedBy(rule, by, rolesOf(author)) ? undefined : `only ${eligibleText(rule)} may answer`;
};

/**
 * Applies the oldest unevaluated answer to the question. Undefined if there is none. Answers older than the question are never
 * applied.
 */
export const withNextAnswer = (
  question: Question,
  answers: readonly { readonly by: string; readonly future: Future }[],
  eligibility: EligibilityContext,
): StoredQuestion | undefined => {
  const [next] = answers
    .filter(({ future }) => future.revision > question.judgedUpTo)
    .toSorted((one, other) => one.future.revision - other.future.revision);
  if (next === undefined) return undefined;
  const { by, future } = next;
  // A new answer replaces the same principal's earlier one, so that one is no longer listed as ignored.
  const ignoredOfOthers = question.ignored.filter((one) => one.by !== by);
  const advancedQuestion = { ...question, judgedUpTo: future.revision, ignored: ignoredOfOthers };
  const ignore = (reason: string): StoredQuestion => ({
    ...advancedQuestion,
    news: { kind: 'ignored', by },
    ignored: [...ignoredOfOthers, { by, reason: shortened(reason, reasonLengthMax) }].slice(
      -ignoredAnswersMax,
    ),
  });

  const author = future.author === undefined ? undefined : decodeAuthor(future.author);
  if (author === undefined || `${author.realm}:${author.name}` !== by)
    return ignore('it was stored without its author: answer again');
  const answer = readAnswer(future);
  if (answer?.question !== question.id) return ignore('it is not an answer to the current question');
  const ineligibility = ineligibilityOf(author, eligibility);
  if (ineligibility !== undefined) return ignore(ineligibility);

  if (answer.refusal !== undefined)
    return {
      ...advancedQuestion,
      news: { kind: 'refused', by },
      refusal: { by, reason: shortened(answer.refusal, reasonLengthMax) },
    };
  const samePerson = question.approvedBy.find((one) => personOf(one) === personOf(by));
  if (samePerson !== undefined)
    return ignore(`${samePerson} has already approved, and each person counts once`);
  return { ...advancedQuestion, news: { kind: 'approved', by }, approvedBy: [...question.approvedBy, by] };
};

/** The approval's outcome: one refusal decides it, or else enough approvals. Undefined while answers are missing. */
export const approvalBy = (
  { count }: ApprovalRule,
  { approvedBy, refusal }: Question,
): Approval | undefined => {
  if (refusal !== undefined) return { refused: refusal.reason, by: principalDisplayName(refusal.by) };
  return approvedBy.length >= count ? 'approved' : undefined;
};

/** The rule, and who has approved so far. */
export const tallyText = (rule: ApprovalRule, question: Question | undefined): string => {
  const names = question?.approvedBy.map(principalDisplayName).join(', ') ?? '';
  return names === '' ? ruleText(rule) : `${ruleText(rule)}; approved by ${names}`;
};
