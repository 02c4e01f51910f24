/** The page for one run in the history. */
import type { JSX } from 'preact';
import { WhenFetched, useApiResult } from '../parts/answers.tsx';
import { LongText } from '../parts/long-text.tsx';
import { Heading, MissingDataNotice } from '../parts/notices.tsx';
import { PlanTabs } from '../parts/plan-tabs.tsx';
import { Section } from '../parts/section.tsx';
import type { Columns } from '../parts/table.tsx';
import { Duration, Fact, PageLink, Timestamp } from '../parts/texts.tsx';
import { Outcome, statusOf, statusText, toneOf, type HistoryEntry } from './history.tsx';
import { PastOutput } from './past-output.tsx';

interface Result {
  readonly status?: string;
  readonly cause?: string;
}

interface NodeResult extends Result {
  readonly node: string;
}

/** An event in the run, such as its start or an approval, and who caused it. */
interface Action {
  readonly kind: string;
  readonly atMs: number;
  readonly by: string;
  readonly step?: string;
}

interface PastStep extends Result {
  readonly name: string;
  readonly work: string;
  readonly nodes: readonly NodeResult[];
}

interface PastRun extends HistoryEntry {
  readonly run: string;
  readonly endedAtMs?: number;
  readonly version?: number;
  readonly commit?: string;
  /** The console could not read all of the run before the servers deleted it. */
  readonly isPartial: boolean;
  /** Why the history has no output for this run. */
  readonly outputNote?: string;
  readonly parameters?: Readonly<Record<string, string>>;
  readonly actions: readonly Action[];
  readonly nodes: readonly NodeResult[];
  readonly steps: readonly PastStep[];
}

export function PastRunPage({ plan, run }: { readonly plan: string; readonly run: string }): JSX.Element {
  const answer = useApiResult<PastRun>(
    `/history/runs/${encodeURIComponent(plan)}/${encodeURIComponent(run)}`,
  );
  const past = answer?.ok === true ? answer.value : undefined;
  const title = past?.title ?? plan;
  return (
    <>
      <PlanTabs current="history" />
      <header class="summary">
        <div class="run-title">
          <Heading title={title}>
            <bdi>{title}</bdi>
          </Heading>
          {past && <Outcome status={statusOf(past)} />}
          {past?.noop === true && <span class="badge">Dry run (noop)</span>}
        </div>
        {past?.cause !== undefined && (
          <div class={`cause ${toneOf(past.status)}`}>
            <LongText text={past.cause} />
          </div>
        )}
        {past && <Facts past={past} />}
      </header>
      <WhenFetched answer={answer}>{(loaded) => <Details past={loaded} />}</WhenFetched>
    </>
  );
}

function Facts({ past }: { readonly past: PastRun }): JSX.Element {
  const { plan, run, startedBy = 'unknown', triggeredBy, startedAtMs, endedAtMs, version, commit } = past;
  const parameters = Object.entries(past.parameters ?? {});
  return (
    <div class="run-facts">
      <dl class="facts">
        <Fact name="Started by">
          <bdi>{startedBy}</bdi>
        </Fact>
        {triggeredBy !== undefined && (
          <Fact name="Triggered by">
            <bdi>{triggeredBy}</bdi>
          </Fact>
        )}
        <Fact name="Started">
          <Timestamp atMs={startedAtMs} />
        </Fact>
        {endedAtMs !== undefined && (
          <Fact name="Duration">
            <Duration ms={endedAtMs - startedAtMs} />
          </Fact>
        )}
        {version !== undefined && (
          <Fact name="Plan version">
            {version}
            {commit !== undefined && ` (commit ${commit})`}
          </Fact>
        )}
        <Fact name="Run">{run}</Fact>
        <Fact name="Timeline">
          <PageLink to={{ kind: 'plan-run', plan, run }}>
            {past.status === 'running' ? 'Follow the run' : 'Open, if the run is recent'}
          </PageLink>
        </Fact>
      </dl>
      {parameters.length > 0 && (
        <table class="pairs">
          <caption>Parameters</caption>
          <tbody>
            {parameters.map(([name, text]) => (
              <tr key={name}>
                <th scope="row">{name}</th>
                <td dir="auto">{text}</td>
              </tr>
            ))}
          </tbody>
        </table>
      )}
    </div>
  );
}

