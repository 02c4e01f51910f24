/** The endpoints for published plans. */
import * as v from 'valibot';
import {
  listPublications,
  previewPublished,
  showPublication,
  startPublished,
  type PublishedPlan,
} from '../../orchestration/operations/index.ts';
import { parameterInput } from '../../orchestration/plans/analysis/index.ts';
import { planRunKey } from '../../protocol/keys/index.ts';
import type { Scope } from '../../protocol/scopes/index.ts';
import { jsonEndpoint, type Endpoint } from './endpoint.ts';
import {
  described,
  jsonObjectInput,
  name,
  optionalText,
  parametersIn,
  startedRun,
  text,
  texts,
  values,
  windowMs,
} from './fields.ts';
import { page, pageSchema, pageQuery } from './paging.ts';
import { withRunLocation } from './runs.ts';

const publishedPlan = v.object({
  plan: text,
  version: v.number(),
  by: described(text, "The publisher. Runs use this user's permissions."),
  publishedAt: described(text, 'ISO 8601.'),
  commit: optionalText,
  description: optionalText,
  parameters: v.array(
    v.object({
      name: text,
      type: described(text, 'A Puppet type.'),
      description: optionalText,
      default: v.optional(v.unknown()),
      input: described(
        v.object({
          kind: described(
            v.picklist(['choice', 'number', 'text', 'lines', 'json']),
            '`lines` is a list of strings.',
          ),
          choices: v.optional(v.array(v.unknown())),
          what: described(text, 'What a value must be, in words.'),
          isOptional: v.boolean(),
        }),
        'How a form can ask for it.',
      ),
    }),
  ),
  signature: v.optional(v.object({ key: text, until: text })),
  fixed: described(values, 'The parameters that a request cannot set.'),
  nodes: v.optional(described(texts, 'Selectors for the nodes that the plan may use.')),
  beside: v.optional(described(v.boolean(), 'Its runs do not queue behind each other.')),
  mayStart: v.boolean(),
});

/** Adds what the start form needs. A user may start a plan with a `start` rule, or with permission to write its runs. */
const withFormFields = (published: PublishedPlan, scope: Scope) => ({
  ...published,
  parameters: published.parameters.map((one) => ({ ...one, input: parameterInput(one.type) })),
  mayStart: scope.mayStart(published.plan) || scope.allowsPattern('resolve', planRunKey(published.plan, '*')),
});

const params = { plan: name };
const parameters = v.optional(
  described(jsonObjectInput, 'Strings are converted to the types that the plan declares.'),
);
const publishedAt = v.optional(
  described(
    v.pipe(
      text,
      v.regex(/^\d{4}-\d\d-\d\dT[\d:.]+Z$/, 'must be the publishedAt of the plan'),
      v.check((given) => Date.parse(given) >= 0, 'must be the publishedAt of the plan'),
    ),
    "The plan's `publishedAt`. The request is refused if the plan has been published again since.",
  ),
);
const shownPublication = (given: string | undefined): { readonly publishedAtMs?: number } =>
  given === undefined ? {} : { publishedAtMs: Date.parse(given) };

export const planEndpoints: readonly Endpoint[] = [
  jsonEndpoint(
    {
      name: 'listPlans',
      method: 'GET',
      path: '/plans',
      summary: 'List the published plans',
      query: pageQuery,
      returns: pageSchema(publishedPlan),
    },
    async ({ person, query }) => {
      const { items, next } = page(await listPublications(person.context), query, ({ plan }) => plan);
      const scope = await person.scope();
      return { items: items.map((one) => withFormFields(one, scope)), next };
    },
  ),
  jsonEndpoint(
    {
      name: 'getPlan',
      method: 'GET',
      path: '/plans/:plan',
      summary: 'Describe a published plan and its parameters',
      params,
      returns: publishedPlan,
    },
    async ({ person, params: { plan } }) =>
      withFormFields(await showPublication(person.context, plan), await person.scope()),
  ),
  jsonEndpoint(
    {
      name: 'previewPlan',
      method: 'POST',
      path: '/plans/:plan/preview',
      summary: 'Show the nodes and steps that a run would have, without starting one',
      params,
      body: {
        parameters,
        publishedAt,
        noop: v.optional(described(v.boolean(), 'As for a start. The preview is the same.')),
      },
      returns: v.object({
        version: v.number(),
        nodes: texts,
        nodeCount: v.number(),
        steps: v.array(v.object({ name: text, work: text, targets: texts, targetCount: v.number() })),
        stepCount: v.number(),
        isShortened: described(v.boolean(), 'The lists or texts are incomplete. The counts are exact.'),
      }),
    },
    ({ person, params: { plan }, body }) =>
      previewPublished(
        person.context,
        { plan, parameters: parametersIn(body.parameters) },
        shownPublication(body.publishedAt),
      ),
  ),
  jsonEndpoint(
    {
      name: 'startPlan',
      method: 'POST',
      path: '/plans/:plan/runs',
      summary: 'Start a published plan',
      params,
      body: {
        parameters,
        noop: v.optional(described(v.boolean(), 'Only report what would change.')),
        windowMs,
        publishedAt,
      },
      idempotencyKey: 'honoured',
      status: 201,
      returns: startedRun,
    },
    async ({ person, params: { plan }, body, idempotencyKey, response }) => {
      const request = { ...body, plan, parameters: parametersIn(body.parameters), idempotencyKey };
      return withRunLocation(
        response,
        await startPublished(person.context, request, shownPublication(body.publishedAt)),
      );
    },
  ),
];
