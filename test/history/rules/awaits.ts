/** An await returns enough values of the keys and generations that it asked for, and it ends once these exist. Counts awaits. */
import { mayRemoveValue, type Evidence } from '../evidence.ts';
import type { Findings } from '../findings.ts';
import { checkMoment } from '../moments.ts';
import { recordsOf, type HistoryAwait, type HistoryFuture } from '../records.ts';
import type { Version } from '../timeline.ts';

const describe = ({ client, atLeast, keys, leastGeneration, callMs }: HistoryAwait): string =>
  `the await of client ${client} at ${Math.round(callMs)} for ${atLeast} of ${keys.join(', ')}` +
  (leastGeneration === undefined ? '' : ` from generation ${leastGeneration} on`);

const resultProblem = (asked: HistoryAwait, futures: readonly HistoryFuture[]): string | undefined => {
  if (new Set(futures.map(({ key }) => key)).size < asked.atLeast)
    return `${describe(asked)} returned only ${futures.length}`;
  const wrong = futures.find(
    ({ key, seen }) =>
      !asked.keys.includes(key) ||
      seen.state !== 'resolved' ||
      seen.generation < (asked.leastGeneration ?? 0),
  );
  return wrong && `${describe(asked)} returned ${JSON.stringify(wrong)}`;
};

const isLastingValue = (version: Version | undefined): version is Version =>
  version?.state === 'resolved' && !version.mayLapse;

/**
 * A program that awaits the generation after one that it has seen wants the next value. A value that was published after its request is
 * such a value, whichever number it got.
 */
const isWanted = (
  evidence: Evidence,
  asked: HistoryAwait,
  { key, generation = 0, write }: Version,
): boolean => {
  const { leastGeneration = 0, callMs } = asked;
  if (generation >= leastGeneration) return true;
  if (write === undefined || write.source.callMs <= callMs) return false;
  const seen = evidence.timeline(evidence.eras.ofCall(callMs)).knownBefore(key, callMs + 1);
  return seen?.generation !== undefined && leastGeneration <= seen.generation + 1;
};

const checkEnds = (evidence: Evidence, findings: Findings, asked: HistoryAwait): void => {
  const { rest, eras } = evidence;
  if (asked.output !== 'open')
    return findings.judged('awaits end', undefined, 'error' in asked.output ? 0 : 1);
  if (rest === undefined || asked.callMs >= rest.sinceMs) return;
  const present = asked.keys
    .map((key) => evidence.timeline(eras.last).of(key).at(-1))
    .filter(isLastingValue)
    .filter((version) => version.firstSeenMs <= rest.sinceMs && isWanted(evidence, asked, version));
  if (present.length < asked.atLeast) return;
  const certain = present.filter(({ key }) => !evidence.mayHaveUnseen(key, Infinity, mayRemoveValue));
  if (certain.length < asked.atLeast) return findings.undecided('awaits end');
  const names = certain.map(({ key, generation }) => `${key} in generation ${generation}`).join(', ');
  findings.judged('awaits end', `${describe(asked)} still waits, although there is ${names}`);
};

export const checkAwaits = (evidence: Evidence, findings: Findings): void => {
  for (const asked of recordsOf(evidence.history, 'await')) {
    checkEnds(evidence, findings, asked);
    const { output } = asked;
    if (output === 'open' || 'error' in output) continue;
    findings.judged('await results', resultProblem(asked, output));
    // An answer with one key is judged as a read, in linearizable.ts.
    if (asked.isMany !== true && output.length < 2) continue;
    checkMoment(evidence, findings, {
      rule: 'awaits for many',
      name: describe(asked),
      asked,
      futures: output,
      covers: () => (asked.isMany === true ? asked.keys : []),
      belongs: isLastingValue,
      removes: mayRemoveValue,
    });
  }
};
