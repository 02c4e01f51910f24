/**
 * Puts the values of parameters into a line for the shell, so that they arrive as data. A value without special characters is put in
 * unchanged, since the profile of a relay may list its commands word for word. Where no quoting is safe, the value is refused.
 *
 * With the value `a;b $c`:
 *
 *   echo "$value"          becomes   echo "a;b \$c"
 *   echo $value            becomes   echo 'a;b' '$c', which is a hazard, because the value is two words
 *   sh -c "echo $value"    is refused, because a second shell would parse the value
 *
 * The line for a given input must never change: a node compiles a signed plan itself, with any version, and compares the commands.
 */
import {
  isBareForOtherShell,
  isEmbeddedInCodeForAnotherShell,
  runnerOfSurroundingCode,
} from './embedded-code.ts';
import { assignment, invocationsIn } from './invocations.ts';
import type { Interpolated, YamlPart } from './parts.ts';
import { forMessage } from '../model/index.ts';
import { contextAfter, isEndOf } from './shell-context.ts';
import type { OpenCommand, ShellContext } from './shell-context.ts';

/** The text to insert for a value, or a phrase for the error message that says where it cannot be inserted. */
type Escaped = { readonly ok: true; readonly text: string } | { readonly ok: false; readonly where: string };

const accept = (text: string): Escaped => ({ ok: true, text });
const refuse = (where: string): Escaped => ({ ok: false, where });

/** Only letters, digits, spaces, non-ASCII characters, and punctuation that is not special to a shell. */
const harmlessText = /^(?:[\w@%+=:,./ -]|[^\0-\x7f])*$/;
const simpleArithmetic = /^[\w +*/%.-]*$/;
const reservedWord = /^(?:if|then|else|elif|fi|do|done|case|esac|while|until|for|in|function|select|coproc)$/;
const declaration = /^(?:export|readonly|local|declare)$/;

/**
 * Builds the line from the literal `start`, and each value with the literal text `after` it. If a value cannot be inserted safely, reports
 * that at `part` (the command's place in the plan file) and returns undefined.
 */
export const shellLine = (
  { start, values, text: unescapedLine }: Interpolated,
  part: YamlPart,
): string | undefined => {
  // A parameter that makes up the whole command is meant as shell code, and is not quoted.
  if (values.length === 1 && `${start}${values[0]?.after ?? ''}`.trim() === '') return unescapedLine;
  let line = start;
  for (const [index, { name, value, after, isUnknown }] of values.entries()) {
    const context = contextAfter(line);
    const escaped = escapeAsData(value, context, after);
    if (!escaped.ok)
      return part.reportProblem(
        `the value of $${name} cannot be passed as data ${escaped.where}: pass it in env_vars, and use that variable`,
      );
    // Any plain word can stand for the later values, since they are inserted as data.
    const rest = values
      .slice(index)
      .map((later) => later.after)
      .join('x');
    const hazard = isUnknown === true ? undefined : hazardOf(name, value, context, line, rest);
    if (hazard !== undefined) part.hazard(`the value of $${name} ${hazard}`);
    line += escaped.text + after;
  }
  return line;
};

