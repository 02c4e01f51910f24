/** Makes a query return `certname` too, so that its rows show their producers whichever columns the user has selected. */

const entitiesWithCertname: ReadonlySet<unknown> = new Set([
  'nodes',
  'inventory',
  'facts',
  'fact_contents',
  'factsets',
  'resources',
  'catalogs',
  'edges',
  'reports',
  'events',
  'package_inventory',
  'catalog_inputs',
  'catalog_input_contents',
]);

const isClause = (clause: unknown, ...operators: readonly string[]): clause is readonly unknown[] =>
  Array.isArray(clause) && operators.includes(clause[0] as string);

/** With one more column, groups would split, and PostgreSQL may choose other rows for a page. */
const choosesRows = (clause: unknown): boolean => isClause(clause, 'group_by', 'limit', 'offset');

const pqlUpToColumns = /^\s*\w+\s*\[/;

/**
 * `parsed` is the query as an array. Returns both forms with the column. Undefined if the query has it, or could return other rows with it.
 */
export const withCertname = (
  query: unknown,
  parsed: unknown,
): { readonly query: unknown; readonly parsed: unknown } | undefined => {
  if (!isClause(parsed, 'from')) return undefined;
  const [, entity, extract, ...paging] = parsed;
  if (!entitiesWithCertname.has(entity) || !isClause(extract, 'extract')) return undefined;
  const [, selected, ...rest] = extract;
  const columns: readonly unknown[] = Array.isArray(selected) ? selected : [selected];
  const arePlain =
    columns.length > 0 && columns.every((one) => typeof one === 'string' && one !== 'function');
  if (!arePlain || columns.includes('certname') || [...rest, ...paging].some(choosesRows)) return undefined;
  const extended = ['from', entity, ['extract', ['certname', ...columns], ...rest], ...paging];
  // PQL stays text, because JavaScript has rounded the large integers of the parsed form.
  const isPql = typeof query === 'string' && pqlUpToColumns.test(query);
  return { query: isPql ? query.replace(pqlUpToColumns, '$&certname, ') : extended, parsed: extended };
};
