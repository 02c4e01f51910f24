/**
 * The endpoints for approvals.
 *
 * A question is a step's open request for approval. An approval names the question's number, so that it applies to what was reviewed.
 */
import * as v from 'valibot';
import { answerStep, openQuestions, OrchestrationError } from '../../orchestration/operations/index.ts';
import { jsonEndpoint, type Endpoint } from './endpoint.ts';
import { described, name, optionalText, reason, text, texts, wholeNumber } from './fields.ts';
import { findVisibleRun, runParams } from './runs.ts';

const step = v.optional(described(name, 'Required if several steps wait for approval.'));

const answerResponse = v.object({
  step: text,
  missing: described(v.number(), 'How many more people must approve.'),
});

export const approvalEndpoints: readonly Endpoint[] = [
  jsonEndpoint(
    {
      name: 'listQuestions',
      method: 'GET',
      path: '/runs/:run/questions',
      summary: 'List the approvals that a run waits for, each with all that the run does',
      params: runParams,
      returns: v.object({
        items: v.array(
          v.object({
            step: text,
            question: described(v.number(), 'An approval must name it.'),
            text,
            // The approval rule, and who has approved so far.
            needs: text,
            startedBy: text,
            triggeredBy: optionalText,
            // Phrases that describe the conditions and limits of the run or, below, of a step.
            terms: texts,
            steps: v.array(
              v.object({ name: text, targets: texts, work: text, terms: texts, ifFails: optionalText }),
            ),
          }),
        ),
      }),
    },
    async ({ person, params }) => ({
      items: await openQuestions(person.context, await findVisibleRun(person, params.run)),
    }),
  ),
  jsonEndpoint(
    {
      name: 'approveStep',
      method: 'POST',
      path: '/runs/:run/approve',
      summary: 'Approve a step',
      params: runParams,
      body: {
        step,
        question: v.optional(
          described(
            wholeNumber(1, Number.MAX_SAFE_INTEGER),
            'From listQuestions. Required for a step that is listed there.',
          ),
        ),
      },
      returns: answerResponse,
    },
    async ({ person, params, body }) =>
      answerStep(person.context, await findVisibleRun(person, params.run), {
        ...body,
        // A step with an approval rule needs confirmation. In this API, sending `question` is that confirmation.
        confirm: (preview) => {
          if (body.question !== undefined) return;
          const problem = `step ${preview.step} has a rule: review the run's questions, and send the id of this one as question`;
          throw new OrchestrationError('invalid_request', problem);
        },
      }),
  ),
  jsonEndpoint(
    {
      name: 'refuseStep',
      method: 'POST',
      path: '/runs/:run/refuse',
      summary: 'Refuse a step, so that it fails',
      params: runParams,
      body: { step, reason: v.optional(reason) },
      returns: answerResponse,
    },
    async ({ person, params, body }) =>
      answerStep(person.context, await findVisibleRun(person, params.run), {
        step: body.step,
        // Any string makes the answer a refusal, so an omitted reason becomes an empty one.
        refusal: body.reason ?? '',
      }),
  ),
];
