/** The first page: what is wrong now, since when, whom it holds up, and what to do. */
import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import type { IncidentRow, NowView } from '../../models/index.ts';
import { useContact, useTopic } from '../parts/context.ts';
import { drawPast, IncidentCard } from '../parts/incident.tsx';
import { LongList } from '../parts/long-list.tsx';
import { Heading, Showing, Unseen } from '../parts/notices.tsx';
import { Section } from '../parts/section.tsx';
import { SignOf } from '../parts/signs.tsx';
import { listText, plural, To } from '../parts/texts.tsx';
import { firstWindow } from '../state/row-heights.ts';

const drawIncident = (incident: IncidentRow): JSX.Element => <IncidentCard incident={incident} />;

export function NowPage(): JSX.Element {
  const [window, look] = useState(firstWindow);
  const shown = useTopic({ kind: 'now', window });
  const { contact, line } = useContact();
  const isLive = contact.kind !== 'away' && line.kind === 'live';
  return (
    <Showing shown={shown} title="What is wrong now">
      {({ incidents, snoozed, past, calm, unseen }) => (
        <>
          {incidents.total === snoozed || !isLive ? (
            <Calm calm={calm} isLive={isLive} />
          ) : (
            <header class="summary">
              <Heading title={countText(incidents.total - snoozed)}>
                {countText(incidents.total - snoozed)}
              </Heading>
              {snoozed > 0 && <p class="note">{snoozed} more at the end of the list: snoozed</p>}
            </header>
          )}
          <Unseen reasons={unseen} />
          {incidents.total > 0 && (
            <>
              <LongList list={incidents} label="What is wrong" guess={200} look={look} draw={drawIncident} />
              {isLive && (
                <p class="rest">
                  <Going calm={calm} />
                </p>
              )}
            </>
          )}
          {past.length > 0 && (
            <>
              <Section title="What was wrong before" rows={past} none="">
                {drawPast}
              </Section>
              <p class="rest">
                <To place={{ kind: 'incidents' }}>All of the last week</To>
              </p>
            </>
          )}
        </>
      )}
    </Showing>
  );
}

const countText = (count: number): string =>
  count === 1 ? 'One thing needs you' : `${count.toLocaleString('en')} things need you`;

/** `isLive`: false while the line to the cluster is cut. What was calm may be wrong by now, and what was wrong may be over. */
const Calm = ({ calm, isLive }: Pick<NowView, 'calm'> & { readonly isLive: boolean }): JSX.Element => (
  <div class="calm">
    <SignOf sign={isLive ? 'good' : 'caution'} />
    <Heading title={isLive ? 'Nothing is wrong' : 'Not known'}>
      {isLive ? 'Nothing waits in vain' : 'Nobody knows what is wrong now'}
    </Heading>
    {isLive && (
      <p>
        <Going calm={calm} />
      </p>
    )}
  </div>
);

const Going = ({ calm }: Pick<NowView, 'calm'>): JSX.Element | null => {
  const parts = [
    calm.nodes > 0 && plural(calm.nodes, 'node'),
    calm.servers > 0 && plural(calm.servers, 'server'),
    calm.runs > 0 && plural(calm.runs, 'run'),
    calm.plans > 0 && plural(calm.plans, 'plan'),
    calm.waits > 0 && plural(calm.waits, 'wait'),
  ].filter((part) => part !== false);
  return parts.length === 0 ? null : <>These go on as they should: {listText(parts)}.</>;
};
