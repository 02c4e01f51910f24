/** Pages of lists. A cursor names the last item, so no item is skipped or repeated if the list changes between two pages. */
import * as v from 'valibot';
import { described, wholeNumber } from './fields.ts';

export const pageQuery = {
  limit: v.optional(described(wholeNumber(1, 500), 'Default: 100.')),
  after: v.optional(described(v.pipe(v.string(), v.maxLength(1000)), '`next` of the previous page.')),
};

export const defaultLimit = 100;

/** The schema of a response with one page of items. */
export const pageSchema = <Item extends v.GenericSchema>(item: Item) =>
  v.object({ items: v.array(item), next: v.optional(described(v.string(), 'Absent on the last page.')) });

interface PageRequest {
  readonly limit?: number | undefined;
  readonly after?: string | undefined;
}

interface Page<Item> {
  readonly items: readonly Item[];
  readonly next: string | undefined;
}

/** Returns the page that follows the cursor `after`. `keyOf` must give each item a unique sort key. */
export const page = <Item>(
  all: readonly Item[],
  { limit = defaultLimit, after }: PageRequest,
  keyOf: (item: Item) => string,
  order: 'ascending' | 'descending' = 'ascending',
): Page<Item> => {
  const precedes = (one: string, other: string): boolean =>
    order === 'ascending' ? one < other : one > other;
  const afterKey = after === undefined ? undefined : Buffer.from(after, 'base64url').toString();
  const remaining = all
    .map((item) => ({ item, key: keyOf(item) }))
    .filter(({ key }) => afterKey === undefined || precedes(afterKey, key))
    .sort((one, other) => (precedes(one.key, other.key) ? -1 : 1));
  const items = remaining.slice(0, limit).map(({ item }) => item);
  const lastOfPage = remaining[limit - 1];
  const isLastPage = remaining.length <= limit;
  if (isLastPage || lastOfPage === undefined) return { items, next: undefined };
  return { items, next: Buffer.from(lastOfPage.key).toString('base64url') };
};
