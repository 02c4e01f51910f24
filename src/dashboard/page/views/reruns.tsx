/** The Reruns page: which nodes lack which change, and why. Also the part of a node's page about its reruns. */
import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import type {
  ChangeRow,
  InputRow,
  MissedChangeRow,
  NodeReruns,
  RerunRow,
  RerunsView,
} from '../../models/index.ts';
import { Actions } from '../parts/action-dialog.tsx';
import { useConnections, useTopic } from '../parts/context.ts';
import { Filter } from '../parts/filter.tsx';
import { InputLink } from '../parts/input-link.tsx';
import { Empty, Heading, MissingDataNotice, WhenLoaded } from '../parts/notices.tsx';
import { Section } from '../parts/section.tsx';
import { Status } from '../parts/signs.tsx';
import { LongTable, statusColumn, type Columns } from '../parts/table.tsx';
import { Duration, Elapsed, NameList, NodeLink, PageLink, plural, Timestamp } from '../parts/texts.tsx';
import { initialRowRange } from '../state/row-heights.ts';

const age = (sinceMs: number | undefined): JSX.Element | false =>
  sinceMs !== undefined && <Elapsed sinceMs={sinceMs} />;

const rerunPlan = 'auto-rerun';

/** Links to the rerun in progress, if there is one. */
const statusOf = ({ tone, status, run }: RerunRow): JSX.Element => (
  <Status sign={tone}>
    {run === undefined ? (
      status
    ) : (
      <PageLink to={{ kind: 'plan-run', plan: rerunPlan, run }}>{status}</PageLink>
    )}
  </Status>
);

/** A node is paused on its own page, or every row would have a button. */
const nodeColumns: Columns<RerunRow> = [
  { title: 'Node', kind: 'name', cell: ({ id }) => <NodeLink node={id} /> },
  { ...statusColumn, cell: statusOf },
  {
    title: 'Why',
    kind: 'text',
    cell: ({ reason, detail, actions }) => (
      <div class="why">
        <div>
          <bdi>{detail === '' ? reason : detail}</bdi>
          {detail !== '' && reason !== '' && <bdi class="about">{reason}</bdi>}
        </div>
        <Actions actions={actions.filter(({ request }) => request.name !== 'pause-reruns')} />
      </div>
    ),
  },
  { title: 'Outdated', kind: 'time', cell: ({ outdatedSinceMs }) => age(outdatedSinceMs) },
];

const changeAndNodes: Columns<ChangeRow> = [
  { title: 'Change', kind: 'name', cell: ({ reason }) => <bdi>{reason}</bdi> },
  { title: 'Nodes', kind: 'text', cell: ({ nodes }) => <NameList names={nodes} /> },
];

const changeColumns = (ageTitle: string): Columns<ChangeRow> => [
  ...changeAndNodes,
  { title: ageTitle, kind: 'number', cell: ({ sinceMs }) => age(sinceMs) },
];

const missedColumns: Columns<MissedChangeRow> = [
  ...changeAndNodes,
  { title: 'Median', kind: 'number', cell: ({ medianWaitMs }) => <Duration ms={medianWaitMs} /> },
  { title: 'Longest', kind: 'number', cell: ({ longestWaitMs }) => <Duration ms={longestWaitMs} /> },
  { title: 'Changed', kind: 'time', cell: ({ sinceMs = 0 }) => <Timestamp atMs={sinceMs} /> },
];

function Summary({
  view: { mode, pausedBy, missed, counts, actions },
}: {
  readonly view: RerunsView;
}): JSX.Element {
  // Only a local dashboard has a restart command, and only a console has a history.
  const hasHistory = useConnections().restartCommand === '';
  return (
    <>
      <p>
        {mode === 'on'
          ? 'A node runs Puppet again when a value, an exported resource or a query result in its catalog changes.'
          : 'Report mode: no node is rerun. This page shows what would run.'}
      </p>
      {missed !== undefined && (
        <p>
          <strong>
            {plural(missed.reruns, 'rerun')} would have brought changes about{' '}
            <Duration ms={missed.medianWaitMs} /> sooner.
          </strong>{' '}
          That is the median wait for the end of a regular Puppet run. A rerun takes the time of one run.
        </p>
      )}
      {pausedBy !== undefined && (
        <p class="warning">
          The whole site was paused by <bdi>{pausedBy}</bdi>.
        </p>
      )}
      <ul class="counts" aria-label="By status">
        {counts.map(({ status, tone, count }) => (
          <li key={status}>
            <Status sign={tone}>
              {plural(count, status, status === 'needs attention' ? 'need attention' : status)}
            </Status>
          </li>
        ))}
      </ul>
      <p class="ways">
        <Actions actions={actions} />
        {hasHistory && <PageLink to={{ kind: 'history', search: { plan: rerunPlan } }}>Past reruns</PageLink>}
      </p>
    </>
  );
}

