/** An endpoint of the API. Its schemas check each request and each response, and make the OpenAPI document. */
import * as v from 'valibot';
import { isObject } from '../../lib/values/index.ts';
import { RequestWarnings, type OperationContext } from '../../orchestration/operations/index.ts';
import { jsonText } from '../../orchestration/plans/model/index.ts';
import { HttpError } from '../http/problems.ts';
import type { Call, Route } from '../part.ts';
import type { Person } from '../people/person.ts';
import { described, texts } from './fields.ts';

export const apiRoot = '/api/v1';

/** The schemas of an object's fields, by name. */
type Fields = v.ObjectEntries;
/** The type of the object that these schemas describe. */
type Values<Entries extends Fields> = v.InferOutput<v.ObjectSchema<Entries, undefined>>;

/** A deeply read-only version of a response's type, because operations return read-only data. */
type DeepReadonly<Value> = unknown extends Value
  ? unknown
  : Value extends readonly (infer Item)[]
    ? readonly DeepReadonly<Item>[]
    : Value extends object
      ? { readonly [Name in keyof Value]: DeepReadonly<Value[Name]> }
      : Value;

/** An endpoint's method, path and request schemas. */
export interface EndpointDefinition<
  Params extends Fields = Fields,
  Query extends Fields = Fields,
  Body extends Fields = Fields,
> {
  /** The operationId. */
  readonly name: string;
  readonly method: Route['method'];
  /** Below `apiRoot`. A segment `:name` is one of `params`. */
  readonly path: string;
  readonly summary: string;
  readonly params?: Params;
  readonly query?: Query;
  /** The fields of a JSON object. The body may be omitted if all are optional. */
  readonly body?: Body;
  /**
   * How the endpoint treats the header Idempotency-Key.
   * - `honoured`: a request that repeats a key returns the run that the first request started.
   * - `refused`: the header is an error, because the endpoint cannot keep a repeated request from starting a second run.
   * - absent: the header is ignored, because repeating the request does no harm.
   */
  readonly idempotencyKey?: 'honoured' | 'refused';
}

/** The person who has sent a request. The warnings of its operations go into the response. */
export interface Caller extends Person {
  readonly context: OperationContext;
}

interface ValidatedRequest<Params extends Fields, Query extends Fields, Body extends Fields> extends Pick<
  Call,
  'response' | 'signal'
> {
  readonly person: Caller;
  readonly warnings: RequestWarnings;
  readonly params: Values<Params>;
  readonly query: Values<Query>;
  readonly body: Values<Body>;
  readonly idempotencyKey: string | undefined;
}

export interface Endpoint extends EndpointDefinition {
  readonly status: number;
  /** The schema of a JSON response, or the media types of any other. */
  readonly returns: v.GenericSchema | readonly string[];
  readonly route: Route;
}

export const idempotencyKey = v.pipe(
  v.string(),
  v.regex(/^[\x21-\x7e][\x20-\x7e]{0,254}$/, 'must be 1 to 255 printable ASCII characters'),
);

const problemsMax = 10;
const depthMax = 32;

const invalid = (problems: readonly string[]): HttpError =>
  new HttpError(400, problems.join('; '), { details: { problems } });

const problemOf = (place: string, issue: v.BaseIssue<unknown>): string => {
  const name = `${place} ${v.getDotPath(issue)?.slice(0, 100) ?? ''}`.trim();
  // This is how valibot reports a field that the schema does not list.
  if (issue.expected === 'never') return `${name} is unknown`;
  return issue.input === undefined ? `${name} is missing` : `${name}: ${issue.message.slice(0, 200)}`;
};

/**
 * Validates one part of a request. Returns the input itself, because valibot's copy would silently lack fields with names such as
 * `prototype`. Schemas therefore must not transform values.
 */
const validate = <Entries extends Fields>(
  place: string,
  entries: Entries | undefined,
  input: unknown,
): Values<Entries> => {
  // Path parameters and the query are always objects, so only a body can fail here.
  if (!isObject(input)) throw invalid(['the body must be a JSON object']);
  const { issues } = v.safeParse(v.strictObject(entries ?? {}), input);
  if (issues !== undefined)
    throw invalid(issues.slice(0, problemsMax).map((issue) => problemOf(place, issue)));
  return input as Values<Entries>;
};

/** Refuses valid JSON that the store would alter or reject. */
const checkStorable = (value: unknown, depth = 0): void => {
  if (depth > depthMax) throw invalid([`the body is nested more than ${depthMax} levels deep`]);
  if (typeof value === 'number' && Math.abs(value) > Number.MAX_SAFE_INTEGER)
    throw invalid(['a number in the body is beyond 2^53, and would be rounded: send it as a string']);
  if (typeof value === 'string' && /\p{Surrogate}/u.test(value))
    throw invalid(['a string in the body has half of a surrogate pair']);
  if (typeof value !== 'object' || value === null) return;
  for (const [name, member] of Object.entries(value)) {
    checkStorable(name, depth + 1);
    checkStorable(member, depth + 1);
  }
};

