/** The JSON of what a catalog waits for and publishes, as a node tells it. */
import { keyProblem, parsePattern } from '../../../protocol/scopes/index.ts';
import type { Place, Wait } from '../../../protocol/waiting/index.ts';
import type { CatalogValues } from '../check/catalog-values.ts';
import { Fields, integerFrom, listOf, refuse, textOf } from './json-fields.ts';
import type { ReadField } from './json-fields.ts';

const keyOf: ReadField<string> = (place, json) => {
  const key = textOf(place, json);
  const problem = keyProblem(key);
  return problem === undefined ? key : refuse(place, problem);
};

const patternOf: ReadField<string> = (place, json) => {
  const pattern = textOf(place, json);
  return parsePattern(pattern).ok ? pattern : refuse(place, 'must be a pattern of keys');
};

const placeIn = (fields: Fields): Place => ({
  ...fields.given('what', textOf),
  ...fields.given('file', textOf),
  ...fields.given('line', integerFrom(0)),
});

const placeOf: ReadField<Place> = (place, json) => placeIn(new Fields(place, json));

const waitOf: ReadField<Wait> = (place, json) => {
  const fields = new Fields(place, json);
  const rest = { ...fields.given('atLeast', integerFrom(1)), ...placeIn(fields) };
  const pattern = fields.optional('pattern', patternOf);
  return pattern === undefined
    ? { kind: 'sets', sets: fields.get('sets', listOf(listOf(keyOf, 1), 1)), ...rest }
    : { kind: 'pattern', pattern, ...rest };
};

export const catalogValuesOf: ReadField<CatalogValues> = (place, json) => {
  const fields = new Fields(place, json);
  const waits = fields.get('waits', listOf(waitOf));
  const owedOf: ReadField<CatalogValues['owes'][number]> = (where, owed) => {
    const own = new Fields(where, owed);
    const after = own.get('after', listOf(integerFrom(0)));
    if (after.some((index) => index >= waits.length)) refuse(where, 'must come after waits that are there');
    return { key: own.get('key', keyOf), after, ...placeIn(own) };
  };
  return {
    waits,
    owes: fields.get('owes', listOf(owedOf)),
    unknown: fields.get('unknown', listOf(placeOf)),
  };
};
