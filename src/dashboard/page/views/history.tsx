/** The History page: search and export the runs that a console has archived. */
import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { awaitingApproval, historyStatuses, statusText, type StatusTone } from '../../models/index.ts';
import { WhenFetched, PagedTable, useApiResult, type ResultPage } from '../parts/answers.tsx';
import { useConnections } from '../parts/context.ts';
import { Empty, Heading, MissingDataNotice } from '../parts/notices.tsx';
import { PlanTabs } from '../parts/plan-tabs.tsx';
import { Status } from '../parts/signs.tsx';
import type { Columns } from '../parts/table.tsx';
import { PageLink, Timestamp } from '../parts/texts.tsx';
import { addressOf, readHistorySearch, type HistorySearch } from '../state/address.ts';
import { apiRoot } from '../state/api.ts';

interface Group {
  readonly title: string;
  readonly status: string;
  readonly nodeCount: number;
}

interface HistoryEntry {
  readonly id: string;
  readonly plan: string;
  /** The run's id. Absent for an event without a run, such as the publication of a plan. */
  readonly run?: string;
  readonly title: string;
  readonly status: string;
  readonly awaitsApproval?: boolean;
  readonly waitsForRun?: string;
  readonly startedAtMs: number;
  readonly startedByName?: string;
  readonly triggeredBy?: string;
  readonly cause?: string;
  readonly noop?: boolean;
  readonly nodeCount?: number;
  /** The outcome on the node that was searched for. */
  readonly nodeStatus?: string;
  readonly parameters?: Readonly<Record<string, string>>;
  /** Set if the entry stands for all runs of one Bolt process, or for all reruns of one change. */
  readonly group?: Group & { readonly boltProcess: string };
  readonly reruns?: Group & { readonly change: string };
}

interface SearchResults extends ResultPage<HistoryEntry> {
  /** The periods for which the history may lack runs. */
  readonly gaps: readonly { readonly reason: string; readonly text: string }[];
}

const tones = new Map<string, StatusTone>([
  ...['ok', 'changed', 'unchanged', 'published', 'done_earlier'].map((status) => [status, 'good'] as const),
  ...['cancelled', 'skipped', 'unknown', 'withdrawn'].map((status) => [status, 'off'] as const),
  ['running', 'busy'],
  ['waiting', 'waiting'],
  [awaitingApproval, 'approval'],
]);

const statusOf = ({ status, awaitsApproval, waitsForRun, group, reruns }: HistoryEntry): string => {
  if (awaitsApproval === true) return awaitingApproval;
  return (group ?? reruns)?.status ?? (waitsForRun === undefined ? status : 'waiting');
};

const Outcome = ({ status }: { readonly status: string }): JSX.Element => (
  <Status sign={tones.get(status) ?? 'bad'}>{statusText(status)}</Status>
);

const titleOf = (
  { plan, run, title, status, group, reruns, parameters = {}, noop, nodeStatus, cause }: HistoryEntry,
  search: HistorySearch,
): JSX.Element => {
  if (run === undefined)
    return (
      <>
        <bdi>{title}</bdi>
        {status === 'denied' && (
          <bdi class="about">The servers refused a request{cause === undefined ? '' : `: ${cause}`}</bdi>
        )}
      </>
    );
  if (group !== undefined)
    return (
      <PageLink to={{ kind: 'history', search: { ...search, boltProcess: group.boltProcess } }}>
        <bdi>{group.title}</bdi>
      </PageLink>
    );
  if (reruns !== undefined)
    return (
      <PageLink to={{ kind: 'history', search: { ...search, change: reruns.change } }}>
        <bdi>{reruns.title}</bdi>
      </PageLink>
    );
  const values = Object.entries(parameters).map(([name, text]) => `${name}: ${text}`);
  const details: string[] = [];
  if (noop === true) details.push('dry run');
  if (nodeStatus) details.push(`this node: ${statusText(nodeStatus)}`);
  if (cause) details.push(cause);
  return (
    <>
      <PageLink to={{ kind: 'plan-run', plan, run }}>
        <bdi>{title}</bdi>
      </PageLink>
      {values.length > 0 && <bdi class="about clamped">{values.join(' · ')}</bdi>}
      <bdi class="about">{details.join(' · ')}</bdi>
    </>
  );
};

const columnsFor = (search: HistorySearch): Columns<HistoryEntry> => [
  { title: 'Run', kind: 'name', cell: (entry) => titleOf(entry, search) },
  { title: 'Status', kind: 'status', cell: (entry) => <Outcome status={statusOf(entry)} /> },
  {
    title: 'By',
    kind: 'short',
    cell: ({ startedByName: name = 'unknown', triggeredBy }) => (
      <bdi>{triggeredBy === undefined ? name : `${name}, for ${triggeredBy}`}</bdi>
    ),
  },
  {
    title: 'Nodes',
    kind: 'number',
    cell: (entry) => (entry.group ?? entry.reruns ?? entry).nodeCount?.toLocaleString('en'),
  },
  { title: 'Started', kind: 'time', cell: ({ startedAtMs }) => <Timestamp atMs={startedAtMs} /> },
];

const nameFields = [
  ['node', 'Node', 'web*'],
  ['plan', 'Plan', ''],
  ['parameter', 'Parameter', 'version=2.4'],
  ['person', 'Person', ''],
] as const;
const dayFields = [
  ['from', 'First day'],
  ['until', 'Last day'],
] as const;
const formats = { json: 'JSON', csv: 'CSV', 'csv-nodes': 'CSV with a row per node' };

