/** The list of published plans. */
import type { JSX } from 'preact';
import { WhenFetched, PagedTable, useApiResult, type ResultPage } from '../parts/answers.tsx';
import { Empty, Heading } from '../parts/notices.tsx';
import { PlanTabs } from '../parts/plan-tabs.tsx';
import { CopyableCommand } from '../parts/action-dialog.tsx';
import { PageLink } from '../parts/texts.tsx';
import type { FormParameter } from '../state/plan-form.ts';
import type { Columns } from '../parts/table.tsx';

export interface PublishedPlan {
  readonly plan: string;
  readonly version: number;
  readonly publishedAt: string;
  readonly by: string;
  readonly commit?: string;
  readonly description?: string;
  readonly parameters: readonly FormParameter[];
  /** The parameters that the publisher has set, and a requester cannot change. */
  readonly fixed: Readonly<Record<string, unknown>>;
  readonly mayStart: boolean;
}

const path = '/plans?limit=100';

export const StartLink = ({ plan }: { readonly plan: string }): JSX.Element => (
  <PageLink class="button main" to={{ kind: 'start', plan }}>
    Start<span class="unseen-text"> {plan}</span>
  </PageLink>
);

const columns: Columns<PublishedPlan> = [
  {
    title: 'Plan',
    kind: 'name',
    cell: ({ plan, description }) => (
      <>
        <PageLink to={{ kind: 'start', plan }}>
          <bdi>{plan}</bdi>
        </PageLink>
        <bdi class="about">{description}</bdi>
      </>
    ),
  },
  { title: 'Version', kind: 'number', cell: ({ version }) => version },
  { title: 'Published by', kind: 'short', cell: ({ by }) => <bdi>{by}</bdi> },
  {
    title: 'Action',
    kind: 'time',
    cell: ({ plan, mayStart }) => (mayStart ? <StartLink plan={plan} /> : 'view only'),
  },
];

export const PublishedPage = (): JSX.Element => (
  <>
    <PlanTabs current="published" />
    <header class="summary">
      <Heading title="Start a plan">Start a plan</Heading>
    </header>
    <WhenFetched answer={useApiResult<ResultPage<PublishedPlan>>(path)}>
      {(page) =>
        page.items.length > 0 ? (
          <PagedTable path={path} page={page} label="Published plans" columns={columns} />
        ) : (
          <Empty title="No published plans are visible to you">
            <p>An administrator publishes a plan with:</p>
            <CopyableCommand text="futurestore plan publish FILE" />
          </Empty>
        )
      }
    </WhenFetched>
  </>
);
