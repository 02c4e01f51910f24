/** The schemas that several endpoints share. */
import * as v from 'valibot';
import { isObject } from '../../lib/values/index.ts';
import type { ParameterValue } from '../../orchestration/plans/model/index.ts';

export const described = <Schema extends v.GenericSchema>(schema: Schema, text: string) =>
  v.pipe(schema, v.description<v.InferOutput<Schema>, string>(text));

/** One key segment, other than `.` and `..`. */
export const name = v.pipe(
  v.string(),
  v.regex(/^(?!\.\.?$)[\w.~@:=-]{1,128}$/, 'must be 1 to 128 of A-Z a-z 0-9 . _ ~ @ : = -'),
);

export const wholeNumber = (min: number, max: number) =>
  v.pipe(
    v.number('must be a whole number'),
    v.integer('must be a whole number'),
    v.minValue(min),
    v.maxValue(max),
  );

/** A time in a request, up to the maximum of `Date`. `time` is for responses. */
export const instant = described(wholeNumber(0, 8.64e15), 'Milliseconds since 1970.');

export const time = described(v.number(), 'Milliseconds since 1970, by the clock of the cluster.');

export const reason = v.pipe(v.string(), v.maxLength(500));

export const text = v.string();
export const optionalText = v.optional(text);
export const texts = v.array(text);

export const values = v.record(v.string(), v.unknown());

/** A JSON object. Valibot's `record` would also accept an array. */
export const jsonObjectInput = v.pipe(
  v.unknown(),
  v.check((given) => isObject(given), 'must be an object'),
  v.metadata({ type: 'object' }),
);

/** Casts input that `jsonObjectInput` has validated. Any JSON value is a `ParameterValue`. */
export const parametersIn = (given: unknown = {}): Readonly<Record<string, ParameterValue>> =>
  given as Readonly<Record<string, ParameterValue>>;

export const windowMs = v.optional(
  described(wholeNumber(1, 366 * 86_400_000), 'No node starts later than this after the start of the run.'),
);

export const startedRun = v.object({ plan: text, run: text });

export const emptyResponse = v.object({});

export const iteration = v.optional(
  described(
    v.object({ loop: text, node: text }),
    'For a step inside a loop: the loop, and the node for which the step runs.',
  ),
);