/** Whether the schema is `number` or `optional(number)`. */
const expectsNumber = (schema: Fields[string] | undefined): boolean => {
  if (schema === undefined) return false;
  const innerSchema = 'wrapped' in schema ? (schema.wrapped as v.GenericSchema) : schema;
  return innerSchema.type === 'number';
};

/** The query as an object. Digits become a number where the schema expects one. */
const queryOf = ({ searchParams }: URL, entries: Fields = {}): object => {
  const values = new Map<string, string | number>();
  for (const [name, text] of searchParams) {
    if (searchParams.getAll(name).length > 1)
      throw invalid([`the query parameter ${name.slice(0, 100)} is given twice`]);
    const isNumber = /^-?\d+$/.test(text) && expectsNumber(entries[name]);
    values.set(name, isNumber ? Number(text) : text);
  }
  return Object.fromEntries(values);
};

const bodyOf = async (call: Call): Promise<unknown> => {
  if ((await call.body()).length === 0) return {};
  const body = await call.json();
  checkStorable(body);
  return body;
};

const idempotencyKeyOf = (
  { request }: Call,
  treatment: EndpointDefinition['idempotencyKey'],
): string | undefined => {
  const [key, duplicate] = request.headersDistinct['idempotency-key'] ?? [];
  if (key === undefined || treatment === undefined) return undefined;
  if (treatment === 'refused')
    throw invalid(['this operation cannot honour an Idempotency-Key: omit the header']);
  if (duplicate === undefined && v.is(idempotencyKey, key)) return key;
  throw invalid(['the Idempotency-Key must be one header of 1 to 255 printable ASCII characters']);
};

type Handler<Params extends Fields, Query extends Fields, Body extends Fields, Result> = (
  request: ValidatedRequest<Params, Query, Body>,
) => Promise<Result>;

const callerOf = (person: Person, warnings: RequestWarnings): Caller => ({
  get principal() {
    return person.principal;
  },
  get client() {
    return person.client;
  },
  get context() {
    return warnings.contextFrom(person.context);
  },
  scope: () => person.scope(),
  source: () => person.source(),
});

const routeOf = <Params extends Fields, Query extends Fields, Body extends Fields>(
  definition: EndpointDefinition<Params, Query, Body>,
  handle: Handler<Params, Query, Body, void>,
): Route => ({
  method: definition.method,
  path: apiRoot + definition.path,
  handle: async (call: Call & { readonly person: Person }) => {
    const warnings = new RequestWarnings();
    return handle({
      ...call,
      person: callerOf(call.person, warnings),
      warnings,
      params: validate('the path parameter', definition.params, call.params),
      query: validate('the query parameter', definition.query, queryOf(call.url, definition.query)),
      body: validate('the field', definition.body, await bodyOf(call)),
      idempotencyKey: idempotencyKeyOf(call, definition.idempotencyKey),
    });
  },
});

// oxlint-disable-next-line typescript/no-generated-empty-object-type -- an object without fields is meant
type NoFields = Record<never, never>;

const warningsField = v.optional(
  described(texts, 'What the command would print as warnings. Absent if there are none.'),
);

/** Adds the field `warnings` to a response. A loose object keeps it anyway. */
const withWarnings = (schema: v.GenericSchema): v.GenericSchema =>
  schema.type === 'object' && 'entries' in schema
    ? v.object({ ...(schema.entries as Fields), warnings: warningsField })
    : schema;

/** Defines an endpoint that returns JSON. Fields outside the response's schema are dropped, so the OpenAPI document is complete. */
export const jsonEndpoint = <
  Result extends v.GenericSchema,
  Params extends Fields = NoFields,
  Query extends Fields = NoFields,
  Body extends Fields = NoFields,
>(
  definition: EndpointDefinition<Params, Query, Body> & { readonly status?: 201; readonly returns: Result },
  handle: Handler<Params, Query, Body, DeepReadonly<v.InferInput<Result>>>,
): Endpoint => {
  const { status = 200 } = definition;
  const returns = withWarnings(definition.returns);
  const route = routeOf(definition, async (request) => {
    const result = await handle(request);
    const text = `${jsonText(v.parse(returns, { ...(result as object), ...request.warnings.fields }))}\n`;
    const headers = { 'Content-Type': 'application/json', 'Content-Length': Buffer.byteLength(text) };
    request.response.writeHead(status, headers).end(text);
  });
  return { ...definition, status, returns, route };
};

/** Defines an endpoint whose `handle` writes the response itself. */
export const streamEndpoint = <Params extends Fields = NoFields, Query extends Fields = NoFields>(
  definition: EndpointDefinition<Params, Query, NoFields> & { readonly returns: readonly string[] },
  handle: Handler<Params, Query, NoFields, void>,
): Endpoint => ({ ...definition, status: 200, route: routeOf(definition, handle) });
