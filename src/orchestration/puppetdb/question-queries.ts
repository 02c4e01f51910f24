/**
 * Turns a recorded question into the query that Puppet sent, and PuppetDB's response into rows with digests.
 *
 * A question is a collection of exported resources, or a PuppetDB query, that was used to compile a catalog.
 *
 * It is recorded as JSON: `{type, filter}` for a collection, or `{query}`. If the digests of its rows change, the catalog is outdated.
 */
import { isObject } from '../../lib/values/index.ts';
import { extendedSuffix, steadySuffix, type AnswerRow } from '../reruns/index.ts';
import { PuppetDbError } from './connection.ts';
import { Measurements } from './measurements.ts';
import { withoutVolatileColumns } from './question-secret.ts';

export type PuppetDbRequest =
  /** A query, in PQL or as an array. A `question` may be slow, whereas a `poll` that is slow shows that PuppetDB is unwell. */
  | { readonly kind: 'question' | 'poll'; readonly query: unknown }
  /** Returns a query in PQL as an array, without running it. */
  | { readonly kind: 'parse'; readonly query: string }
  /** Returns PuppetDB's time, in milliseconds since 1970. */
  | { readonly kind: 'time' };

/** Rejects with a `PuppetDbError`. */
export type SendRequest = (request: PuppetDbRequest, signal: AbortSignal) => Promise<unknown>;

export type Row = Readonly<Record<string, unknown>>;

export interface QuestionQuery {
  readonly query: unknown;
  /** The resource type, for a collection. */
  readonly type?: string;
  /** For a steady question: what its digests omit. */
  readonly measurements?: Measurements;
  /** The service has added the column `certname`, which the compilation did not get. */
  readonly hasAddedNames?: true;
}

/**
 * Translates a collector's filter into a query expression, as PuppetDB's resource terminus does. For example, `['port', '!=', 80]` becomes
 * `['not', ['=', ['parameter', 'port'], 80]]`.
 */
const expressionOf = (filter: unknown): unknown => {
  const [left, operator, right] = filter as readonly unknown[];
  if (operator === 'and' || operator === 'or') return [operator, expressionOf(left), expressionOf(right)];
  const field = left === 'tag' || left === 'title' ? left : ['parameter', left];
  const equality = ['=', field, left === 'tag' ? String(right).toLowerCase() : right];
  return operator === '!=' ? ['not', equality] : equality;
};

const exportsQuery = (fields: readonly string[], conditions: readonly unknown[]): unknown => [
  'from',
  'resources',
  ['extract', fields, ['and', ['=', 'exported', true], ...conditions]],
];

/**
 * Undefined if this version cannot read the question. The query for a collection includes the collecting node's own exports, so that all
 * nodes with that collection share one query.
 */
export const queryOfQuestion = (text: string, id = ''): QuestionQuery | undefined => {
  try {
    const { query, type, filter = null } = JSON.parse(text) as Readonly<Record<string, unknown>>;
    const isCollection = typeof type === 'string';
    if (!isCollection && query === undefined) return undefined;
    if (!isCollection) {
      const list = id.endsWith(extendedSuffix + steadySuffix) ? 'extended' : 'basic';
      return { query, ...(id.endsWith(steadySuffix) && { measurements: new Measurements(query, list) }) };
    }
    const conditions: unknown[] = [['=', 'type', type]];
    if (filter !== null) conditions.push(expressionOf(filter));
    return { type, query: exportsQuery(['certname', 'type', 'title', 'parameters'], conditions) };
  } catch {
    return undefined;
  }
};

const objectsIn = (response: unknown): readonly Row[] => {
  if (Array.isArray(response) && response.every(isObject)) return response;
  throw new PuppetDbError('PuppetDB did not respond with a list of rows');
};

/** Sends one of the queries with which the service follows PuppetDB's nodes. */
export const pollRows = async (
  send: SendRequest,
  from: readonly [entity: string, ...clauses: readonly unknown[]],
  signal: AbortSignal,
): Promise<readonly Row[]> => objectsIn(await send({ kind: 'poll', query: ['from', ...from] }, signal));

/** The most node names in one query. PuppetDB's query time grows with the square of their number. */
export const namesMax = 250;

export const isAmong = (nodes: readonly string[]): unknown => ['in', 'certname', ['array', nodes]];

/** Hashes each row, without columns such as timestamps. The hashed data must match `question.rb`, which hashes what the compilation saw. */
export const answerRows = (
  { type, measurements, hasAddedNames }: QuestionQuery,
  response: unknown,
  digestOf: (row: unknown) => number,
): readonly AnswerRow[] =>
  objectsIn(response).map((row) => {
    const { certname, title, parameters } = row;
    const node = typeof certname === 'string' ? certname : '';
    if (type === undefined) {
      const selected = withoutVolatileColumns(hasAddedNames ? { ...row, certname: null } : row);
      return { node, digest: digestOf(measurements?.removeFrom(selected) ?? selected) };
    }
    const digest = digestOf([`${node}|${type}|${String(title)}`, parameters ?? {}]);
    return { node, digest, resource: `${type}[${String(title)}]` };
  });

/** The resource types in a query's response. Rows of facts have a `type` too, but theirs is in lower case. */
export const typesInResponse = (response: unknown): readonly string[] => [
  ...new Set(
    objectsIn(response).flatMap(({ type }) =>
      typeof type === 'string' && /^[A-Z]/.test(type) ? [type] : [],
    ),
  ),
];
