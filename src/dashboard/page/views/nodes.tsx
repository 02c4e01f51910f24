/** The Nodes page: all nodes, unhealthy ones first. */
import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import type { NodeRow } from '../../models/index.ts';
import { useTopic } from '../parts/context.ts';
import { Filter } from '../parts/filter.tsx';
import { LongList } from '../parts/long-list.tsx';
import { Empty, Heading, Showing } from '../parts/notices.tsx';
import { Status } from '../parts/signs.tsx';
import { plural, Span, ToNode } from '../parts/texts.tsx';
import { firstWindow } from '../state/row-heights.ts';

const drawNode = ({ node, tone, status, detail, sinceMs }: NodeRow): JSX.Element => (
  <div class="line">
    <Status sign={tone}>{status}</Status>
    <span class="name">
      <ToNode node={node} />
    </span>
    <span class="detail">{detail}</span>
    <span class="since">{sinceMs !== undefined && <Span sinceMs={sinceMs} />}</span>
  </div>
);

export function NodesPage({ filter }: { readonly filter: string }): JSX.Element {
  const [window, look] = useState(firstWindow);
  const shown = useTopic({ kind: 'nodes', filter, window });
  return (
    <Showing shown={shown} title="Nodes">
      {({ nodes, counts, problem }) => (
        <>
          <header class="summary">
            <Heading title="Nodes">{plural(nodes.total, 'node')}</Heading>
            <ul class="counts" aria-label="By status">
              {Object.entries(counts).map(([status, { tone, count }]) => (
                <li key={status}>
                  <Status sign={tone}>
                    {count.toLocaleString('en')} {status}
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
            <LongList list={nodes} label="Nodes" guess={40} look={look} draw={drawNode} />
          )}
        </>
      )}
    </Showing>
  );
}
