/** The Incidents page: current incidents, when they started, which nodes they block, and what to do. */
import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import type { IncidentRow, NowView } from '../../models/index.ts';
import { useIsOutOfDate, useTopic, useViewer } from '../parts/context.ts';
import { pastIncidentColumns, IncidentCard } from '../parts/incident.tsx';
import { LongList } from '../parts/long-list.tsx';
import { Heading, WhenLoaded, MissingDataNotice } from '../parts/notices.tsx';
import { Section } from '../parts/section.tsx';
import { StatusIcon } from '../parts/signs.tsx';
import { listText, plural, PageLink } from '../parts/texts.tsx';
import { initialRowRange } from '../state/row-heights.ts';
import { OwnApprovals } from '../parts/approval-card.tsx';

const drawIncident = (incident: IncidentRow): JSX.Element => <IncidentCard incident={incident} />;

export function ActiveIncidentsPage(): JSX.Element {
  const [visibleRows, onWindowChange] = useState(initialRowRange);
  const shown = useTopic({ kind: 'now', window: visibleRows });
  const isLive = !useIsOutOfDate();
  const viewer = useViewer();
  // Approvals normally appear on the home page. They are shown here only to a viewer who may not open that page.
  const showsApprovals = viewer !== undefined && !viewer.areas.includes('home');
  const approvalCount = showsApprovals ? viewer.approvals : 0;
  return (
    <WhenLoaded shown={shown} title="Incidents">
      {({ incidents, snoozed: snoozedCount, past, calm: healthyCounts, unseen }) => (
        <>
          <Banner
            isLive={isLive}
            isWhole={unseen.length === 0}
            attentionCount={incidents.total - snoozedCount}
            snoozedCount={snoozedCount}
            approvalCount={approvalCount}
            healthyCounts={healthyCounts}
          />
          <MissingDataNotice reasons={unseen} />
          {incidents.total > 0 && (
            <>
              <LongList
                list={incidents}
                label="Active incidents"
                estimatedRowHeight={200}
                onWindowChange={onWindowChange}
                draw={drawIncident}
              />
              {isLive && (
                <p class="rest">
                  <HealthySummary counts={healthyCounts} />
                </p>
              )}
            </>
          )}
          {approvalCount > 0 && (
            <section>
              <h2>Waiting for your approval</h2>
              <OwnApprovals count={approvalCount} />
            </section>
          )}
          {past.length > 0 && (
            <>
              <Section title="Recent incidents" rows={past} emptyText="">
                {pastIncidentColumns}
              </Section>
              <p class="rest">
                <PageLink to={{ kind: 'incidents' }}>All incidents in the last week</PageLink>
              </p>
            </>
          )}
        </>
      )}
    </WhenLoaded>
  );
}

/** How many nodes and servers are healthy, and how many runs and waits are in progress. */
type HealthyCounts = NowView['calm'];

interface BannerProps {
  readonly isLive: boolean;
  /** No data is missing. */
  readonly isWhole: boolean;
  /** The active incidents that are not snoozed. */
  readonly attentionCount: number;
  readonly snoozedCount: number;
  readonly approvalCount: number;
  readonly healthyCounts: HealthyCounts;
}

const Banner = ({
  isLive,
  isWhole,
  attentionCount,
  snoozedCount,
  approvalCount,
  healthyCounts,
}: BannerProps): JSX.Element => {
  if (!isLive)
    return (
      <div class="calm">
        <StatusIcon sign="caution" />
        <Heading title="Status unknown">The current status is unknown</Heading>
      </div>
    );
  if (isWhole && attentionCount + snoozedCount + approvalCount === 0)
    return (
      <div class="calm">
        <StatusIcon sign="good" />
        <Heading title="Nothing needs attention">Nothing needs attention</Heading>
        <p>
          <HealthySummary counts={healthyCounts} />
        </p>
      </div>
    );
  const title = attentionText(attentionCount, isWhole);
  return (
    <header class="summary">
      <Heading title={title}>{title}</Heading>
      {snoozedCount > 0 && <p class="note">{snoozedCount} more snoozed, at the end of the list</p>}
    </header>
  );
};

const attentionText = (count: number, isWhole: boolean): string => {
  if (count === 0) return isWhole ? 'No incidents need attention' : 'No incidents in the available data';
  if (count === 1) return '1 incident needs attention';
  return `${count.toLocaleString('en')} incidents need attention`;
};

/** Such as '3 nodes and 1 server healthy.' Undefined if all counts are zero. */
const countsSentence = (
  countByNoun: Readonly<Record<string, number>>,
  status: string,
): string | undefined => {
  const parts = Object.entries(countByNoun)
    .filter(([, count]) => count > 0)
    .map(([noun, count]) => plural(count, noun));
  return parts.length === 0 ? undefined : `${listText(parts)} ${status}.`;
};

const HealthySummary = ({ counts }: { readonly counts: HealthyCounts }): JSX.Element | null => {
  const sentences = [
    countsSentence({ node: counts.nodes, server: counts.servers }, 'healthy'),
    countsSentence(
      { 'Puppet run': counts.runs, 'plan run': counts.plans, wait: counts.waits },
      'in progress',
    ),
  ].filter((sentence) => sentence !== undefined);
  return sentences.length === 0 ? null : <>{sentences.join(' ')}</>;
};
