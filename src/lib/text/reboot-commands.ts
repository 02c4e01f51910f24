/**
 * Recognizes commands that reboot the machine. Such a command returns at once, while the node's services are still healthy.
 *
 * The Puppet module has the same rules in reboot_command.rb.
 */

/** `always`: the command cannot succeed without having requested a reboot. `sometimes`: the reboot depends on a condition. */
export type Reboots = 'always' | 'sometimes' | 'never';

/** With these options, the programs only print, warn, log or cancel, or act on another machine. */
const harmlessOption =
  /^(?:--(?:help|dry-run|show|when=cancel|when=show|wtmp-only|host(?:=.*)?|machine(?:=.*)?)|-[wkc]|-[HM].*)$/;
/** Programs that run the command in their arguments, and the keywords that a command can follow. */
const wrapper =
  /^(?:sudo|doas|env|exec|nohup|nice|setsid|time|timeout|systemd-run|if|then|elif|else|while|until|do|[!{])$/;
/** An option, a variable, or a number such as the duration for `timeout`. */
const wrapperArgument = /^(?:-|\w+=|\d[\d.]*[smhd]?$)/;
const optionWithValue = /^(?:-[ug]|--(?:user|group|unit|message|when))$/;
const shell = /^(?:sh|ash|bash|dash|ksh|zsh|su)$/;
/** After one of these, a later command may be skipped although the line succeeds. */
const branching = /^(?:if|case|while|until|for|function|exit|return)$/;

/** The body of a here-document is data. The groups are the delimiter, and the rest of its line. */
const hereDocument = /<<-?[ \t]*["'\\]?(\w+)["']?([^\n]*)\n(?:[^]*?\n)??\t*\1(?=\n|$)/g;
/** A comment, an operator, or a word with its quotes. A redirection such as `2>&1` is one word. */
const token = /#[^\n]*|&&|\|\||\(\)|[;&|()\n]|(?:[<>]&|'[^']*'|"(?:[^"\\]|\\[^])*"|\\[^]|[^\s;&|()'"\\])+/g;
const operator = /^(?:&&|\|\||\(\)|[;&|()\n])$/;

const baseName = (program: string): string => program.slice(program.lastIndexOf('/') + 1);

const unquoted = (word: string): string =>
  word.replaceAll(
    /'([^']*)'|"((?:[^"\\]|\\[^])*)"|\\([^])/g,
    (_: string, single?: string, double?: string, escaped?: string) =>
      single ?? double?.replaceAll(/\\(["\\$`])/g, '$1') ?? escaped ?? '',
  );

const withoutOptionValues = (words: readonly string[]): readonly string[] =>
  words.filter((_, index) => !optionWithValue.test(words[index - 1] ?? ''));

const isRebootProgram = (name: string, words: readonly string[]): boolean => {
  if (words.some((word) => harmlessOption.test(word))) return false;
  if (name === 'systemctl') {
    const subcommand = words.find((word) => !word.startsWith('-'));
    return subcommand === 'reboot' || subcommand === 'kexec';
  }
  if (name === 'shutdown') return words.some((word) => /^(?:-[a-jl-z]*r[a-jl-z]*|--reboot)$/.test(word));
  if (name === 'init' || name === 'telinit') return words[0] === '6';
  return name === 'reboot';
};

/** For a program and its arguments, such as `sudo systemctl reboot` or `sh -c 'upgrade && reboot'`. */
export const commandReboots = (command: readonly string[]): Reboots => {
  const words = withoutOptionValues(command);
  const start = words.findIndex((word) => !wrapper.test(baseName(word)) && !wrapperArgument.test(word));
  if (start < 0) return 'never';
  const [program = '', ...rest] = words.slice(start);
  if (!shell.test(baseName(program))) return isRebootProgram(baseName(program), rest) ? 'always' : 'never';
  const scriptOption = rest.findIndex((word) => /^-[a-z]*c$/.test(word));
  return scriptOption < 0 ? 'never' : shellLineReboots(rest[scriptOption + 1] ?? '');
};

interface SimpleCommand {
  /** The operator before the command. */
  readonly after: string;
  /** A group or a subshell starts with `{`. */
  readonly words: string[];
}

const simpleCommands = (line: string): readonly SimpleCommand[] => {
  const commands: SimpleCommand[] = [{ after: ';', words: [] }];
  const code = line.replaceAll(hereDocument, '$2').replaceAll('\\\n', '');
  for (const [text] of code.matchAll(token)) {
    const current = commands.at(-1);
    if (text === '(' && current?.words.length === 0) current.words.push('{');
    else if (!operator.test(text)) {
      if (!text.startsWith('#')) current?.words.push(unquoted(text));
    } else if (current?.words.length !== 0 || ['&&', '||', '&'].includes(text))
      commands.push({ after: text, words: [] });
  }
  return commands;
};

export const shellLineReboots = (line: string): Reboots => {
  const commands = simpleCommands(line);
  const verdicts = new Set(
    commands.map(({ words }, index) => {
      const reboots = commandReboots(words);
      return reboots === 'always' && canBeSkipped(commands, index) ? 'sometimes' : reboots;
    }),
  );
  if (verdicts.has('always')) return 'always';
  return verdicts.has('sometimes') ? 'sometimes' : 'never';
};

/** Whether the line can succeed without this command. `upgrade && reboot` cannot, but `needed && reboot || true` can. */
const canBeSkipped = (commands: readonly SimpleCommand[], index: number): boolean => {
  const upToHere = commands.slice(0, index + 1);
  const startOfList = upToHere.findLastIndex(({ after }) => after === ';' || after === '\n');
  const groups = upToHere.filter(({ words }) => words[0] === '{');
  const operators = new Set([...groups, ...upToHere.slice(startOfList)].map(({ after }) => after));
  const hasBranch = upToHere.some(({ after, words }) => after === '()' || branching.test(words[0] ?? ''));
  const hidesFailure = commands
    .slice(index + 1)
    .some(({ after, words }) => after === '&' || (after !== '&&' && words.some((word) => word !== '}')));
  // `sleep` is no condition. One can also be in the script of an inner shell.
  const isCondition = ({ after }: SimpleCommand, at: number): boolean =>
    after === '&&' && upToHere[at - 1]?.words.at(-2) !== 'sleep';
  const hasCondition =
    (operators.has('&&') && upToHere.some(isCondition)) ||
    upToHere.at(-1)?.words.some((word) => /(?<!sleep \S+ )&&/.test(word)) === true;
  return hasBranch || operators.has('||') || (hasCondition && hidesFailure);
};
