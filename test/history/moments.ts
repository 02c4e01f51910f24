/** Judges an answer with several keys: the store must have had that state at one revision between the request and the answer. */
import type { Evidence } from './evidence.ts';
import type { Findings, Rule } from './findings.ts';
import type { HistoryFuture, HistoryWrite } from './records.ts';
import type { Timeline, Version } from './timeline.ts';

export interface Answer {
  readonly rule: Rule;
  /** The request, for messages. */
  readonly name: string;
  readonly asked: { readonly callMs: number; readonly returnMs?: number | undefined };
  readonly futures: readonly HistoryFuture[];
  /** The keys that the answer must have, if their version `belongs` in it. */
  readonly covers: (timeline: Timeline) => readonly string[];
  readonly belongs: (version: Version | undefined) => boolean;
  /** Whether a key may no longer belong in the answer after this write. */
  readonly removes: (write: HistoryWrite) => boolean;
}

export const checkMoment = (evidence: Evidence, findings: Findings, answer: Answer): void => {
  const { rule, name, asked, futures, covers, belongs, removes } = answer;
  const era = evidence.eras.ofAnswer(asked);
  if (era === undefined) return findings.undecided(rule);
  const timeline = evidence.timeline(era);
  const { callMs, returnMs = Infinity } = asked;
  const shown = new Map(futures.map(({ key, seen }) => [key, seen.state === 'absent' ? 0 : seen.revision]));
  const first = Math.max(timeline.reachedBefore(callMs), ...shown.values());
  const replaced = [...shown].map(([key, revision]) => timeline.after(key, revision)?.revision ?? Infinity);
  const end = Math.min(timeline.notReachedAt(returnMs), ...replaced);
  const omitted = covers(timeline).filter((key) => !shown.has(key));
  const changes = omitted.flatMap((key) => timeline.of(key).map(({ revision }) => revision));
  const moments = [first, ...changes].filter((revision) => revision >= first && revision < end);
  const hasMoment = (keys: readonly string[]): boolean =>
    moments.some((revision) => !keys.some((key) => belongs(timeline.upTo(key, revision))));
  if (hasMoment(omitted)) return findings.judged(rule);
  if (hasMoment(omitted.filter((key) => !evidence.mayHaveUnseen(key, returnMs, removes))))
    return findings.undecided(rule);
  const names = [...shown].map(([key, revision]) => `${key}@${revision}`).join(', ');
  findings.judged(
    rule,
    `${name} returned ${names || 'nothing'}, which was the right answer at no revision from ${first} to before ${end}`,
  );
};
