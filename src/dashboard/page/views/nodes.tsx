/** The Nodes page: all nodes, unhealthy ones first. */
import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { noPuppetRun, type LastOrder, type NodeRow } from '../../models/index.ts';
import { useTopic } from '../parts/context.ts';
import { Filter } from '../parts/filter.tsx';
import { LongTable, statusColumn, type Columns } from '../parts/table.tsx';
import { Empty, Heading, WhenLoaded } from '../parts/notices.tsx';
import { LastKnown, Status } from '../parts/signs.tsx';
import { plural, Elapsed, PageLink, NodeLink } from '../parts/texts.tsx';
import { initialRowRange } from '../state/row-heights.ts';

const columns: Columns<NodeRow> = [
  {
    title: 'Node',
    kind: 'name',
    cell: ({ node, about }) => (
      <>
        <NodeLink node={node} />
        {about !== '' && (
          <bdi class="about">
            {about}
            <LastKnown />
          </bdi>
        )}
      </>
    ),
  },
  statusColumn,
  {
    title: 'Details',
    kind: 'text',
    cell: ({ detail, lastOrder }) => (
      <>
        {detail !== '' && <bdi class="clamped">{detail}</bdi>}
        {lastOrder !== undefined && <LastOrderText order={lastOrder} />}
      </>
    ),
  },
  {
    title: 'For',
    kind: 'time',
    cell: ({ sinceMs }) => sinceMs !== undefined && <Elapsed sinceMs={sinceMs} />,
  },
];

const LastOrderText = ({
  order: { plan, run, step, title, tone, status, sinceMs },
}: {
  readonly order: LastOrder;
}): JSX.Element => (
  <span class="about">
    Last order:{' '}
    <PageLink to={{ kind: 'plan-run', plan, run, step }}>
      <bdi>{title}</bdi>
    </PageLink>
    , <Status sign={tone}>{status}</Status>, <Elapsed sinceMs={sinceMs} /> ago
  </span>
);

export function NodesPage({ filter }: { readonly filter: string }): JSX.Element {
  const [window, onWindowChange] = useState(initialRowRange);
  const shown = useTopic({ kind: 'nodes', filter, window });
  return (
    <WhenLoaded shown={shown} title="Nodes">
      {({ nodes, counts, problem }) => (
        <>
          <header class="summary">
            <Heading title="Nodes">{plural(nodes.total, 'node')}</Heading>
            <ul class="counts" aria-label="By status">
              {Object.entries(counts).map(([status, { tone, count }]) => (
                <li key={status}>
                  <Status sign={tone}>
                    {count.toLocaleString('en')} {status === noPuppetRun ? 'without a Puppet run' : status}
                  </Status>
                </li>
              ))}
            </ul>
            <Filter kind="nodes" filter={filter} label="Name, status, or a selector such as role=web" />
          </header>
          {nodes.total === 0 ? (
            <Empty
              title={filter === '' ? 'No nodes have reported yet' : (problem ?? 'No nodes match the filter')}
            />
          ) : (
            <LongTable list={nodes} label="Nodes" onWindowChange={onWindowChange} columns={columns} />
          )}
        </>
      )}
    </WhenLoaded>
  );
}
