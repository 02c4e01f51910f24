/** The page for one plan run, whether the servers or only the history have it: steps from top to bottom, time from left to right. */
import type { JSX } from 'preact';
import { useCallback, useState } from 'preact/hooks';
import { statusText, type PlanRunView, type RunEventRow } from '../../models/index.ts';
import { useTopic } from '../parts/context.ts';
import { LongText } from '../parts/long-text.tsx';
import { Empty, Heading, MissingDataNotice, WhenLoaded } from '../parts/notices.tsx';
import { Actions } from '../parts/action-dialog.tsx';
import { Status } from '../parts/signs.tsx';
import { Ago, Duration, Fact, PageLink, Timestamp } from '../parts/texts.tsx';
import { Timeline } from '../parts/timeline.tsx';
import { initialRowRange } from '../state/row-heights.ts';
import { download } from '../state/api.ts';
import { Problems } from '../parts/answers.tsx';
import { ApprovalCard } from '../parts/approval-card.tsx';
import { Section } from '../parts/section.tsx';
import type { Columns } from '../parts/table.tsx';

interface PlanRunPageProps {
  readonly plan: string;
  readonly run: string;
  /** The step whose targets are all listed. */
  readonly step?: string | undefined;
}

const partialText = 'The servers deleted this run before the console had read all of it.';

const eventColumns: Columns<RunEventRow> = [
  { title: 'Person', kind: 'name', cell: ({ by }) => <bdi>{by}</bdi> },
  { title: 'Action', kind: 'text', cell: ({ text }) => <bdi>{text}</bdi> },
  { title: 'Time', kind: 'time', cell: ({ atMs }) => <Timestamp atMs={atMs} /> },
];

export function PlanRunPage({ plan, run, step }: PlanRunPageProps): JSX.Element {
  const [window, setWindow] = useState(initialRowRange);
  const onWindowChange = useCallback(setWindow, []);
  const shown = useTopic({ kind: 'plan-run', plan, run, ...(step !== undefined && { step }), window });
  return (
    <WhenLoaded shown={shown} title={plan}>
      {(view) => (
        <>
          <RunHeader view={view} />
          {view.isKnown ? (
            <>
              <MissingDataNotice reasons={view.archived?.isPartial === true ? [partialText] : []} />
              <Timeline view={view} expandedStep={step} onWindowChange={onWindowChange} />
              {view.events.length > 0 && (
                <Section title="People" rows={view.events} emptyText="">
                  {eventColumns}
                </Section>
              )}
            </>
          ) : (
            <Empty title="Run not found">
              <p>This run may have been deleted, or you may lack permission to see it.</p>
            </Empty>
          )}
        </>
      )}
    </WhenLoaded>
  );
}

const RunHeader = ({ view }: { readonly view: PlanRunView }): JSX.Element => (
  <header class="summary">
    <div class="run-title">
      <Heading title={`${view.title}: ${statusText(view.status)}`}>
        <bdi>{view.title}</bdi>
      </Heading>
      <Status sign={view.tone}>{view.status}</Status>
      {view.isNoop && <span class="badge">Dry run (noop)</span>}
    </div>
    {view.steps.map(
      ({ id, approval, actions }) =>
        approval && <ApprovalCard key={id} approval={{ ...approval, actions }} isOnRunPage />,
    )}
    {view.description !== undefined && (
      <p class="note" dir="auto">
        {view.description}
      </p>
    )}
    {view.cause !== undefined && (
      <div class={`cause ${view.tone}`}>
        <LongText text={view.cause} />
      </div>
    )}
    {view.isKnown && (
      <>
        <RunActions view={view} />
        <RunFacts view={view} />
      </>
    )}
  </header>
);

function RunActions({
  view: { plan, run, actions, mayRunAgain, archived, whyNotResumable },
}: {
  readonly view: PlanRunView;
}): JSX.Element {
  const [isBusy, setIsBusy] = useState(false);
  const [problems, setProblems] = useState<readonly string[]>([]);
  const saveLog = async (): Promise<void> => {
    setIsBusy(true);
    const path =
      archived === undefined ? `/runs/${encodeURIComponent(run)}` : `/history/entries/${archived.entry}`;
    const answer = await download(`${path}/log`, `${run}.log`);
    setIsBusy(false);
    setProblems(answer.ok ? [] : answer.problems);
  };
  return (
    <>
      <p class="ways">
        <Actions actions={actions} highlightsFirst={actions[0]?.request.name === 'resume'} />
        {mayRunAgain && (
          <PageLink class="button" to={{ kind: 'start', plan, from: run }}>
            Run again
          </PageLink>
        )}
        <button type="button" disabled={isBusy} onClick={() => void saveLog()}>
          {isBusy ? 'Collecting the log…' : 'Download log'}
        </button>
        {archived === undefined && <PageLink to={{ kind: 'plan-net', plan, run }}>As a net</PageLink>}
      </p>
      {whyNotResumable !== undefined && (
        <p class="note">This run cannot be resumed, because {whyNotResumable}.</p>
      )}
      {problems.length > 0 && <Problems problems={problems} />}
    </>
  );
}

function RunFacts({ view }: { readonly view: PlanRunView }): JSX.Element {
  const { plan, run, startedBy, startedAtMs = 0, endedAtMs, publication, resumes, parameters } = view;
  return (
    <div class="run-facts">
      <dl class="facts">
        <Fact name="Started by">
          <bdi>{startedBy}</bdi>
        </Fact>
        {view.triggeredBy !== undefined && (
          <Fact name="Triggered by">
            <bdi>{view.triggeredBy}</bdi>
          </Fact>
        )}
        <Fact name="Started">
          <Timestamp atMs={startedAtMs} />, <Ago atMs={startedAtMs} />
        </Fact>
        {endedAtMs !== undefined && (
          <Fact name="Duration">
            <Duration ms={endedAtMs - startedAtMs} />
          </Fact>
        )}
        {publication !== undefined && (
          <Fact name="Plan version">
            {publication.version}
            {publication.commit !== undefined && ` (commit ${publication.commit})`}
          </Fact>
        )}
        <Fact name="Run">{run}</Fact>
        {view.waitsForRun !== undefined && (
          <Fact name="Waits for">
            {view.awaitedPlan === undefined ? (
              view.waitsForRun
            ) : (
              <PageLink to={{ kind: 'plan-run', plan: view.awaitedPlan, run: view.waitsForRun }}>
                {view.waitsForRun}
              </PageLink>
            )}
          </Fact>
        )}
        {resumes !== undefined && (
          <Fact name="Resumes">
            <PageLink to={{ kind: 'plan-run', plan, run: resumes }}>{resumes}</PageLink>
          </Fact>
        )}
        {view.resumedAs !== undefined && (
          <Fact name="Resumed as">
            <PageLink to={{ kind: 'plan-run', plan, run: view.resumedAs }}>{view.resumedAs}</PageLink>
          </Fact>
        )}
      </dl>
      {parameters.length > 0 && (
        <table class="pairs">
          <caption>Parameters</caption>
          <tbody>
            {parameters.map(({ name, text }) => (
              <tr key={name}>
                <th scope="row">{name}</th>
                <td class="key">
                  <LongText text={text} />
                </td>
              </tr>
            ))}
          </tbody>
        </table>
      )}
    </div>
  );
}