/** Sorts by the status's display tone: failures, then successes, then all others. */
const rankOf = ({ status }: Result): number => ['bad', 'good', 'off'].indexOf(toneOf(status));
const failedFirst = (nodes: readonly NodeResult[]): readonly NodeResult[] =>
  nodes.toSorted((one, other) => rankOf(one) - rankOf(other));

/** A step's or node's cause, or 'as above' if the run's cause at the top of the page already quotes it. */
const shortenedCause = ({ cause: runCause = '' }: PastRun, { cause }: Result): string | undefined => {
  if (cause === undefined) return undefined;
  const exitMatch = /^exited with code (\d+)(: .*)$/s.exec(cause);
  if (exitMatch === null) return runCause.endsWith(cause) ? 'as above' : cause;
  // The run's cause has other wording for the exit code, so only the message is compared.
  const [, code = '', message = ''] = exitMatch;
  return runCause.endsWith(message) ? `exit ${code}, as above` : cause;
};

const nodeColumns = (past: PastRun): Columns<NodeResult> => [
  {
    title: 'Node',
    kind: 'name',
    cell: ({ node }) => (
      <PageLink to={{ kind: 'history', search: { node } }}>
        <bdi>{node}</bdi>
      </PageLink>
    ),
  },
  { title: 'Status', kind: 'status', cell: ({ status }) => <Outcome status={status} /> },
  {
    title: 'Cause',
    kind: 'text',
    cell: (result) => result.cause && <bdi>{shortenedCause(past, result)}</bdi>,
  },
];

const actionColumns: Columns<Action> = [
  { title: 'Person', kind: 'name', cell: ({ by }) => <bdi>{by}</bdi> },
  { title: 'Action', kind: 'text', cell: ({ kind, step = '' }) => `${kind} ${step}` },
  { title: 'Time', kind: 'time', cell: ({ atMs }) => <Timestamp atMs={atMs} /> },
];

function Details({ past }: { readonly past: PastRun }): JSX.Element {
  const { id, status, isPartial, outputNote, nodes, steps } = past;
  // 'asked' records that a step requested approval, which is not a person's action.
  const actions = past.actions.filter(({ kind }) => kind !== 'asked');
  const isGrantedApproval = (step: PastStep): boolean =>
    step.work === 'approve' &&
    toneOf(step.status) === 'good' &&
    actions.some((action) => action.step === step.name);
  // The steps of a run in progress have no outcomes yet. Granted approvals are listed under "People" instead.
  const shownSteps = status === 'running' ? [] : steps.filter((step) => !isGrantedApproval(step));
  return (
    <>
      <MissingDataNotice
        reasons={isPartial ? ['The servers deleted this run before the console had read all of it.'] : []}
      />
      <section>
        <h2>Output</h2>
        {outputNote === undefined && nodes.length > 0 ? (
          <PastOutput key={id} id={id} nodes={failedFirst(nodes)} />
        ) : (
          <p class="none">{outputNote ?? 'The run has no nodes.'}</p>
        )}
      </section>
      {shownSteps.map((step) => (
        <Section
          key={step.name}
          title={`${step.name}: ${step.work}`}
          rows={failedFirst(step.nodes).map((node) => ({ ...node, id: node.node }))}
          emptyText={[statusText(step.status), shortenedCause(past, step)].filter(Boolean).join(': ')}
        >
          {nodeColumns(past)}
        </Section>
      ))}
      {actions.length > 0 && (
        <Section
          title="People"
          rows={actions.map((action, index) => ({ ...action, id: String(index) }))}
          emptyText=""
        >
          {actionColumns}
        </Section>
      )}
    </>
  );
}
