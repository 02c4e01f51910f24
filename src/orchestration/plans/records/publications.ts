/**
 * Reads and writes the JSON records of published plans, which the servers start on request with their publisher's rights: the publication
 * itself, a client's request, and the servers' answer. `published/publication.ts` has their types.
 */
import { limits } from '../../../protocol/index.ts';
import {
  byKind,
  checked,
  dictionary,
  flag,
  list,
  object,
  oneOf,
  optional,
  rangeProblem,
  segment,
  strictObject,
  text,
  yesOrNo,
} from '../../../protocol/schemas/index.ts';
import type { RecordReadResult } from '../../../protocol/schemas/index.ts';
import { requestBytesMax } from '../../../protocol/scopes/index.ts';
import {
  requestRefusalReasons,
  jsonData,
  integerFromOne,
  integerFromZero,
  readJson,
  encodeValidated,
  type PlanRequest,
  type Publication,
  type RequestAnswer,
} from '../model/index.ts';
import { planSignature } from './signed-plans.ts';
import { storedPlanFields } from './stored-plans.ts';

const parameters = dictionary(jsonData);

/** Stored in a run: the publication's version and commit, and the run's parameters. */
export const runPublication = strictObject({ version: integerFromOne, commit: optional(text), parameters });

export const publicationSchema = strictObject({
  ...storedPlanFields,
  // The values that no request can change.
  fixed: parameters,
  // Selectors for the nodes that the plan may use.
  nodes: optional(list(text, 1)),
  beside: flag,
  commit: optional(text),
  publishedAtMs: integerFromZero,
  signature: optional(planSignature),
});

/** No node starts later than `windowMs` after the request. `atMs` is the request's cluster time. */
const timing = {
  windowMs: optional(checked(integerFromOne, (ms) => rangeProblem(ms, 1, limits.durationMsMax))),
  atMs: optional(integerFromZero),
};

/** `countsActor`: the person who triggered the requesting CI job counts as a requester in approval rules. */
const startTerms = { ...timing, countsActor: optional(yesOrNo) };

const newRunTerms = { parameters, publishedAtMs: optional(integerFromZero) };

export const requestSchema = byKind<PlanRequest>({
  start: strictObject({ kind: oneOf(['start']), ...newRunTerms, noop: yesOrNo, ...startTerms }),
  preview: strictObject({ kind: oneOf(['preview']), ...newRunTerms, ...timing }),
  resume: strictObject({ kind: oneOf(['resume']), run: segment, ...startTerms }),
  cancel: strictObject({ kind: oneOf(['cancel']), run: segment, reason: optional(text) }),
});

/** What a run would do. With `isShortened`, the lists are incomplete, but the counts are exact. */
const preview = object({
  version: integerFromOne,
  nodes: list(text),
  nodeCount: integerFromZero,
  steps: list(object({ name: text, work: text, targets: list(text), targetCount: integerFromZero })),
  stepCount: integerFromZero,
  isShortened: yesOrNo,
});

const answer = object({
  // SHA-256 of the request, which the answer overwrites.
  digest: text,
  run: optional(segment),
  cancelled: optional(yesOrNo),
  preview: optional(preview),
  refusal: optional(object({ reason: oneOf(requestRefusalReasons), problems: list(text) })),
});

/** Publications and requests are refused as a whole if they have an unknown field: it could be a restriction. */
export const readPublication = (value: Uint8Array): RecordReadResult<Publication> =>
  readJson(value, 'the published plan', publicationSchema);
export const readPlanRequest = (value: Uint8Array): RecordReadResult<PlanRequest> =>
  readJson(value, 'the request', requestSchema, requestBytesMax);
export const readRequestAnswer = (value: Uint8Array): RecordReadResult<RequestAnswer> =>
  readJson(value, 'the answer', answer);

/** These throw INVALID_ARGUMENT if no reader would accept the record, or if it is too large. */
export const writePublication = (value: Publication): Uint8Array =>
  encodeValidated('published plan', value, readPublication);
export const writePlanRequest = (value: PlanRequest): Uint8Array =>
  encodeValidated('request', value, readPlanRequest);
export const writeRequestAnswer = (value: RequestAnswer): Uint8Array =>
  encodeValidated('answer', value, readRequestAnswer);
