/** A page of a listing has exactly the matching keys of its range, in order, as they were during the request. Counts pages. */
import { isDeletion, type Evidence } from '../evidence.ts';
import type { Findings } from '../findings.ts';
import { checkMoment } from '../moments.ts';
import { matcherOf } from '../patterns.ts';
import { recordsOf, type HistoryRead } from '../records.ts';
import { describeSource } from '../sightings.ts';

const rule = 'complete listings';

const checkPage = (evidence: Evidence, findings: Findings, page: HistoryRead): void => {
  const { pattern = '**', after = '', next, output } = page;
  const name = describeSource({ source: page, atMs: page.callMs });
  const matcher = matcherOf([pattern]);
  const isInRange = (key: string): boolean => key > after && key <= (next ?? key) && matcher.test(key);
  const misplaced = output.find(({ key }, at) => !isInRange(key) || key <= (output[at - 1]?.key ?? ''));
  if (misplaced !== undefined)
    return findings.judged(rule, `${name} has ${misplaced.key} out of order, or outside its range`);
  checkMoment(evidence, findings, {
    rule,
    name,
    asked: page,
    futures: output,
    covers: (timeline) => timeline.select([pattern]).keys.filter(isInRange),
    belongs: (version) => version !== undefined && version.state !== 'deleted',
    removes: isDeletion,
  });
};

export const checkListings = (evidence: Evidence, findings: Findings): void => {
  for (const read of recordsOf(evidence.history, 'read'))
    if (read.how === 'list') checkPage(evidence, findings, read);
};
