/** Renders an incident: what happened, which nodes it blocks, what to do, and who has claimed it. */
import type { JSX } from 'preact';
import type {
  IncidentNote,
  IncidentRow,
  NameSample,
  OccurrenceRow,
  IncidentSummary,
} from '../../models/index.ts';
import { LongText } from './long-text.tsx';
import { Actions } from './action-dialog.tsx';
import { IncidentNoteActions } from './replies.tsx';
import { StatusIcon } from './signs.tsx';
import { Duration, TimeLeft, Timestamp, Elapsed, PageLink, NodeLink } from './texts.tsx';
import type { Columns } from './table.tsx';

/** An incident's headline, such as 'db9 is offline (since 02:41)' or 'web3 failed at 02:41'. */
export const IncidentHeadline = ({
  incident: { what, moment, sinceMs },
}: {
  readonly incident: Pick<IncidentSummary, 'what' | 'moment' | 'sinceMs'>;
}): JSX.Element => (
  <>
    <bdi>{what}</bdi>
    {sinceMs !== undefined && (
      <span class="moment">
        {moment === 'since' ? ' (since ' : ' at '}
        <Timestamp atMs={sinceMs} />
        {moment === 'since' && ')'}
      </span>
    )}
  </>
);

interface IncidentCardProps {
  readonly incident: IncidentRow;
  /** True on the incident's own page, whose heading already shows the headline. */
  readonly isOnOwnPage?: boolean;
}

export const IncidentCard = ({ incident, isOnOwnPage = false }: IncidentCardProps): JSX.Element => {
  const {
    weight: severity,
    sinceMs,
    effect,
    next: advice,
    failsAtMs,
    actions,
    held: blockedNodes,
    details,
    notes,
    address,
  } = incident;
  return (
    <article class={`incident ${severity}`}>
      <StatusIcon sign={severity} />
      {!isOnOwnPage && (
        <header>
          <h2>
            <IncidentHeadline incident={incident} />
          </h2>
          {sinceMs !== undefined && (
            <span class="since">
              <Elapsed sinceMs={sinceMs} />
            </span>
          )}
        </header>
      )}
      {effect !== '' && <LongText text={effect} />}
      <div class="next">
        <p>
          {advice}
          {failsAtMs !== undefined && (
            <strong>
              {' '}
              Time left: <TimeLeft untilMs={failsAtMs} />.
            </strong>
          )}
        </p>
        {/* Forgetting a node cannot be undone, and fixes nothing. */}
        <Actions actions={actions} highlightsFirst={actions[0]?.request.name !== 'forget'} />
      </div>
      {blockedNodes.total > 0 && <BlockedNodes nodes={blockedNodes} />}
      {notes.length > 0 && (
        <ul class="notes" aria-label="Notes">
          {notes.map((note) => (
            <li key={note.id}>
              <NoteText note={note} />
            </li>
          ))}
        </ul>
      )}
      <details open={isOnOwnPage}>
        <summary>Details</summary>
        <ul>
          {details.map(({ text, topic }) => (
            <li key={text}>
              <PageLink to={topic}>
                <bdi>{text}</bdi>
              </PageLink>
            </li>
          ))}
        </ul>
        <p class="ways">
          <IncidentNoteActions incident={incident} />
          {!isOnOwnPage && <PageLink to={address}>Link to this incident</PageLink>}
        </p>
      </details>
    </article>
  );
};

/** Links to the first few blocked nodes, and counts the rest. */
const BlockedNodes = ({ nodes: { total, first } }: { readonly nodes: NameSample }): JSX.Element => (
  <p class="held">
    Blocked:{' '}
    {first.map((node, index) => (
      <span key={node}>
        {index > 0 && ', '}
        <NodeLink node={node} />
      </span>
    ))}
    {total > first.length && ` and ${(total - first.length).toLocaleString('en')} more`}
  </p>
);

const NoteText = ({
  note: { who, atMs, isOnIt, text, snoozedUntilMs, excludes, snoozeEndedBy },
}: {
  readonly note: IncidentNote;
}): JSX.Element => (
  <>
    <strong>
      <bdi>{who}</bdi> {isOnIt ? 'is on it' : 'left a note'}
    </strong>{' '}
    <span class="note">
      {isOnIt ? 'since' : 'at'} <Timestamp atMs={atMs} />
      {snoozedUntilMs !== undefined && (
        <>
          , snoozed until <Timestamp atMs={snoozedUntilMs} />
        </>
      )}
      {excludes !== undefined && (
        <>
          , not for <bdi>{excludes}</bdi>
        </>
      )}
      {snoozeEndedBy === 'worsening' && ', no longer snoozed because the incident got worse'}
      {snoozeEndedBy === 'gap' && ', no longer snoozed because this may be a new occurrence'}
    </span>
    {text !== '' && (
      <>
        : <bdi>{text}</bdi>
      </>
    )}
  </>
);

/** When an incident was active, such as 'Mon 02:41 – 02:55'. With `isLate`, the end time is only an upper bound. */
export const Period = ({
  past: { sinceMs, untilMs, isLate },
}: {
  readonly past: Pick<OccurrenceRow, 'sinceMs' | 'untilMs' | 'isLate'>;
}): JSX.Element => (
  <>
    <Timestamp atMs={sinceMs} />
    {untilMs === undefined ? (
      ' – now'
    ) : (
      <>
        {isLate === true ? ' – no later than ' : ' – '}
        <Timestamp atMs={untilMs} besideMs={sinceMs} />
        {isLate !== true && (
          <span class="note">
            {' ('}
            <Duration ms={untilMs - sinceMs} />
            {')'}
          </span>
        )}
      </>
    )}
  </>
);

export const pastIncidentColumns: Columns<OccurrenceRow> = [
  {
    title: 'Incident',
    kind: 'name',
    cell: ({ address, what }) => (
      <PageLink to={address} class="past">
        <bdi>{what}</bdi>
      </PageLink>
    ),
  },
  { title: 'When', kind: 'text', cell: (past) => <Period past={past} /> },
  { title: 'Effect', kind: 'text', cell: ({ effect }) => <bdi class="clamped">{effect}</bdi> },
];
