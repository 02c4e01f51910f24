/** JSON as Bolt reads it, in the parameters of a task on the command line and in what a task prints. */
import { parseJson } from '../../../protocol/index.ts';
import { writtenNumbersIn } from '../parameter-values.ts';
import type { ParameterValue } from '../parameter-values.ts';
import { exactDataOf } from './json-fields.ts';

/** The limit of Ruby's parser. */
const depthMax = 100;

/** Ruby's parser skips comments, and drops the backslash of an unknown escape. */
const asStandardJson = (text: string): string => {
  const marks = /"|\\[^]|\/[*/]/g;
  const parts: string[] = [];
  let from = 0;
  let isInString = false;
  for (let found = marks.exec(text); found !== null; found = marks.exec(text)) {
    const [mark] = found;
    if (mark === '"') isInString = !isInString;
    else if (isInString && /^\\[^"\\/bfnrtu]/.test(mark)) {
      parts.push(text.slice(from, found.index));
      from = found.index + 1;
    } else if (!isInString && mark.startsWith('/')) {
      const close = mark === '/*' ? '*/' : '\n';
      const end = text.indexOf(close, marks.lastIndex);
      if (end < 0) break;
      parts.push(text.slice(from, found.index), ' ');
      from = end + close.length;
      marks.lastIndex = from;
    }
  }
  return parts.join('') + text.slice(from);
};

/** Undefined if the text is not JSON. Of a repeated member, the last one applies. */
export const readTaskJson = (written: string): ParameterValue | undefined => {
  const text = asStandardJson(written);
  try {
    const limits = { depthMax, valuesMax: Infinity, allowsRepeats: true };
    return exactDataOf('it', parseJson(text, limits, writtenNumbersIn(text)));
  } catch {
    return undefined;
  }
};
