/**
 * Puts the values of parameters into a line for the shell, so that they arrive as data. A value without special characters is put in
 * unchanged, since the profile of a relay may list its commands word for word. Where no quoting is safe, the value is refused.
 *
 * With the value `a;b $c`:
 *
 *   echo $value            becomes   echo 'a;b' '$c'
 *   echo "$value"          becomes   echo "a;b \$c"
 *   sh -c "echo $value"    is refused, because a second shell would parse the value
 */
import { assignment, invocationsIn } from './invocations.ts';
import type { Invocation } from './invocations.ts';
import type { Interpolated, YamlPart } from './parts.ts';
import { programMatcher, shells } from './programs.ts';
import { contextAfter, isEndOf } from './shell-context.ts';
import type { OpenCommand, ShellContext } from './shell-context.ts';

/** The text to insert for a value, or a phrase for the error message that says where it cannot be inserted. */
type Escaped = { readonly ok: true; readonly text: string } | { readonly ok: false; readonly where: string };

const accept = (text: string): Escaped => ({ ok: true, text });
const refuse = (where: string): Escaped => ({ ok: false, where });

/** Only letters, digits, spaces, non-ASCII characters, and punctuation that is not special to a shell. */
const harmlessText = /^(?:[\w@%+=:,./ -]|[^\0-\x7f])*$/;
const simpleArithmetic = /^[\w +*/%.-]*$/;
const starOrLeadingTilde = /\*|(?:^|\s)~/;
const reservedWord = /^(?:if|then|else|elif|fi|do|done|case|esac|while|until|for|in|function|select|coproc)$/;
const declaration = /^(?:export|readonly|local|declare)$/;
/** A shell, or a program that starts one, with or without its directory. */
const isShell = programMatcher(`${shells} su runuser flock`);
const isSu = programMatcher('su runuser');
const isSsh = programMatcher('ssh');
const sshOptionWithValue = /^-[46AaCfGgKkMNnqsTtVvXxYy]*[BbcDEeFIiJLlmOoPpQRSWw]$/;
const sshFlagsOrEnd = /^-(?:[46AaCfGgKkMNnqsTtVvXxYy]+|-)$/;
/** `-c`, also after other flags as in `-ec`. */
const scriptOption = /^-[a-z]*c$/;

export const notExpanded = (parameter: string): string =>
  `the value of $${parameter} is passed as data, so the shell does not expand its * or ~`;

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
  for (const { name, value, after } of values) {
    const context = contextAfter(line);
    const escaped = escapeAsData(value, context, after);
    if (!escaped.ok)
      return part.reportProblem(
        `the value of $${name} cannot be passed as data ${escaped.where}: pass it in env_vars, and use that variable`,
      );
    if (context.quoting === 'none' && starOrLeadingTilde.test(value)) part.reportWarning(notExpanded(name));
    line += escaped.text + after;
  }
  return line;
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

/** True for `sh -c "deploy $version"`. False if the value is all of the code, as in `sh -c "$command"`, which is meant as code. */
const isEmbeddedInCodeForAnotherShell = ({ quoting, command }: ShellContext, textAfter: string): boolean => {
  const { words: wordsBefore, word: startOfWord, redirection } = command;
  const { invocations } = invocationsIn(wordsBefore);
  if (quoting === 'document') return invocations.some(runsItsInput);
  // The target of a redirection is not passed to the program.
  if (redirection !== undefined) return false;
  const isWholeWord = isAloneInWord(startOfWord, textAfter);
  const joiner = invocations.find(({ program }) => program === 'eval' || isSsh(program));
  if (joiner !== undefined) {
    // These join their arguments into one line. The value can be all of it, as in `eval "$command"` and `ssh HOST "$command"`.
    if (joiner.program === 'eval') return !isWholeWord || joiner.arguments.length > 0;
    const operands = sshOperands(joiner.arguments);
    if (operands.length > 0) return !isWholeWord || operands.length > 1;
    // A quoted value is now the host or belongs to an option. Of these, only `-o` can have a command in it.
    return quoting === 'none' || /^-\w*o$/.test(joiner.arguments.at(-1) ?? '') || /^["']?-/.test(startOfWord);
  }
  const isInScript = wordsBefore.some(isShell) && scriptOption.test(wordsBefore.at(-1) ?? '');
  return isInScript && !isWholeWord;
};

/** `ssh HOST <<END`, `bash -e <<END` and `su app <<END` run the here-document. `bash script.sh <<END` only reads it as input. */
const runsItsInput = ({ program, arguments: words }: Invocation): boolean => {
  if (isSsh(program)) return true;
  const operandsMax = isSu(program) && !words.some((word) => scriptOption.test(word)) ? 1 : 0;
  return isShell(program) && words.filter((word) => !word.startsWith('-')).length <= operandsMax;
};

/** The host, and the words of the remote command. */
const sshOperands = (words: readonly string[]): readonly string[] => {
  const hostAt = words.findIndex(
    (word, index) => !word.startsWith('-') && !sshOptionWithValue.test(words[index - 1] ?? ''),
  );
  if (hostAt < 0) return [];
  // ssh also reads options after the host, as in `ssh db1 -- "$command"`.
  return words.slice(hostAt).filter((word) => !sshFlagsOrEnd.test(word));
};

/** Whether the value's word has nothing else in it, except perhaps a pair of quotes. */
const isAloneInWord = (startOfWord: string, textAfter: string): boolean => {
  const endOfWord = /^(?:[\s;&|)]|$)/;
  if (startOfWord === '') return endOfWord.test(textAfter);
  const isBetweenQuotes = (startOfWord === '"' || startOfWord === "'") && textAfter.startsWith(startOfWord);
  return isBetweenQuotes && endOfWord.test(textAfter.slice(1));
};

/** Quotes a value that is outside any quotes. Like an unquoted shell variable, it is usually split into words. */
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
