/** Selects the steps inside loops that a run's page shows. A loop can have thousands, so the page gets those of one node. */
import { nameInIteration, type StepView } from '../../../orchestration/plans/model/index.ts';
import { toneOfWorkStatus } from './plans-snapshot.ts';

/** The others are on the page of approvals, and among the steps of their nodes. */
const approvalsShownMax = 6;

interface ListedStep extends Pick<StepView, 'name' | 'iteration' | 'asks'> {
  readonly status?: string;
}

/** Such as `web@web1`. */
const iterationOf = ({ iteration }: ListedStep): string | undefined =>
  iteration && nameInIteration(iteration.loop, iteration.node);

/** `chosen` comes from the page's address, and names a step or an iteration. By default, the first node with a failure is shown. */
export const stepsOnPage = <Step extends ListedStep>(
  steps: readonly Step[],
  chosen: string | undefined,
): readonly Step[] => {
  const inner = steps.filter(({ iteration }) => iteration !== undefined);
  const opened =
    inner.find((step) => step.name === chosen || iterationOf(step) === chosen) ??
    inner.find(({ status = 'unknown' }) => toneOfWorkStatus(status) === 'bad');
  const openedIteration = opened && iterationOf(opened);
  const asking = new Set(inner.filter(({ asks }) => asks !== undefined).slice(0, approvalsShownMax));
  return steps.filter(
    (step) => step.iteration === undefined || asking.has(step) || iterationOf(step) === openedIteration,
  );
};
