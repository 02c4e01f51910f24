/** The OpenAPI document, made from the schemas of the endpoints. */
import { toJsonSchema } from '@valibot/to-json-schema';
import * as v from 'valibot';
import { apiRoot, idempotencyKey, type Endpoint } from './endpoint.ts';
import { described, text, texts } from './fields.ts';

const problem = v.object({
  type: text,
  title: text,
  status: v.number(),
  detail: described(text, 'What happened, and what to do.'),
  code: described(text, 'An error code of the store, such as PERMISSION_DENIED.'),
  reason: v.optional(described(text, 'Why an operation was refused, such as key_reused.')),
  problems: v.optional(described(texts, 'Each mistake in the request.')),
});

/** JSON Schema cannot express valibot's custom `check` functions, so the document allows a little more than the API. */
const schemaOf = (schema: v.GenericSchema): object => {
  const { $schema: _, ...rest } = toJsonSchema(schema, { target: 'draft-2020-12', ignoreActions: ['check'] });
  return rest;
};

/** In valibot, an optional schema has the schema of its value in `wrapped`. */
const parametersIn = (place: 'path' | 'query' | 'header', entries: v.ObjectEntries = {}): readonly object[] =>
  Object.entries(entries).map(([name, schema]) => ({
    name,
    in: place,
    required: !('wrapped' in schema),
    schema: schemaOf('wrapped' in schema ? (schema.wrapped as v.GenericSchema) : schema),
  }));

const jsonContent = (schema: v.GenericSchema): object => ({
  'application/json': { schema: schemaOf(schema) },
});

const parametersOf = (endpoint: Endpoint): readonly object[] => {
  const headers: v.ObjectEntries = {};
  if (endpoint.idempotencyKey === 'honoured') headers['Idempotency-Key'] = v.optional(idempotencyKey);
  return [
    ...parametersIn('path', endpoint.params),
    ...parametersIn('query', endpoint.query),
    ...parametersIn('header', headers),
  ];
};

const requestBodyOf = (fields: v.ObjectEntries): object => {
  const areAllOptional = v.is(v.object(fields), {});
  return { required: !areAllOptional, content: jsonContent(v.strictObject(fields)) };
};

const successResponseOf = ({ status, returns }: Endpoint): object => ({
  description: status === 201 ? 'The run was started. Location is its address.' : 'Success.',
  // `returns` is either a schema, which has a `kind`, or a list of media types.
  content: 'kind' in returns ? jsonContent(returns) : Object.fromEntries(returns.map((type) => [type, {}])),
});

const operationOf = (endpoint: Endpoint): object => ({
  operationId: endpoint.name,
  summary: endpoint.summary,
  parameters: parametersOf(endpoint),
  ...(endpoint.body && { requestBody: requestBodyOf(endpoint.body) }),
  responses: {
    [endpoint.status]: successResponseOf(endpoint),
    default: { $ref: '#/components/responses/problem' },
  },
});

export const openApiDocument = (endpoints: readonly Endpoint[]): object => {
  const paths: Record<string, Record<string, object>> = {};
  for (const endpoint of endpoints) {
    // OpenAPI writes `/plans/:plan` as `/plans/{plan}`.
    const path = endpoint.path.replaceAll(/:(\w+)/g, '{$1}');
    const method = endpoint.method.toLowerCase();
    paths[path] = { ...paths[path], [method]: operationOf(endpoint) };
  }
  return {
    openapi: '3.1.0',
    info: { title: 'Futurestore console', version: '1' },
    servers: [{ url: apiRoot }],
    security: [{ bearer: [] }],
    paths,
    components: {
      securitySchemes: {
        bearer: {
          type: 'http',
          scheme: 'bearer',
          description: "A CI job's OIDC token, or the secret of futurestore login.",
        },
      },
      responses: {
        problem: {
          description: 'An error (RFC 9457).',
          content: { 'application/problem+json': { schema: schemaOf(problem) } },
        },
      },
    },
  };
};
