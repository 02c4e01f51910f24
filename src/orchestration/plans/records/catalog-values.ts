/**
 * The JSON in which a node reports what a catalog awaits and publishes.
 *
 * `owes` lists the published keys, each with the indexes of the waits that precede it (`after`). `unknown` lists the resources whose keys
 * are computed only when the catalog is applied.
 */
import {
  byMember,
  checked,
  converted,
  futureKey,
  list,
  matching,
  object,
  optional,
  text,
} from '../../../protocol/schemas/index.ts';
import type { Schema } from '../../../protocol/schemas/index.ts';
import { parsePattern } from '../../../protocol/scopes/index.ts';
import type { Wait } from '../../../protocol/waiting/index.ts';
import { integerFromOne, integerFromZero, type CatalogValues } from '../model/index.ts';

const resourceLocation = { what: optional(text), file: optional(text), line: optional(integerFromZero) };
const commonWaitFields = { atLeast: optional(integerFromOne), ...resourceLocation };
const pattern = matching((candidate) => parsePattern(candidate).ok, 'a key pattern');

/** A wait for listed keys, such as `{ "sets": [["a", "b"], ["c"]] }`. The JSON has no `kind`, so that is added here. */
const setsWait = converted(
  object({ sets: list(list(futureKey, 1), 1), ...commonWaitFields }),
  (wait): Wait => ({
    kind: 'sets',
    ...wait,
  }),
);
const patternWait = converted(object({ pattern, ...commonWaitFields }), (wait): Wait => ({
  kind: 'pattern',
  ...wait,
}));

export const catalogValues: Schema<CatalogValues> = checked(
  object({
    waits: list(byMember('pattern', (patternField) => (patternField === undefined ? setsWait : patternWait))),
    owes: list(object({ key: futureKey, after: list(integerFromZero), ...resourceLocation })),
    unknown: list(object(resourceLocation)),
  }),
  ({ waits, owes }) => {
    const invalidIndex = owes.findIndex(({ after }) => after.some((index) => index >= waits.length));
    if (invalidIndex < 0) return undefined;
    const pathInJson = ['owes', invalidIndex] as const;
    return [pathInJson, 'must refer to existing waits'];
  },
);
