/** Checks that each start, question, answer and end of a run has exactly one event, in its own revision, and that events are numbered without gaps. */
import { cancellationIn } from '../../../src/orchestration/plans/engine/index.ts';
import { eventsPattern, type RunEvent } from '../../../src/protocol/events/index.ts';
import type { Change, Future } from '../../../src/protocol/index.ts';
import { parsePlanKey } from '../../../src/protocol/keys/index.ts';
import { violated } from './violation.ts';

const check = 'events';

const jsonOf = ({ value }: Future): unknown => JSON.parse(new TextDecoder().decode(value));

/** `writer`: the principal of the write, which is not the producer of a future that another one has declared. */
const expectedOf = (future: Future, writer: string): string | undefined => {
  const part = parsePlanKey(future.key);
  if (part === undefined || future.state === 'pending') return undefined;
  const said = (kind: string, by = writer): string => `${kind} ${part.plan} ${part.run} ${by}`;
  if (part.kind === 'run') return said('started');
  // A cancelled run has finished before the leader records where it stood.
  if (part.kind === 'result')
    return cancellationIn(future)?.cancelledAtMs === undefined ? said('finished') : undefined;
  if (part.kind === 'answer') return said('answered');
  if (part.kind === 'approval') return said(future.state === 'resolved' ? 'approved' : 'refused');
  const { news } = jsonOf(future) as { news?: { kind: string; by?: string } };
  // The record of a wait for reruns has no news, and no event.
  return news === undefined || news.kind === 'ignored' ? undefined : said(news.kind, news.by);
};

export class EventChecks {
  #last = 0;

  /** The changes of one write. */
  written(writer: string, changes: readonly Change[]): void {
    const futures = changes.flatMap((change) => (change.kind === 'future' ? change.future : []));
    const events = futures
      .filter(({ key }) => key.startsWith(eventsPattern.slice(0, -1)))
      .map((one) => jsonOf(one) as RunEvent);
    for (const { number } of events) {
      if (number !== this.#last + 1) violated(check, `event ${number} follows event ${this.#last}`);
      this.#last = number;
    }
    const expected = futures.flatMap((future) => expectedOf(future, writer) ?? []);
    const recorded = events
      .filter(({ plan, run }) => plan !== undefined && run !== undefined)
      .map(
        ({ kind, plan, run, by }) =>
          `${kind === 'ended' || kind === 'cancelled' ? 'finished' : kind} ${plan} ${run} ${by}`,
      );
    if (expected.sort().join() !== recorded.sort().join())
      violated(
        check,
        `a write should have the events [${expected.join(', ')}], but has [${recorded.join(', ')}]`,
      );
  }
}