export function RerunsPage({ filter }: { readonly filter: string }): JSX.Element {
  const [window, onWindowChange] = useState(initialRowRange);
  return (
    <WhenLoaded shown={useTopic({ kind: 'reruns', filter, window })} title="Reruns">
      {(view) => {
        const { mode, changes, missed, nodes, unseen } = view;
        const isActive = mode !== undefined && mode !== 'off';
        return (
          <>
            <header class="summary">
              <Heading title="Reruns">Reruns</Heading>
              {isActive && <Summary view={view} />}
            </header>
            <MissingDataNotice reasons={unseen} />
            {mode === undefined && unseen.length === 0 && <Empty title="You lack permission to see reruns" />}
            {mode === 'off' && (
              <Empty title="Reruns are off">
                <p>
                  With reruns, a node runs Puppet again when an input of its catalog changes. To see what
                  would run, set the mode of futurestore::reruns to report.
                </p>
              </Empty>
            )}
            {isActive && (
              <>
                <Section
                  title={mode === 'on' ? 'Changes under way' : 'Would run now'}
                  rows={changes}
                  emptyText={mode === 'on' ? 'No rerun is running or waiting.' : 'No node would be rerun.'}
                >
                  {changeColumns(mode === 'on' ? 'Age' : 'Waited')}
                </Section>
                {missed !== undefined && (
                  <Section title="Would have run" rows={missed.changes} emptyText="">
                    {missedColumns}
                  </Section>
                )}
                <section class="filtered">
                  <h2>Nodes</h2>
                  <Filter kind="reruns" filter={filter} label="Node, status, reason or input" />
                  {nodes.total === 0 ? (
                    <p class="none">
                      {filter === '' ? 'No node has reported its inputs yet.' : 'No nodes match.'}
                    </p>
                  ) : (
                    <LongTable
                      list={nodes}
                      label="Nodes"
                      columns={nodeColumns}
                      onWindowChange={onWindowChange}
                    />
                  )}
                </section>
              </>
            )}
          </>
        );
      }}
    </WhenLoaded>
  );
}

const inputColumns = (nodesTitle: string): Columns<InputRow> => [
  {
    title: 'Input',
    kind: 'name',
    cell: ({ kind, name }) => <InputLink name={name} keys={kind === 'question' ? undefined : name} />,
  },
  statusColumn,
  { title: nodesTitle, kind: 'text', cell: ({ nodes }) => <NameList names={nodes} /> },
];

export const NodeRerunSections = ({
  reruns: { status, inputs, contributions, mayContributeToMore },
}: {
  readonly reruns: NodeReruns;
}): JSX.Element => (
  <>
    {status !== undefined && (
      <section>
        <h2>Reruns</h2>
        <div class="why">
          {statusOf(status)}
          {status.detail !== '' && <p dir="auto">{status.detail}</p>}
          {status.reason !== '' && (
            <p>
              Change: <bdi>{status.reason}</bdi>
              {status.outdatedSinceMs !== undefined && <>, {age(status.outdatedSinceMs)} ago</>}
            </p>
          )}
          <Actions actions={status.actions} />
        </div>
      </section>
    )}
    <Section title="Inputs of its catalog" rows={inputs} emptyText="No inputs are recorded.">
      {inputColumns('Producers')}
    </Section>
    {(contributions.length > 0 || mayContributeToMore) && (
      <Section title="Contributes to" rows={contributions} emptyText="No input names this node.">
        {inputColumns('Consumers')}
      </Section>
    )}
    {mayContributeToMore && <p class="note">An input with many producers names only the first of them.</p>}
  </>
);
