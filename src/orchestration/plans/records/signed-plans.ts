/** The JSON of signed plans, and of the references to them. */
import { dictionary, list, segment, strictObject, text, yesOrNo } from '../../../protocol/schemas/index.ts';
import type { RecordReadResult } from '../../../protocol/schemas/index.ts';
import { jsonData, integerFromZero, readJson, type SignedPlan, type SignedText } from '../model/index.ts';
import { storedPlanFields } from './stored-plans.ts';
import { packageFields, signedText } from './work.ts';

/** Where a signed plan is stored, and the secret that decrypts it. */
const place = strictObject({ ...packageFields, secret: text });
const parameters = dictionary(jsonData);

/** A publication's reference to its signed plan. `key` names the publisher's key, and the signature expires at `untilMs`. */
export const planSignature = strictObject({ key: text, untilMs: integerFromZero, fingerprint: text, place });
/** An order's reference to the step of a signed plan that it must match. */
export const signedStep = strictObject({ place, step: segment, parameters });

export const signedPlanSchema = strictObject({
  ...storedPlanFields,
  fixed: parameters,
  signedAtMs: integerFromZero,
  selections: list(strictObject({ selectors: list(text), nodes: list(integerFromZero) })),
  hasOpenTargets: yesOrNo,
});

export const readSignedPlan = (json: string): RecordReadResult<SignedPlan> =>
  readJson(json, 'the signed plan', signedPlanSchema);

/** The signed text has at most 1 MiB, but is stored as a string within JSON, where escaping makes it longer. */
export const signedPlanBytesMax = 3 * 1024 * 1024;

export const readSignedText = (value: Uint8Array): RecordReadResult<SignedText> =>
  readJson(value, 'the signature', signedText, signedPlanBytesMax);
