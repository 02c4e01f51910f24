/** Reads the input of `acl test`: a list of operations that principals should be allowed or denied. */
import * as v from 'valibot';
import type { YamlFile } from '../../lib/text/index.ts';
import { parseYaml, placeOfPath, YamlError } from '../../lib/text/index.ts';
import { FuturestoreError } from '../../protocol/index.ts';
import type { Expectation } from '../../protocol/scopes/index.ts';
import { readText } from '../daemons/server-files.ts';

const text = v.pipe(v.string(), v.nonEmpty('must not be empty'));

const expectationsSchema = v.array(
  v.strictObject({
    as: text,
    variables: v.exactOptional(
      v.record(
        v.string(),
        v.union([v.string(), v.array(v.string())], 'must be a string or a list of strings'),
      ),
    ),
    verb: text,
    on: v.exactOptional(text),
    expect: v.picklist(['allow', 'deny'], 'must be allow or deny'),
  }),
  'must be a list of expectations',
);

/** Throws CONFIGURATION_INVALID with the file and all its problems. */
export const readExpectations = (file: string): readonly Expectation[] => {
  const invalid = (problems: readonly string[], cause?: unknown): FuturestoreError =>
    new FuturestoreError('CONFIGURATION_INVALID', `${file} is not valid: ${problems.join('; ')}`, { cause });
  let yaml: YamlFile;
  try {
    yaml = parseYaml(readText(file, 'the expectations'));
  } catch (error) {
    if (error instanceof YamlError) throw invalid(error.problems, error);
    throw error;
  }
  if (yaml.data === undefined) throw invalid(['it is empty: it must be a list of expectations']);
  const checked = v.safeParse(expectationsSchema, yaml.data);
  if (checked.success) return checked.output;
  throw invalid(
    checked.issues.map(({ path = [], message }) => {
      const place = placeOfPath(path.map(({ key }) => (typeof key === 'number' ? key : String(key))));
      return `${yaml.located(place)}: ${message}`;
    }),
  );
};
