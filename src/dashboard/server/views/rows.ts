/** Helpers for paging and grouping long lists. */
import { normalizedCause } from '../../../orchestration/waits/index.ts';
import type { NameSample, Rows, RowRange } from '../../models/index.ts';

export const namesShown = 5;

/** Converts only the requested range of a list to rows. */
export const rowsInRange = <From, Row>(
  all: readonly From[],
  { from, count }: RowRange,
  toRow: (item: From, index: number) => Row,
): Rows<Row> => {
  // The list may have shrunk since the page requested this range, so move the range back to fit.
  const start = Math.max(0, Math.min(from, all.length - count));
  return {
    total: all.length,
    from: start,
    rows: all.slice(start, start + count).map((item, index) => toRow(item, start + index)),
  };
};

/** Counts the distinct names, and keeps the first few. */
export const nameSampleOf = (names: Iterable<string>): NameSample => {
  const all = new Set(names);
  return { total: all.size, first: [...all].slice(0, namesShown) };
};

/** Groups failures by cause, because hundreds of nodes often fail for the same reason. */
export const groupFailuresByCause = <
  Failure extends { readonly node: string; readonly cause: string; readonly sinceMs: number },
>(
  failures: readonly Failure[],
): readonly {
  /** The cause, with node-specific details removed. */
  readonly id: string;
  readonly first: Failure;
  readonly all: readonly Failure[];
  readonly sinceMs: number;
}[] => {
  const causes = new Map<string, [Failure, ...Failure[]]>();
  for (const failure of failures) {
    const id = normalizedCause(failure.cause, failure.node);
    const group = causes.get(id);
    if (group === undefined) causes.set(id, [failure]);
    else group.push(failure);
  }
  return [...causes].map(([id, all]) => ({
    id,
    first: all[0],
    all,
    sinceMs: all.reduce((earliest, { sinceMs }) => Math.min(earliest, sinceMs), Infinity),
  }));
};
