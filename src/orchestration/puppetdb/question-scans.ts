/**
 * Works out what a query reads, so that it is repeated only after a change that can affect it.
 *
 * A query and each of its subqueries is one scan: of the rows that may meet a condition, it reads some values. If those are unchanged for
 * all scans and all nodes, so is the answer. Whatever is not understood here makes a condition wider, or the whole query opaque.
 */
import { volatileColumn } from './question-secret.ts';

export type Table = 'nodes' | 'facts' | 'resources';
/** What a Puppet run submits to PuppetDB. */
export type RunPart = 'facts' | 'catalog' | 'report';
/** A column, and the keys below it. */
export type Path = readonly string[];

/** Is false only for rows that PuppetDB would not select. */
export type Condition =
  | { readonly kind: 'and' | 'or'; readonly parts: readonly Condition[] }
  | {
      readonly kind: 'equals';
      readonly path: Path;
      readonly literals: readonly unknown[];
      readonly values: readonly string[];
    };

export interface Scan {
  readonly table: Table;
  readonly condition: Condition;
  readonly paths: readonly Path[];
  /** A node that has no matching row contributes nothing to the answer. */
  readonly isRequired: boolean;
}

export interface Analysis {
  readonly scans: readonly Scan[];
  /** It could not be analysed, so every Puppet run affects it. */
  readonly isOpaque: boolean;
  /** Each row of the answer names a node, and depends only on that node. */
  readonly isPerNode: boolean;
  /** It may see inactive nodes, whose rows no scan follows. */
  readonly seesInactive: boolean;
  readonly parts: readonly RunPart[];
  /** The resource types that it names. */
  readonly types: readonly string[];
}

interface Entity {
  readonly table: Table;
  /** What it returns without `extract`. */
  readonly columns: readonly string[];
  /** The table `facts` has rows of two shapes: one with all facts of a node, and one for each fact. */
  readonly shape?: 'inventory' | 'fact';
}

const reportColumns = ['hash', 'status', 'noop', 'noop_pending', 'corrective_change', 'job_id'];
const nodeColumns = [
  'certname',
  'deactivated',
  'expired',
  'cached_catalog_status',
  ...['facts', 'catalog', 'report'].flatMap((part) => [`${part}_environment`, `${part}_timestamp`]),
  ...reportColumns.map((column) => `latest_report_${column}`),
];
const factColumns = ['certname', 'environment', 'name', 'value'];
const resourceColumns = 'certname environment type title tags exported parameters resource file line';

const entities = new Map<unknown, Entity>([
  ['nodes', { table: 'nodes', columns: nodeColumns }],
  [
    'inventory',
    { table: 'facts', shape: 'inventory', columns: ['certname', 'environment', 'timestamp', 'facts'] },
  ],
  ['facts', { table: 'facts', shape: 'fact', columns: factColumns }],
  ['fact_contents', { table: 'facts', shape: 'fact', columns: factColumns }],
  ['resources', { table: 'resources', columns: resourceColumns.split(' ') }],
]);

/** PuppetDB converts the values of other columns, such as times, before it compares them. */
const comparableColumn =
  /^(?:certname|(?:\w+_)?environment|type|title|tags|name|value|facts|parameters|latest_report_status)$/;
const comparisons: ReadonlySet<unknown> = new Set(['=', '~', '~>', '<', '>', '<=', '>=', 'null?']);
const anyRow: Condition = { kind: 'and', parts: [] };

class OpaqueQuery extends Error {}

const listOf = (value: unknown): readonly unknown[] => {
  if (Array.isArray(value)) return value;
  throw new OpaqueQuery();
};

const oneOrMore = (value: unknown): readonly unknown[] => (Array.isArray(value) ? value : [value]);

/** Values are compared without regard to type and case, which can only make a condition wider. Undefined unless it is a scalar. */
export const comparableText = (value: unknown): string | undefined =>
  typeof value === 'string' || typeof value === 'number' || typeof value === 'boolean'
    ? String(value).toLowerCase()
    : undefined;

const equals = (path: Path, literals: readonly unknown[]): Condition => {
  const values = literals.map(comparableText);
  return values.every((value) => value !== undefined) ? { kind: 'equals', path, literals, values } : anyRow;
};

