/** JSON that people type as parameters, and JSON as Bolt reads it: in a task's parameters and in what a task prints. */
import * as v from 'valibot';
import { jsonSizeProblems, JsonTextError, parseJson } from '../../../../protocol/index.ts';
import type { RecordReadResult } from '../../../../protocol/schemas/index.ts';
import { writtenNumbersIn, type ParameterValue } from './parameter-values.ts';
import { jsonData, exactJsonData, readJson } from './json.ts';

/** The value of a parameter, as somebody has typed it. `what` names it in problems. */
export const readParameter = (text: string, what: string): RecordReadResult<ParameterValue> =>
  readJson(text, what, jsonData);

/** The limit of Ruby's parser. */
const depthMax = 100;
const limits = { depthMax, allowsRepeats: true };

/** A backslash before a character that JSON does not allow there. */
const unknownEscape = /^\\[^"\\/bfnrtu]/;

/**
 * Bolt uses Ruby's parser, which accepts comments and unknown escapes. This replaces each comment with as many spaces, and the backslash of
 * each unknown escape with `filler`: by default, `"a\qb"` becomes `"aqb"`.
 */
const asStandardJson = (text: string, filler = ''): string => {
  // A token is a quote, a backslash with the character after it, or the start of a comment.
  const tokens = /"|\\.|\/[*/]/gs;
  const parts: string[] = [];
  let copyFrom = 0;
  const replaceRange = (start: number, end: number, replacement: string): void => {
    parts.push(text.slice(copyFrom, start), replacement);
    copyFrom = end;
  };
  let isInString = false;
  for (let match = tokens.exec(text); match !== null; match = tokens.exec(text)) {
    const [token] = match;
    if (token === '"') {
      isInString = !isInString;
    } else if (isInString) {
      if (unknownEscape.test(token)) replaceRange(match.index, match.index + 1, filler);
    } else if (token === '/*' || token === '//') {
      const terminator = token === '/*' ? '*/' : '\n';
      const terminatorIndex = text.indexOf(terminator, tokens.lastIndex);
      // An unterminated comment stays in the text, so that the parser rejects it.
      if (terminatorIndex < 0) break;
      const commentEnd = terminatorIndex + terminator.length;
      replaceRange(match.index, commentEnd, ' '.repeat(commentEnd - match.index));
      tokens.lastIndex = commentEnd;
    }
  }
  return parts.join('') + text.slice(copyFrom);
};

/**
 * Undefined if the text is not JSON. If an object repeats a key, the last value applies. Long numbers keep all their digits, and 4.0 stays
 * a float.
 */
export const readTaskJson = (source: string, valuesMax = Infinity): ParameterValue | undefined => {
  const text = asStandardJson(source);
  try {
    return v.parse(exactJsonData, parseJson(text, { ...limits, valuesMax }, writtenNumbersIn(text)));
  } catch {
    return undefined;
  }
};

/** Why `readTaskJson` refuses the text, with the line and column. It quotes nothing, because the text may hold a secret. */
export const taskJsonProblem = (source: string, valuesMax = Infinity): string => {
  try {
    // The filler keeps all positions.
    parseJson(asStandardJson(source, '_'), { ...limits, valuesMax });
  } catch (error) {
    if (!(error instanceof JsonTextError)) throw error;
    if (error.problem === jsonSizeProblems.values)
      return `it exceeds the limit of ${valuesMax} values: send so much data as a file`;
    const lines = source.slice(0, error.offset).split('\n');
    return `${error.problem} at line ${lines.length}, column ${(lines.at(-1)?.length ?? 0) + 1}`;
  }
  return 'it has a name or number that cannot be passed to a task';
};
