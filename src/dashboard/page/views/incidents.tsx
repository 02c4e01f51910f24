/** The incident history for the last week, and the page for one incident. */
import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import type { IncidentView, OccurrenceRow } from '../../models/index.ts';
import { useTopic } from '../parts/context.ts';
import { pastIncidentColumns, IncidentCard, Period, IncidentHeadline } from '../parts/incident.tsx';
import { LongTable } from '../parts/table.tsx';
import { LongText } from '../parts/long-text.tsx';
import { Empty, Heading, WhenLoaded } from '../parts/notices.tsx';
import { Section } from '../parts/section.tsx';
import { Status } from '../parts/signs.tsx';
import { plural, PageLink } from '../parts/texts.tsx';
import { initialRowRange } from '../state/row-heights.ts';

export function IncidentHistoryPage(): JSX.Element {
  const [window, onWindowChange] = useState(initialRowRange);
  const shown = useTopic({ kind: 'incidents', window });
  return (
    <WhenLoaded shown={shown} title="Incident history">
      {({ past, isKnown: mayReadHistory, isWritten: mayRecord }) => (
        <>
          <header class="summary">
            <Heading title="Incident history">Incidents in the last week</Heading>
            <p class="note">
              {mayRecord
                ? 'Incidents are recorded while at least one dashboard is running, even with no browser open.'
                : 'This dashboard does not record incidents, because you lack permission to resolve incidents/*. Other dashboards may record them.'}
            </p>
          </header>
          {past.total === 0 ? (
            <Empty title={mayReadHistory ? 'No incidents recorded' : 'Permission denied'}>
              {!mayReadHistory && <p>You lack permission to subscribe to incidents/**.</p>}
            </Empty>
          ) : (
            <LongTable
              list={past}
              label="Incidents"
              onWindowChange={onWindowChange}
              columns={pastIncidentColumns}
            />
          )}
        </>
      )}
    </WhenLoaded>
  );
}

interface IncidentPageProps {
  readonly cluster: string;
  readonly id: string;
  /** Selects one occurrence, if the incident has happened several times. */
  readonly atMs?: number | undefined;
}

export function IncidentPage({ cluster, id, atMs }: IncidentPageProps): JSX.Element {
  const shown = useTopic({ kind: 'incident', cluster, id, ...(atMs !== undefined && { atMs }) });
  return (
    <WhenLoaded shown={shown} title="Incident">
      {(view) => (
        <>
          <Incident view={view} />
          {view.others.length > 0 && (
            <Section title="Other occurrences" rows={view.others} emptyText="">
              {pastIncidentColumns}
            </Section>
          )}
        </>
      )}
    </WhenLoaded>
  );
}

/** The view has `present` while the incident is ongoing, and `past` once it has ended. */
const Incident = ({
  view: { cluster, isHere: isThisCluster, present, past },
}: {
  readonly view: IncidentView;
}): JSX.Element => {
  if (!isThisCluster)
    return (
      <>
        <Heading title="Another cluster">This link is for another cluster</Heading>
        <Empty title={cluster}>
          <p>Run futurestore dashboard with your profile for that cluster, and open the link again.</p>
        </Empty>
      </>
    );
  if (present !== undefined)
    return (
      <>
        <header class="summary">
          <p class="above">
            <Status sign="bad">Ongoing</Status>
          </p>
          <Heading title={present.what}>
            <IncidentHeadline incident={present} />
          </Heading>
        </header>
        <div class="rows">
          <IncidentCard incident={present} isOnOwnPage />
        </div>
      </>
    );
  if (past !== undefined) return <Past past={past} />;
  return (
    <>
      <Heading title="Incident">Incident not found</Heading>
      <Empty title="This incident is not active, and is not in the history">
        <p>
          Incidents are kept for a week. <PageLink to={{ kind: 'incidents' }}>View the history</PageLink>
        </p>
      </Empty>
    </>
  );
};

/** An incident that has ended. `what` is its headline, and `said` has the operators' notes. */
const Past = ({ past }: { readonly past: OccurrenceRow }): JSX.Element => (
  <header class="summary">
    <p class="above">
      <Status sign="good">Ended</Status>
    </p>
    <Heading title={past.what}>
      <bdi>{past.what}</bdi>
    </Heading>
    <p class="explanation">
      <Period past={past} />
      {past.nodes > 0 && `, ${plural(past.nodes, 'node')} affected`}
    </p>
    {past.effect !== '' && <LongText text={past.effect} />}
    {past.said.length > 0 && (
      <ul aria-label="Notes">
        {past.said.map((text) => (
          <li key={text}>
            <bdi>{text}</bdi>
          </li>
        ))}
      </ul>
    )}
  </header>
);