/** Such as `facts.os.family`. From a quoted key, an index or `match()` on, the path stands for everything below it, and is not exact. */
const dottedPath = (field: string): { readonly path: Path; readonly isExact: boolean } => {
  const [plain = ''] = /^[\w-]+(?:\.[\w-]+)*(?=$|[.[])/.exec(field) ?? [];
  return { path: plain.split('.'), isExact: plain === field };
};

const aliases = new Map<string, Path>([
  ['tag', ['tags']],
  ['trusted', ['facts', 'trusted']],
  // The paths in `fact_contents` follow from a fact's name and value.
  ['path', ['value']],
]);

/** The part of the query that concerns one entity. */
interface Scope {
  readonly entity: string;
  readonly paths: Path[];
  readonly isRequired: boolean;
}

const entityOf = (name: unknown): Entity => {
  const entity = entities.get(name);
  if (entity === undefined) throw new OpaqueQuery();
  return entity;
};

const fieldOf = (entity: string, field: unknown): ReturnType<typeof dottedPath> => {
  if (Array.isArray(field) && field[0] === 'parameter' && typeof field[1] === 'string')
    return { path: ['parameters', field[1]], isExact: true };
  if (typeof field !== 'string') throw new OpaqueQuery();
  const { path: given, isExact } = dottedPath(field);
  const [column = '', ...keys] = given;
  const path = [...(aliases.get(column) ?? [column]), ...keys];
  if (!entityOf(entity).columns.includes(path[0] ?? '')) throw new OpaqueQuery();
  return { path, isExact };
};

class Analyser {
  readonly scans: Scan[] = [];
  seesInactive = false;
  /** A subquery connects different nodes. */
  joinsNodes = false;

  /** Adds the scans of a query or subquery, and returns the columns that it selects. */
  select(
    name: unknown,
    clauses: readonly unknown[],
    role: 'answer' | 'required' | 'optional',
  ): readonly unknown[] {
    const { table, shape, columns: allColumns } = entityOf(name);
    const scope: Scope = { entity: String(name), paths: [], isRequired: role !== 'optional' };
    const parts: Condition[] = shape === undefined ? [] : [equals(['shape'], [shape])];
    let columns: readonly unknown[] = allColumns;
    const remaining = [...clauses];
    for (const clause of remaining) {
      const [operator, ...operands] = listOf(clause);
      if (operator === 'extract') {
        const selected = oneOrMore(operands[0]);
        columns = selected[0] === 'function' ? [selected] : selected;
        remaining.push(...operands.slice(1));
      } else if (operator === 'group_by') for (const column of operands) this.#readColumn(scope, column);
      else if (operator !== 'order_by') parts.push(this.#condition(scope, clause, scope.isRequired));
    }
    for (const column of columns) {
      const isIgnored = role === 'answer' && typeof column === 'string' && volatileColumn.test(column);
      if (!isIgnored) this.#readColumn(scope, column);
    }
    if (shape === 'fact') scope.paths.push(['name']);
    if (name === 'fact_contents') scope.paths.push(['value']);
    this.scans.push({
      table,
      condition: { kind: 'and', parts },
      paths: scope.paths,
      isRequired: scope.isRequired,
    });
    return columns;
  }

  #readColumn(scope: Scope, column: unknown): void {
    const fields = Array.isArray(column) && column[0] === 'function' ? column.slice(2) : [column];
    for (const field of fields) {
      const { path } = fieldOf(scope.entity, field);
      // `resource` is PuppetDB's hash of the parameters, which can be large.
      scope.paths.push(path[0] === 'parameters' ? ['resource'] : path);
    }
  }

  #condition(scope: Scope, expression: unknown, isRequired: boolean): Condition {
    const [operator, ...operands] = listOf(expression);
    const [field, operand] = operands;
    if (operator === 'and' || operator === 'or' || operator === 'not') {
      const parts = operands.map((part) => this.#condition(scope, part, isRequired && operator === 'and'));
      return operator === 'not' || parts.length === 0 ? anyRow : { kind: operator, parts };
    }
    if (comparisons.has(operator))
      return this.#comparison(scope, field, operator === '=' ? [operand] : undefined, isRequired);
    if (operator === 'subquery') {
      this.select(
        field,
        [['extract', ['certname'], ...operands.slice(1)]],
        isRequired ? 'required' : 'optional',
      );
      return anyRow;
    }
    if (operator !== 'in') throw new OpaqueQuery();
    const [kind, values] = listOf(operand);
    if (kind === 'array') return this.#comparison(scope, field, listOf(values), isRequired);
    this.#subquery(scope, oneOrMore(field), listOf(operand), isRequired);
    return anyRow;
  }

  /** `literals`: the field must equal one of them. Undefined for any other comparison. */
  #comparison(
    scope: Scope,
    field: unknown,
    literals: readonly unknown[] | undefined,
    isRequired: boolean,
  ): Condition {
    const [kind, name] = oneOrMore(field);
    if (kind === 'node_state' || kind === 'node') {
      this.seesInactive = true;
      return anyRow;
    }
    if (kind === 'fact' && typeof name === 'string') {
      const path = ['facts', name];
      const parts = [
        equals(['shape'], ['inventory']),
        literals === undefined ? anyRow : equals(path, literals),
      ];
      this.scans.push({ table: 'facts', condition: { kind: 'and', parts }, paths: [path], isRequired });
      return anyRow;
    }
    const { path, isExact } = fieldOf(scope.entity, field);
    scope.paths.push(path);
    if (literals === undefined || !isExact) return anyRow;
    if (field === 'path')
      return equals(
        ['name'],
        literals.map((keys) => listOf(keys)[0]),
      );
    // There, `value` is any value within the fact.
    if (field === 'value' && scope.entity === 'fact_contents') return anyRow;
    const isFlag = field === 'exported' && literals.every((literal) => typeof literal === 'boolean');
    return isFlag || comparableColumn.test(path[0] ?? '') ? equals(path, literals) : anyRow;
  }

  /** `['from', ENTITY, …]`, or the older `['extract', COLUMNS, ['select_ENTITY', …]]`. */
  #subquery(
    scope: Scope,
    fields: readonly unknown[],
    subquery: readonly unknown[],
    isRequired: boolean,
  ): void {
    for (const field of fields) scope.paths.push(fieldOf(scope.entity, field).path);
    const [operator, first, ...rest] = subquery;
    const role = isRequired ? 'required' : 'optional';
    let columns: readonly unknown[];
    if (operator === 'from') columns = this.select(first, rest, role);
    else if (operator === 'extract' && rest.length === 1) {
      const [selector, ...clauses] = listOf(rest[0]);
      columns = this.select(
        /^select_(\w+)$/.exec(String(selector))?.[1],
        [['extract', first], ...clauses],
        role,
      );
    } else throw new OpaqueQuery();
    if (!fields.some((field, at) => field === 'certname' && columns[at] === 'certname'))
      this.joinsNodes = true;
  }
}

