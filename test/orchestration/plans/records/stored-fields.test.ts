/**
 * Whatever this build stores must run under the last release, beside it and after a rollback. That release refuses a run, an order, a
 * schedule or a request with an unknown field or word. `last-release-fields.txt` lists those that it knows.
 *
 * If this test fails for a new field of a run, store such a run in an envelope (`records/envelope.ts`). For a new field of an order, give
 * it only to relays that know it. Only then add the field to the list.
 */
import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import {
  relayAbilities,
  type PlanRequest,
  type Schedule,
  type Step,
} from '../../../../src/orchestration/plans/model/index.ts';
import { orderResultSchema, orderSchema } from '../../../../src/orchestration/plans/records/orders.ts';
import { planRunSchema } from '../../../../src/orchestration/plans/records/plans.ts';
import { planResultSchema } from '../../../../src/orchestration/plans/records/results.ts';
import {
  publicationSchema,
  requestSchema,
} from '../../../../src/orchestration/plans/records/publications.ts';
import {
  scheduleSchema,
  scheduleStateSchema,
} from '../../../../src/orchestration/plans/records/schedules.ts';
import { signedPlanSchema } from '../../../../src/orchestration/plans/records/signed-plans.ts';

/** The parts of valibot's schemas that lead to other schemas. */
interface Part {
  readonly type: string;
  readonly pipe?: readonly Part[];
  readonly entries?: Readonly<Record<string, Part>>;
  readonly options?: readonly unknown[];
  readonly item?: Part;
  readonly value?: Part;
  readonly wrapped?: Part;
  readonly getter?: (json: unknown) => Part;
}

type Section = Extract<Step['work'], { kind: 'apply' }>['sections'][number];
type Kind = (Step['work'] | Section | Schedule['begins'] | PlanRequest)['kind'];

/** A tagged union shows a schema only for a value of its kind. A new kind does not compile until it is listed. */
const kinds = Object.keys({
  apply: true,
  agent: true,
  restart: true,
  reboot: true,
  update: true,
  command: true,
  script: true,
  task: true,
  file: true,
  approve: true,
  reruns: true,
  for_each: true,
  class: true,
  catalog: true,
  once: true,
  again: true,
  start: true,
  preview: true,
  resume: true,
  cancel: true,
} satisfies Record<Kind, true>);

const chosen = (schema: Part, json: unknown): Part =>
  schema.getter === undefined ? schema : chosen(schema.getter(json), json);

const variantsOf = (union: Part): readonly (readonly [string, Part])[] =>
  [...kinds, 'download'].map((kind) => {
    const members = kind === 'download' ? { kind: 'file', action: kind } : { kind };
    return [kind, chosen(union, new Map(Object.entries(members)))];
  });

const isOptional = ({ type }: Part): boolean => type.endsWith('optional');

/** One line for each object and each choice of words, at the first path that leads to it. Readers ignore a new field of a lenient object. */
const linesOf = (schema: Part, path: string, seen: Set<Part>): readonly string[] => {
  if (seen.has(schema)) return [];
  seen.add(schema);
  const { type, pipe, entries, options = [], getter, item, value, wrapped } = schema;
  if (pipe !== undefined) return pipe.flatMap((part) => linesOf(part, path, seen));
  if (getter !== undefined)
    return variantsOf(schema).flatMap(([kind, variant]) => linesOf(variant, `${path}(${kind})`, seen));
  if (type === 'picklist') return options.length > 1 ? [`${path} = ${options.join(' | ')}`] : [];
  if (type === 'union') return (options as readonly Part[]).flatMap((part) => linesOf(part, path, seen));
  const inner = item ?? value ?? wrapped;
  if (entries === undefined) return inner === undefined ? [] : linesOf(inner, path, seen);
  if (entries['kind']?.type === 'never') return [];
  const fields = Object.entries(entries);
  const names = fields
    .filter(([, field]) => type === 'strict_object' || !isOptional(field))
    .map(([name, field]) => (isOptional(field) ? `${name}?` : name));
  const below = fields.flatMap(([name, field]) => linesOf(field, `${path}.${name}`, seen));
  return [`${path}: ${names.join(' ')}`, ...below];
};

test('the stored records have no field that the last release would refuse', () => {
  const schemas = {
    order: orderSchema,
    orderResult: orderResultSchema,
    run: planRunSchema,
    runResult: planResultSchema,
    schedule: scheduleSchema,
    scheduleState: scheduleStateSchema,
    publication: publicationSchema,
    request: requestSchema,
    signedPlan: signedPlanSchema,
  };
  const seen = new Set<Part>();
  const lines = Object.entries(schemas).flatMap(([name, schema]) => linesOf(schema, name, seen));
  const known = readFileSync(new URL('last-release-fields.txt', import.meta.url), 'utf8');
  expect(lines).toEqual(known.trimEnd().split('\n'));
});

test('a relay lists each ability for which the last release looks before it gives work', () => {
  const work =
    'apply agent restart reboot update command script task file run_as env_vars parallel streams mode owner';
  const plans = ['lockstep', 'for_each', 'always', 'concurrency in percent', 'signed_plans', 'reruns'];
  expect(relayAbilities).toEqual(expect.arrayContaining([...work.split(' '), ...plans]));
});
