/**
 * A schedule, a publication or a signature stores a plan as text, which any release may compile. Text from before 0.6 is in lockstep only
 * if it says so, and leaves out no failed node. So a new copy that relies on either default gets one more line:
 *
 *     lockstep: true # stored with the defaults of Futurestore 0.6
 *
 * If the plan has the keyword, the line is only the comment. 0.5 obeys the keyword, and would refuse a new field. Sub-plans need no line,
 * because they follow the plan that includes them.
 */
import assert from 'node:assert/strict';
import { decodeTextFile, parseYaml, withLastLine, YamlError } from '../../../lib/text/index.ts';
import type { PlanFile } from './plan-reader.ts';
import { isMap } from './parts.ts';
import type { StoredPlan } from '../model/index.ts';

const comment = '# stored with the defaults of Futurestore 0.6';
/** With the comma and the line break that a map in braces needs. */
const addedLine = new RegExp(`\\n[ ,]*(?:lockstep: true )?${comment}(?:\\n(?=\\}))?(?![^]*?${comment})`);

type Texts = Pick<StoredPlan, 'plan' | 'files'>;

const rootText = ({ plan, files }: Texts): string => files[plan]?.text ?? '';

const withRootText = ({ plan, files }: Texts, text: string): StoredPlan['files'] =>
  Object.fromEntries(
    Object.entries(files).map(([name, file]) => [name, name === plan ? { ...file, text } : file]),
  );

/** Empty if the text is not a plan, as another client may have stored. */
const keywordsOf = (text: string): Readonly<Record<string, unknown>> => {
  try {
    const { data } = parseYaml(text);
    return isMap(data) ? data : {};
  } catch (error) {
    if (error instanceof YamlError) return {};
    throw error;
  }
};

const mayTolerateFailures = (text: string): boolean => {
  const { steps } = keywordsOf(text);
  return Array.isArray(steps) && steps.some((step) => isMap(step) && (step['max_failures'] ?? 0) !== 0);
};

/** The defaults that can make a difference to the plan, as `plan diff` names them. */
const defaultsUsedBy = (written: Texts): readonly string[] => {
  const { lockstep } = keywordsOf(rootText(written));
  const texts = Object.values(written.files).map(({ text }) => text);
  const hasLockstep = lockstep !== false || texts.some((text) => keywordsOf(text)['lockstep'] === true);
  return [
    ...(lockstep === undefined ? ['lockstep: true'] : []),
    ...(hasLockstep && texts.some(mayTolerateFailures)
      ? ['later steps skip a node whose failure was tolerated']
      : []),
  ];
};

/** Whether stored text has the added line. */
export const declaresDefaults = (file: PlanFile | undefined): boolean =>
  file !== undefined && addedLine.test(decodeTextFile(file.content) ?? '');

/** The copy of a valid plan that is to be stored, or why there can be none. */
export const withDefaults = (written: StoredPlan): StoredPlan | string => {
  const text = rootText(written);
  const { lockstep } = keywordsOf(text);
  if (lockstep === null)
    return `${written.files[written.plan]?.file ?? ''}: lockstep has no value: write true or false, or remove the keyword`;
  if (defaultsUsedBy(written).length === 0) return written;
  const copy = withLastLine(text, lockstep === undefined ? `lockstep: true ${comment}` : comment);
  assert.deepEqual(
    keywordsOf(copy),
    { lockstep: true, ...keywordsOf(text) },
    'the added line would change the plan',
  );
  return { ...written, files: withRootText(written, copy) };
};

/** The stored files without the added line. */
export const filesAsWritten = (stored: Texts): StoredPlan['files'] =>
  withRootText(stored, rootText(stored).replace(addedLine, ''));

/** The defaults that apply to a new copy, and not to the one that it replaces, because an older release has stored that. */
export const defaultsGained = (before: Texts, after: Texts): readonly string[] => {
  if (addedLine.test(rootText(before))) return [];
  const missing = defaultsUsedBy(before);
  return defaultsUsedBy({ ...after, files: filesAsWritten(after) }).filter((name) => missing.includes(name));
};