const partOfNodeColumn = (column: string): readonly RunPart[] => {
  if (/report|cached/.test(column)) return ['report'];
  return (['facts', 'catalog'] as const).filter((part) => column.startsWith(part));
};

const partsOf = (scans: readonly Scan[]): readonly RunPart[] => {
  const parts = scans.flatMap(({ table, paths }): readonly RunPart[] => {
    if (table === 'nodes') return paths.flatMap(([column = '']) => partOfNodeColumn(column));
    return table === 'facts' ? ['facts'] : ['catalog'];
  });
  // A node appears with its first facts.
  return parts.length === 0 ? ['facts'] : [...new Set(parts)];
};

const typesIn = (query: unknown): readonly string[] => {
  if (!Array.isArray(query)) return [];
  const [operator, field, operand] = query as readonly unknown[];
  if (field !== 'type') return query.flatMap(typesIn);
  const [kind, values] = oneOrMore(operand);
  const named = operator === 'in' && kind === 'array' ? oneOrMore(values) : operator === '=' ? [operand] : [];
  return named.filter((type) => typeof type === 'string');
};

const opaqueAnalysis = (query: unknown): Analysis => ({
  scans: [{ table: 'nodes', condition: anyRow, paths: [[]], isRequired: false }],
  isOpaque: true,
  isPerNode: false,
  seesInactive: true,
  parts: /report|event/.test(JSON.stringify(query)) ? ['facts', 'catalog', 'report'] : ['facts', 'catalog'],
  types: typesIn(query),
});

/** A query that is still in PQL is opaque. */
export const analyse = (query: unknown): Analysis => {
  try {
    const [operator, entity, ...clauses] = listOf(query);
    if (operator !== 'from') return opaqueAnalysis(query);
    const analyser = new Analyser();
    const columns = analyser.select(entity, clauses, 'answer');
    const { scans, joinsNodes, seesInactive } = analyser;
    return {
      scans: joinsNodes ? scans.map((scan) => ({ ...scan, isRequired: false })) : scans,
      isOpaque: false,
      isPerNode: !joinsNodes && columns.includes('certname'),
      // PuppetDB leaves inactive nodes out of the answer, but not out of subqueries.
      seesInactive: seesInactive || joinsNodes,
      parts: partsOf(scans),
      types: typesIn(query),
    };
  } catch (error) {
    if (error instanceof OpaqueQuery) return opaqueAnalysis(query);
    throw error;
  }
};
