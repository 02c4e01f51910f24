/** The key browser: one page of keys with their state, value, producer, age and consumers. */
import type { JSX } from 'preact';
import { useEffect } from 'preact/hooks';
import type { KeyRow, NameSample } from '../../models/index.ts';
import { useTopic } from '../parts/context.ts';
import { Filter } from '../parts/filter.tsx';
import { Empty, Heading, MissingDataNotice, WhenLoaded } from '../parts/notices.tsx';
import { Status } from '../parts/signs.tsx';
import { Table, type Columns } from '../parts/table.tsx';
import { Elapsed, FutureLink, NameList, PageLink, plural } from '../parts/texts.tsx';
import { addressOf } from '../state/address.ts';

const tabs = [
  [{ kind: 'keys', filter: '' }, 'Published values'],
  [{ kind: 'keys', filter: '**' }, 'All keys'],
  [{ kind: 'flow', filter: '' }, 'Flow'],
] as const;

export const KeyTabs = ({ current }: { readonly current: (typeof tabs)[number][1] }): JSX.Element => (
  <nav class="tabs" aria-label="About keys">
    {tabs.map(([route, text]) => (
      <a key={text} href={addressOf(route)} aria-current={text === current ? 'page' : undefined}>
        {text}
      </a>
    ))}
  </nav>
);

const consumers = (verb: string, { total, first }: NameSample): JSX.Element | false =>
  total > 0 && (
    <p>
      {verb} <NameList names={{ total, first: first.slice(0, 2) }} />
    </p>
  );

const valueCell = ({ id, state, isSensitive, value }: KeyRow): JSX.Element | string | false => {
  if (value?.kind === 'bytes') return `${value.size.toLocaleString('en')} bytes of binary data`;
  if (value?.kind === 'text')
    return (
      <bdi class="resource clamped">
        {value.text}
        {!value.isWhole && '…'}
      </bdi>
    );
  // The viewer may not read it, or the values above it were too large.
  return (
    state === 'resolved' && !isSensitive && <PageLink to={{ kind: 'future', key: id }}>Not loaded</PageLink>
  );
};

const columns: Columns<KeyRow> = [
  {
    title: 'Key',
    kind: 'name',
    cell: ({ id, isSensitive }) => (
      <>
        <FutureLink futureKey={id} /> {isSensitive && <span class="badge">sensitive</span>}
      </>
    ),
  },
  { title: 'State', kind: 'short', cell: ({ tone, state }) => <Status sign={tone}>{state}</Status> },
  { title: 'Value', kind: 'text', cell: valueCell },
  { title: 'Producer', kind: 'short', cell: ({ producer }) => <bdi>{producer}</bdi> },
  {
    title: 'Consumers',
    kind: 'text',
    cell: ({ users: usingNodes, waiters, outdated: outdatedCount }) => (
      <>
        {consumers('Awaited by', waiters)}
        {consumers('Used by', usingNodes)}
        {outdatedCount > 0 && (
          <Status sign="caution">{outdatedCount.toLocaleString('en')} with an outdated value</Status>
        )}
      </>
    ),
  },
  { title: 'Age', kind: 'time', cell: ({ changedAtMs }) => <Elapsed sinceMs={changedAtMs} /> },
];

const emptyTitle = (isComplete: boolean, after: string): string => {
  if (!isComplete) return 'No match among the keys that could be checked';
  return after === '' ? 'No keys found' : 'No more keys';
};

export function KeysPage({
  filter,
  after,
}: {
  readonly filter: string;
  readonly after: string;
}): JSX.Element {
  useEffect(() => {
    scrollTo(0, 0);
  }, [after]);
  return (
    <WhenLoaded shown={useTopic({ kind: 'keys', filter, after })} title="Keys">
      {({ keys, next, searchedCount, isComplete, note, unseen }) => (
        <>
          <KeyTabs current={filter === '' ? 'Published values' : 'All keys'} />
          <header class="summary">
            <Heading title="Keys">Keys</Heading>
            <Filter kind="keys" filter={filter} label="Part of a key, or a pattern such as nodes/*/out/url" />
          </header>
          <MissingDataNotice reasons={unseen} />
          {searchedCount !== undefined && (
            <p class="note" role="status">
              Searching: {plural(searchedCount, 'key')} checked so far…
            </p>
          )}
          {keys.length > 0 && <Table label="Keys" columns={columns} rows={keys} />}
          {keys.length === 0 && searchedCount === undefined && (
            <Empty title={emptyTitle(isComplete, after)}>
              {filter === '' && <p>This tab lists the keys below nodes/*/out and shared.</p>}
              {note !== undefined && <p>{note}</p>}
            </Empty>
          )}
          <p class="ways rest">
            {after !== '' && (
              <PageLink class="button" to={{ kind: 'keys', filter }}>
                First page
              </PageLink>
            )}
            {next !== undefined && (
              <PageLink class="button" to={{ kind: 'keys', filter, after: next }}>
                Next page
              </PageLink>
            )}
          </p>
        </>
      )}
    </WhenLoaded>
  );
}
