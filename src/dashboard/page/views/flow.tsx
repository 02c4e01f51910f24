/** The Flow page: which nodes use, or wait for, the values of which other nodes. */
import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import type { Flow, NodeGroup } from '../../models/index.ts';
import { useTopic } from '../parts/context.ts';
import { Filter } from '../parts/filter.tsx';
import { FlowDiagram } from '../parts/flow-diagram.tsx';
import { InputLink } from '../parts/input-link.tsx';
import { Empty, Heading, MissingDataNotice, WhenLoaded } from '../parts/notices.tsx';
import { LongTable, statusColumn, type Columns } from '../parts/table.tsx';
import { listText, plural } from '../parts/texts.tsx';
import { initialRowRange } from '../state/row-heights.ts';
import { KeyTabs } from './keys.tsx';

const groupText = ({ name, count }: NodeGroup): string =>
  count > 1 ? `${name} (${count.toLocaleString('en')})` : name;

const columns: Columns<Flow> = [
  {
    title: 'Value',
    kind: 'name',
    cell: ({ value, keys }) => <InputLink name={value} keys={keys} />,
  },
  statusColumn,
  { title: 'From', kind: 'short', cell: ({ from }) => groupText(from) },
  {
    title: 'To',
    kind: 'text',
    cell: ({ to, others }) =>
      `→ ${listText([...to.map(groupText), ...(others > 0 ? [plural(others, 'other node')] : [])])}`,
  },
];

export function FlowPage({ filter }: { readonly filter: string }): JSX.Element {
  const [window, onWindowChange] = useState(initialRowRange);
  return (
    <WhenLoaded shown={useTopic({ kind: 'flow', filter, window })} title="Flow of values">
      {({ flows, drawn, unseen: missingDataWarnings }) => (
        <>
          <KeyTabs current="Flow" />
          <header class="summary">
            <Heading title="Flow of values">Flow of values</Heading>
            <Filter kind="flow" filter={filter} label="Key or node" />
          </header>
          <MissingDataNotice reasons={missingDataWarnings} />
          {flows.total === 0 ? (
            <Empty title="No values found">
              <p>
                A value appears here while a client waits for it, or if a node’s last Puppet run used it.
                Exports, queries and compile-time values appear unless reruns are off.
              </p>
            </Empty>
          ) : (
            <>
              <figure class="flow-figure">
                <FlowDiagram flows={drawn} />
                {drawn.length < flows.total && (
                  <figcaption class="note">
                    The first {drawn.length} of {plural(flows.total, 'value')}. Filter to draw others.
                  </figcaption>
                )}
              </figure>
              <LongTable list={flows} label="Values" columns={columns} onWindowChange={onWindowChange} />
            </>
          )}
        </>
      )}
    </WhenLoaded>
  );
}
