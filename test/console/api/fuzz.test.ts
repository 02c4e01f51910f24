/** Requests are generated from the OpenAPI document alone, and then damaged. */
import { Validator } from '@seriousme/openapi-schema-validator';
import * as fc from 'fast-check';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { planTexts, startPlan } from '../../../src/orchestration/operations/index.ts';
import { shortOrLong } from '../../support/length.ts';
import { Api, type JsonSchema, type Operation } from '../support/api.ts';
import { runRelay } from '../support/relay.ts';
import { Rig } from '../support/rig.ts';
import type { Visitor } from '../support/visitor.ts';

const plan =
  'parameters: { web1: { type: Boolean, default: false } }\nsteps: [{ name: web, targets: web1, command: echo shop }]';

let rig: Rig;
let api: Api;
let visitor: Visitor;
/** Random names would only ever be unknown. */
const names = ['deploy', 'web1', 'web'];

beforeAll(async () => {
  rig = await Rig.start();
  // A real relay, because requests for output would wait for a played node until their timeout.
  await runRelay(rig, 'web1');
  await rig.publish('deploy', plan);
  visitor = await rig.login('dora', ['developers', 'release-managers', 'staff']);
  api = await Api.of(visitor);
  const published = (await api.call(visitor, 'POST /plans/deploy/runs')).json.run;
  const { run } = await startPlan(rig.adminContext(planTexts({ other: plan })), { plan: 'other' });
  for (const id of [published, run]) await api.call(visitor, `GET /runs/${id}?wait=60`);
  const { publishedAt } = (await api.call(visitor, 'GET /plans/deploy')).json;
  names.push(published, run, publishedAt);
});
afterAll(() => rig.close());

const anything = fc.jsonValue({ maxDepth: 2, stringUnit: 'binary' });

const valid = (schema: JsonSchema): fc.Arbitrary<unknown> => {
  const { type, properties, required = [], pattern, minLength = 0 } = schema;
  const choices = schema.oneOf ?? schema.anyOf;
  if (choices !== undefined) return fc.oneof(...choices.map(valid));
  if ('const' in schema) return fc.constant(schema.const);
  if (schema.enum !== undefined) return fc.constantFrom(...schema.enum);
  if (type === 'boolean') return fc.boolean();
  if (type === 'integer' || type === 'number')
    return fc.integer({ min: schema.minimum ?? -1000, max: schema.maximum ?? 2 ** 40 });
  if (type === 'array')
    return fc.array(valid(schema.items ?? {}), { minLength: schema.minItems ?? 0, maxLength: 3 });
  if (type === 'string') {
    const random = fc.oneof(fc.string({ minLength }), fc.string({ minLength, unit: 'binary' }));
    const fits = (text: string): boolean => pattern === undefined || new RegExp(pattern).test(text);
    // Otherwise the filter could search for ever.
    expect(names.some(fits), `add a name that matches ${pattern}`).toBe(true);
    return fc
      .oneof({ arbitrary: fc.constantFrom(...names), weight: 3 }, { arbitrary: random, weight: 1 })
      .filter(fits);
  }
  if (type !== 'object') return anything;
  if (properties === undefined)
    return fc.dictionary(fc.constantFrom(...names, '__proto__'), anything, { maxKeys: 1 });
  const fields = Object.fromEntries(Object.entries(properties).map(([name, one]) => [name, valid(one)]));
  return fc.record(fields, { requiredKeys: [...required] });
};

type Parts = Record<string, unknown>;

/** By place and name, such as `query limit`, and `body`. */
const partsOf = ({
  parameters,
  requestBody,
}: Operation): ReadonlyMap<string, { schema: JsonSchema; required: boolean }> =>
  new Map<string, { schema: JsonSchema; required: boolean }>([
    ...parameters.map((one) => [`${one.in} ${one.name}`, one] as const),
    ...(requestBody
      ? [
          [
            'body',
            { schema: requestBody.content['application/json']?.schema ?? {}, required: requestBody.required },
          ] as const,
        ]
      : []),
  ]);

const requestsOf = (operation: Operation): fc.Arbitrary<Parts> => {
  const parts = [...partsOf(operation)];
  return fc.record(Object.fromEntries(parts.map(([name, { schema }]) => [name, valid(schema)])), {
    requiredKeys: parts.flatMap(([name, { required }]) => (required ? name : [])),
  });
};

/** Few random requests get past every check, so the published plan is always tried without options. */
const simplestOf = (operation: Operation): readonly Parts[] => {
  const required = [...partsOf(operation)].flatMap(([name, part]) => (part.required ? name : []));
  return required.join() === 'path plan' ? [{ 'path plan': 'deploy' }] : [];
};

const send = ({ method, path }: Operation, parts: Parts): ReturnType<Api['call']> => {
  const within = (place: string): Record<string, string> =>
    Object.fromEntries(
      Object.entries(parts).flatMap(([name, value]) =>
        name.startsWith(`${place} `) ? [[name.slice(place.length + 1), String(value)]] : [],
      ),
    );
  const address = path.replaceAll(/\{(\w+)\}/g, (_, name: string) =>
    encodeURIComponent(within('path')[name] ?? ''),
  );
  const query = new URLSearchParams(within('query')).toString();
  return api.call(
    visitor,
    `${method} ${address}?${query}`,
    'body' in parts ? JSON.stringify(parts['body']) : undefined,
    within('header'),
  );
};

const numRuns = shortOrLong(12, 120);

test('the document is valid OpenAPI', async () => {
  expect(await new Validator().validate(JSON.parse(JSON.stringify(api.document)))).toEqual({ valid: true });
  expect(new Set(api.operations.map(({ operationId }) => operationId)).size).toBe(api.operations.length);
});

test('a request that fits the document gets a documented response, and causes no error', async () => {
  const statuses = new Set<number>();
  for (const operation of api.operations)
    await fc.assert(
      fc.property(requestsOf(operation), async (parts) => {
        const { status, text } = await send(operation, parts);
        statuses.add(status);
        expect(status, `${operation.operationId}: ${text}`).toBeLessThan(500);
      }),
      { numRuns, examples: simplestOf(operation).map((parts) => [parts]) },
    );
  expect([...statuses]).toEqual(expect.arrayContaining([200, 201, 400, 403, 404, 409]));
  expect(rig.log.filter((line) => line.includes('"level":50'))).toEqual([]);
});

test('a request with one part that does not fit is refused', async () => {
  for (const operation of api.operations)
    for (const [name, { schema }] of partsOf(operation)) {
      const text = fc.oneof(
        fc.string({ minLength: 1 }),
        fc.constantFrom('-1', '1.5', '1e3', 'x'.repeat(1001)),
      );
      const inBody = fc.oneof(
        anything,
        fc.dictionary(fc.constantFrom(...Object.keys(schema.properties ?? {}), 'other'), anything),
      );
      const wrong: fc.Arbitrary<unknown> = (name === 'body' ? inBody : text).filter(
        (value: unknown) =>
          name === 'body' || (/^\S(.*\S)?$/.test(String(value)) && !/^\.+$/.test(String(value))),
      );
      await fc.assert(
        fc.property(requestsOf(operation), wrong, async (parts, value) => {
          const meant = schema.type === 'integer' && /^-?\d+$/.test(String(value)) ? Number(value) : value;
          if (api.fits(schema, meant)) return;
          const { status, text } = await send(operation, { ...parts, [name]: value });
          expect(status, `${operation.operationId}, ${name}: ${text}`).toBe(400);
        }),
        { numRuns: numRuns / 2 },
      );
    }
});
