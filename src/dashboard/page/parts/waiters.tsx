/** Lists the clients that wait for a key, and where they wait. */
import type { JSX } from 'preact';
import type { Rows, Waiter, RowRange } from '../../models/index.ts';
import { LongTable, type Columns } from './table.tsx';
import { Status } from './signs.tsx';
import { plural, Elapsed, NodeLink } from './texts.tsx';

const columns: Columns<Waiter> = [
  {
    title: 'Client',
    kind: 'name',
    cell: ({ who, node }) => (node === who ? <NodeLink node={node} /> : <bdi>{who}</bdi>),
  },
  {
    title: 'Status',
    kind: 'status',
    cell: ({ isStalled }) => (
      <Status sign={isStalled ? 'bad' : 'waiting'}>{isStalled ? 'Stuck' : 'Waiting'}</Status>
    ),
  },
  {
    title: 'Resource',
    kind: 'text',
    cell: ({ place, run }) => (
      <>
        <bdi class="resource">{place}</bdi>
        {run !== undefined && <bdi class="about">Puppet run {run}</bdi>}
      </>
    ),
  },
  { title: 'Server', kind: 'short', cell: ({ server }) => server },
  { title: 'Waiting for', kind: 'time', cell: ({ sinceMs }) => <Elapsed sinceMs={sinceMs} /> },
];

interface WaitersProps {
  readonly waiters: Rows<Waiter>;
  /** What they wait for. */
  readonly subject?: 'key' | 'turn';
  readonly onWindowChange: (window: RowRange) => void;
}

export const Waiters = ({ waiters, subject = 'key', onWindowChange }: WaitersProps): JSX.Element => (
  <section>
    <h2>{`${waiters.total === 0 ? 'No waits' : plural(waiters.total, 'wait')} for this ${subject}`}</h2>
    {waiters.total > 0 && (
      <LongTable list={waiters} label="Waits" onWindowChange={onWindowChange} columns={columns} />
    )}
  </section>
);
