/** Components that load and show responses of the HTTP API. */
import type { ComponentChildren, JSX } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { callApi, isUnanswered, type ApiResult } from '../state/api.ts';
import { Warnings } from './approval-review.tsx';
import { useConnections, useIsOutOfDate } from './context.ts';
import { Loading } from './notices.tsx';
import { StatusIcon } from './signs.tsx';
import { Table, type Columns } from './table.tsx';

/**
 * Fetches `path`, and returns undefined while loading. The request waits until the page's WebSocket is open, because a page opened with a
 * one-time link receives its session over that socket. A request that an outage has ended counts as loading, and is repeated afterwards.
 */
export function useApiResult<Value>(path: string): ApiResult<Value> | undefined {
  const isOpen = useConnections().serverConnection.kind === 'open';
  const isOutOfDate = useIsOutOfDate();
  const [loaded, setLoaded] = useState<{ readonly path: string; readonly answer: ApiResult<Value> }>();
  const answer = loaded?.path === path ? loaded.answer : undefined;
  const isMissing = answer === undefined || (!answer.ok && isUnanswered(answer));
  const awaitsServers = isOutOfDate && isMissing;
  useEffect(() => {
    let isCurrent = true;
    if (awaitsServers) setLoaded(undefined);
    else if (isOpen)
      void callApi<Value>(path).then((answer) => {
        if (isCurrent) setLoaded({ path, answer });
      });
    return () => {
      isCurrent = false;
    };
  }, [path, isOpen, awaitsServers]);
  return awaitsServers ? undefined : answer;
}

export const Problems = ({ problems }: { readonly problems: readonly string[] }): JSX.Element => (
  <div class="unseen" role="alert">
    <StatusIcon sign="bad" />
    <ul>
      {problems.map((problem) => (
        <li key={problem} dir="auto">
          {problem}
        </li>
      ))}
    </ul>
  </div>
);

interface WhenFetchedProps<Value> {
  readonly answer: ApiResult<Value> | undefined;
  readonly children: (value: Value) => ComponentChildren;
}

/** Shows a loading notice, the request's errors, or `children` rendered with the response. */
export function WhenFetched<Value>({ answer, children }: WhenFetchedProps<Value>): JSX.Element {
  if (answer === undefined) return <Loading />;
  if (!answer.ok) return <Problems problems={answer.problems} />;
  return (
    <>
      <Warnings warnings={answer.warnings ?? []} />
      {children(answer.value)}
    </>
  );
}

export interface ResultPage<Item> {
  readonly items: readonly Item[];
  readonly next?: string;
}

interface PagedTableProps<Item> {
  /** Must already contain a query string. */
  readonly path: string;
  readonly page: ResultPage<Item>;
  readonly label: string;
  readonly columns: Columns<Item>;
}

/** A table with a button for its next page. */
export function PagedTable<Item extends object>({
  path,
  page,
  label,
  columns,
}: PagedTableProps<Item>): JSX.Element {
  const [loaded, setLoaded] = useState(page);
  const [problems, setProblems] = useState<readonly string[]>([]);
  const { items, next } = loaded;
  const loadMore = async (after: string): Promise<void> => {
    const answer = await callApi<ResultPage<Item>>(`${path}&after=${encodeURIComponent(after)}`);
    setProblems(answer.ok ? [] : answer.problems);
    if (answer.ok) setLoaded({ ...answer.value, items: [...items, ...answer.value.items] });
  };
  return (
    <>
      <Table label={label} columns={columns} rows={items} />
      {problems.length > 0 && <Problems problems={problems} />}
      {next !== undefined && (
        <button type="button" class="quiet" onClick={() => void loadMore(next)}>
          Show more
        </button>
      )}
    </>
  );
}
