/** The home page, for users who approve or start particular plans: pending approvals, plans to start, and recent runs. */
import type { JSX } from 'preact';
import { WhenFetched, useApiResult } from '../parts/answers.tsx';
import { OwnApprovals } from '../parts/approval-card.tsx';
import { useTopic, useViewer } from '../parts/context.ts';
import { Heading, Loading } from '../parts/notices.tsx';
import { Table } from '../parts/table.tsx';
import { PageLink } from '../parts/texts.tsx';
import { runColumns } from './plan-runs.tsx';
import { StartLink, type PublishedPlan } from './published.tsx';

const plansShown = 12;

export function HomePage(): JSX.Element {
  const viewer = useViewer();
  if (viewer === undefined) return <Loading />;
  const { approvals: approvalCount, plans, startable } = viewer;
  const idleTitle =
    startable.length === 0 && viewer.areas.includes('approvals')
      ? 'No requests for approval found'
      : 'Your plans';
  const title = approvalCount > 0 ? 'Waiting for your approval' : idleTitle;
  return (
    <>
      <header class="summary">
        <Heading title={title}>{title}</Heading>
      </header>
      {approvalCount > 0 && <OwnApprovals count={approvalCount} />}
      {startable.length > 0 && (
        <section>
          {approvalCount > 0 && <h2>Your plans</h2>}
          <ul class="plan-cards" role="list">
            {startable.slice(0, plansShown).map((plan) => (
              <PlanCard key={plan} plan={plan} />
            ))}
          </ul>
          {startable.length > plansShown && (
            <p class="rest">
              <PageLink to={{ kind: 'published' }}>All {startable.length} plans</PageLink>
            </p>
          )}
        </section>
      )}
      <RecentRuns plans={plans} />
    </>
  );
}

function PlanCard({ plan }: { readonly plan: string }): JSX.Element {
  const answer = useApiResult<PublishedPlan>(`/plans/${encodeURIComponent(plan)}`);
  return (
    <li>
      <h2>
        <bdi>{plan}</bdi>
      </h2>
      {answer?.ok === false && answer.status === 404 ? (
        <p class="note">This plan is not published.</p>
      ) : (
        <WhenFetched answer={answer}>
          {({ description }) => (
            <>
              <p class="note clamped" dir="auto">
                {description}
              </p>
              <StartLink plan={plan} />
            </>
          )}
        </WhenFetched>
      )}
    </li>
  );
}

function RecentRuns({ plans }: { readonly plans: readonly string[] }): JSX.Element | null {
  const shown = useTopic({ kind: 'plan-runs', plans, window: { from: 0, count: 8 } });
  if (shown.kind !== 'view') return null;
  const { rows, total } = shown.view.runs;
  return (
    <section>
      <h2>Recent runs</h2>
      {total === 0 ? (
        <p class="none">No recent runs.</p>
      ) : (
        <Table label="Recent runs" columns={runColumns} rows={rows} />
      )}
      {total > rows.length && (
        <p class="rest">
          <PageLink to={{ kind: 'plan-runs' }}>All runs</PageLink>
        </p>
      )}
    </section>
  );
}