/** Days are those of the browser's time zone, like the times on the page. */
const timeOf = (day: string, time: string): string => String(Math.max(0, Date.parse(`${day}T${time}`)));

const queryOf = ({ from, until, ...rest }: HistorySearch, more: Readonly<Record<string, string>>): string =>
  new URLSearchParams({
    ...rest,
    ...(from !== undefined && { fromMs: timeOf(from, '00:00') }),
    ...(until !== undefined && { untilMs: timeOf(until, '24:00') }),
    ...more,
  }).toString();

interface SearchFormProps {
  readonly search: HistorySearch;
  /** Called if the same search is submitted again, which does not change the address. */
  readonly repeat: () => void;
}

const submitSearch = (event: SubmitEvent, { search, repeat }: SearchFormProps): void => {
  event.preventDefault();
  const fields = new FormData(event.currentTarget as HTMLFormElement);
  const address = addressOf({
    kind: 'history',
    search: readHistorySearch((name) => fields.get(name) as string),
  });
  if (address === addressOf({ kind: 'history', search })) repeat();
  else location.hash = address;
};

const SearchForm = ({ search, repeat }: SearchFormProps): JSX.Element => (
  <form
    class="history-search"
    role="search"
    aria-label="History"
    onSubmit={(event) => submitSearch(event, { search, repeat })}
  >
    {nameFields.map(([name, label, example]) => (
      <label key={name} class="filter">
        {label}
        <input
          name={name}
          defaultValue={search[name] ?? ''}
          placeholder={example}
          spellcheck={false}
          autocapitalize="none"
        />
      </label>
    ))}
    <label class="filter">
      Status
      <select name="status">
        <option value="">any</option>
        {historyStatuses.map((status) => (
          <option key={status} value={status} selected={status === search.status}>
            {status === 'running' ? 'running or waiting' : statusText(status)}
          </option>
        ))}
      </select>
    </label>
    {dayFields.map(([name, label]) => (
      <label key={name} class="filter">
        {label}
        <input name={name} type="date" max="9999-12-31" defaultValue={search[name] ?? ''} />
      </label>
    ))}
    <input type="hidden" name="boltProcess" value={search.boltProcess ?? ''} />
    <input type="hidden" name="change" value={search.change ?? ''} />
    <button class="main">Search</button>
  </form>
);

interface ResultsProps {
  readonly search: HistorySearch;
  readonly path: string;
  readonly results: SearchResults;
}

function Results({ search, path, results }: ResultsProps): JSX.Element {
  // Every history starts somewhere, so the gap before its start gets a footnote instead of a warning.
  const initialGaps = results.gaps.filter(
    ({ reason }) => reason === 'before_first_start' || reason === 'retention',
  );
  return (
    <>
      <MissingDataNotice
        reasons={results.gaps.filter((gap) => !initialGaps.includes(gap)).map(({ text }) => text)}
      />
      {results.items.length === 0 ? (
        <Empty title="No runs match" />
      ) : (
        <>
          <PagedTable key={path} path={path} page={results} label="Runs" columns={columnsFor(search)} />
          <p class="ways rest">
            Export all matches:
            {Object.entries(formats).map(([format, text]) => (
              <a key={format} href={`${apiRoot}/history/export?${queryOf(search, { format })}`} download>
                {text}
              </a>
            ))}
          </p>
        </>
      )}
      {initialGaps.map(({ text }) => (
        <p key={text} class="rest">
          {text}
        </p>
      ))}
    </>
  );
}

/** Requests the results once, so a new `key` requests them again. */
const FetchedResults = ({ search, path }: Omit<ResultsProps, 'results'>): JSX.Element => (
  <WhenFetched answer={useApiResult<SearchResults>(path)}>
    {(results) => <Results search={search} path={path} results={results} />}
  </WhenFetched>
);

export function HistoryPage({ search }: { readonly search: HistorySearch }): JSX.Element {
  const { boltProcess, change, ...searchWithoutGroup } = search;
  const isOfGroup = boltProcess !== undefined || change !== undefined;
  const listOptions = { limit: '50', ...(!isOfGroup && { group: 'all' }) };
  const path = `/history?${queryOf(search, listOptions)}`;
  const [repeats, setRepeats] = useState(0);
  // Only a local dashboard has a restart command.
  const isLocal = Boolean(useConnections().restartCommand);
  return (
    <>
      <PlanTabs current="history" />
      <header class="summary">
        <Heading title="History">History</Heading>
        {!isLocal && <SearchForm key={path} search={search} repeat={() => setRepeats(repeats + 1)} />}
        {isOfGroup && (
          <p class="note">
            These are{' '}
            {change === undefined ? 'the operations of one Bolt process' : 'reruns with the same reason'}.{' '}
            <PageLink to={{ kind: 'history', search: searchWithoutGroup }}>Show all runs</PageLink>
          </p>
        )}
      </header>
      {isLocal ? (
        <Empty title="Only a console keeps a history">
          <p>This dashboard shows the recent runs that the servers have. See futurestore console --help.</p>
        </Empty>
      ) : (
        <FetchedResults key={repeats} search={search} path={path} />
      )}
    </>
  );
}