/** Why the value, although it is escaped, may not mean what was typed. `line` precedes it, and `rest` follows it. */
const hazardOf = (
  name: string,
  value: string,
  context: ShellContext,
  line: string,
  rest: string,
): string | undefined => {
  const { quoting, command } = context;
  if (quoting === 'comment' || quoting === 'arithmetic') return undefined;
  const runner = harmlessText.test(value) ? undefined : runnerOfSurroundingCode(context, line, rest);
  if (runner !== undefined)
    return `has special characters, and would become part of the code that ${forMessage(runner)} runs: pass it in env_vars or as an argument of its own, and let that code read it from there`;

  const viaVariable = `set env_vars: { NAME: $${name} } and write \${$}NAME`;
  const hasWhitespace = /[ \t\n]/.test(value);
  if (hasWhitespace && isEmbeddedInCodeForAnotherShell(context, rest) && isBareForOtherShell(context))
    return `has a space, at which a second shell would split it: quote it for both shells, as in "… '$${name}'", or, for several words, ${viaVariable}`;
  const isBare = quoting === 'none' || (quoting === 'expansion' && !/["']/.test(command.word));
  if (!isBare) return undefined;
  const isOneWord = mustStayOneWord(command);
  if (hasWhitespace && !isOneWord)
    return `has whitespace, and would become several words: write "$${name}", or, for several words, ${viaVariable}`;
  if (value.includes('*') && !isOneWord)
    return `has a *, which would not be expanded: write "$${name}", or, to expand it, ${viaVariable}`;
  if (value.startsWith('~') && /(?:^|[=:])$/.test(command.word))
    return `starts with a ~, which would not be expanded: give the full path, or write "$${name}" if you mean the character`;
  return undefined;
};

/** Escapes a value for its immediate context, and then for any here-document and backticks around that. */
const escapeAsData = (value: string, context: ShellContext, textAfter: string): Escaped => {
  const quoted = quoteForContext(value, context, textAfter);
  if (!quoted.ok) return quoted;
  let { text } = quoted;
  const { document: hereDocument, backtickDepth } = context;
  if (hereDocument !== undefined) {
    const startOfLine = hereDocument.line;
    const [restOfLine = ''] = textAfter.split('\n', 1);
    const lines = `${startOfLine}${text}${restOfLine}`.split('\n');
    if (lines.some((line) => isEndOf(hereDocument, line)))
      return refuse('in a here-document that it would end');
    const hasLeadingTab = text.startsWith('\t') || text.includes('\n\t');
    if (hereDocument.stripsTabs && hasLeadingTab) return refuse('in a here-document that strips tabs');
    if (isUnsafeInSubstitution(value, context)) return refuse('in a substitution within a here-document');
  }
  // The shell removes one level of backslashes for each enclosing pair of backticks.
  for (let level = 0; level < backtickDepth; level += 1) text = escapeExpansions(text);
  return accept(text);
};

/** For a value in a here-document: whether it is also between backticks or in `$(…)`, and cannot be escaped there. */
const isUnsafeInSubstitution = (value: string, { quoting, backtickDepth }: ShellContext): boolean => {
  if (backtickDepth > 0) return !harmlessText.test(value);
  const isDirectlyInHereDocument = quoting === 'document';
  if (isDirectlyInHereDocument) return false;
  // Bash joins the here-document's continued lines before it parses `$(…)`, so quotes in there cannot protect a newline.
  return value.includes('\n');
};

const quoteForContext = (value: string, context: ShellContext, textAfter: string): Escaped => {
  const { quoting, command, document: hereDocument, isParsedAlikeByAllShells } = context;
  const isHarmless = harmlessText.test(value);
  if (quoting === 'arithmetic')
    return simpleArithmetic.test(value) ? accept(value) : refuse('in an arithmetic expression');
  if (quoting === 'prefixed') {
    const isOneWord = value !== '' && !value.includes(' ');
    return isHarmless && isOneWord ? accept(value) : refuse('directly after $ or a backslash');
  }
  if (!isHarmless) {
    if (!isParsedAlikeByAllShells) return refuse('after syntax that shells read in different ways');
    if (isEmbeddedInCodeForAnotherShell(context, textAfter)) return refuse('in a command for another shell');
    if (command.redirection === '<<' || command.redirection === '<<-')
      return refuse('in the delimiter of a here-document');
  }
  switch (quoting) {
    case 'none':
      return accept(quoteBareValue(value, command, textAfter));
    case 'single':
      return accept(escapeInSingleQuotes(value));
    case 'double':
      return accept(escapeInDoubleQuotes(value));
    case 'document':
      // With a quoted delimiter, as in <<'END', the shell expands nothing.
      return accept(hereDocument?.isQuoted === true ? value : escapeExpansions(value));
    case 'comment':
      // A newline would end the comment, and omitting the value changes nothing.
      return accept(isHarmless ? value : '');
    case 'expansion':
      return isHarmless ? accept(value) : refuse("in ${…} or $'…'");
    default:
      return quoting satisfies never;
  }
};

const escapeInSingleQuotes = (text: string): string => text.replaceAll("'", String.raw`'\''`);
const escapeInDoubleQuotes = (text: string): string => text.replaceAll(/["$`\\]/g, String.raw`\$&`);
/** Puts a backslash before each dollar sign, backtick and backslash. */
const escapeExpansions = (text: string): string => text.replaceAll(/[$`\\]/g, String.raw`\$&`);

/** Quotes a value that is outside any quotes. Like an unquoted shell variable, it is usually split into words, which only stored plans may rely on. */
const quoteBareValue = (value: string, command: OpenCommand, textAfter: string): string => {
  const isOneWord = mustStayOneWord(command);
  const words = isOneWord ? [value] : value.split(/[ \t\n]/);
  const text = words.map(quoteWord).join(' ');
  const startOfWord = command.word;
  const lastWord = (startOfWord + text).split(' ').at(-1) ?? '';
  // `cat >$value file`, with an empty value.
  const wouldDropRequiredWord = lastWord === '' && isOneWord;
  // `echo $value#1`, with an empty value.
  const wouldStartComment = lastWord === '' && textAfter.startsWith('#');
  // `echo $value>file`, with the value 2.
  const wouldBeFileDescriptor = !isOneWord && /^\d+$/.test(lastWord) && /^[<>]/.test(textAfter);
  // A pair of empty quotes prevents all three.
  return wouldDropRequiredWord || wouldStartComment || wouldBeFileDescriptor ? `${text}''` : text;
};

const quoteWord = (text: string): string => {
  const needsQuotes = !harmlessText.test(text) || text.includes(' ') || reservedWord.test(text);
  return needsQuotes ? `'${escapeInSingleQuotes(text)}'` : text;
};

/**
 * True for `>$value`, `case $value`, `NAME=$value` and `export NAME=$value`. The shell does not split its own variables there either, and a
 * second word would become a command or an argument.
 */
const mustStayOneWord = ({ words: wordsBefore, word: startOfWord, redirection }: OpenCommand): boolean => {
  if (redirection !== undefined) return true;
  const { invocations, acceptsAssignment } = invocationsIn(wordsBefore);
  const last = invocations.at(-1);
  if (last?.program === 'case' && last.arguments.length === 0) return true;
  return assignment.test(startOfWord) && (acceptsAssignment || declaration.test(last?.program ?? ''));
};
