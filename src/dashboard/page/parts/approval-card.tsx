/** The card for a step that waits for approval, with the buttons to approve or refuse it. */
import type { JSX } from 'preact';
import type { ApprovalRow } from '../../models/index.ts';
import { Actions } from './action-dialog.tsx';
import { RequestSummary, Warnings } from './approval-review.tsx';
import { useTopic } from './context.ts';
import { StatusIcon } from './signs.tsx';
import { PageLink, plural } from './texts.tsx';

interface ApprovalCardProps {
  readonly approval: ApprovalRow;
  /** The run's page already shows the parameters, so there the card shows the approval rule instead. */
  readonly isOnRunPage?: boolean;
}

export function ApprovalCard({ approval, isOnRunPage = false }: ApprovalCardProps): JSX.Element {
  const {
    plan,
    run,
    question,
    parameters,
    nodes,
    needs: ruleDescription,
    warnings,
    ineligible: whyIneligible,
    actions,
  } = approval;
  // If the viewer can approve, that is the first action, and it opens a review dialog.
  const hasReviewDialog = actions[0]?.review !== undefined;
  // The card shortens long texts if the viewer can read them in full elsewhere: in that dialog, or by following the link to the run's page.
  const isCollapsed = hasReviewDialog || !isOnRunPage;
  const details = isOnRunPage
    ? [ruleDescription ?? 'needs one approval']
    : parameters.map(({ name, text }) => `${name}: ${text}`);
  return (
    <article class={isCollapsed ? 'approval-card collapsed' : 'approval-card'}>
      <StatusIcon sign="approval" />
      <div>
        <h2 class="brief">
          {isOnRunPage ? (
            <bdi>{question}</bdi>
          ) : (
            <PageLink to={{ kind: 'plan-run', plan, run }}>
              <bdi>{question}</bdi>
            </PageLink>
          )}
        </h2>
        <RequestSummary approval={approval} />
        <p class="note brief">{[plural(nodes.total, 'node'), ...details].join(' · ')}</p>
        <Warnings warnings={warnings} />
        {whyIneligible !== undefined && <p>{whyIneligible}</p>}
      </div>
      <Actions actions={actions} highlightsFirst={hasReviewDialog} />
    </article>
  );
}

/** The first few approvals that the viewer can give. `count` is how many there are in total. */
export function OwnApprovals({ count }: { readonly count: number }): JSX.Element {
  const shown = useTopic({ kind: 'approvals', window: { from: 0, count: Math.min(count, 3) } });
  const rows = shown.kind === 'view' ? shown.view.approvals.rows : [];
  return (
    <section class="approval-cards" aria-label="Waiting for your approval">
      {rows.map((approval) => (
        <ApprovalCard key={approval.id} approval={approval} />
      ))}
      {rows.length > 0 && count > rows.length && (
        <PageLink to={{ kind: 'approvals' }}>All {count} requests</PageLink>
      )}
    </section>
  );
}
