/**
 * The text format of transcripts. People write the titles, comments, commands, input and exit codes. The output is derived, so it is
 * compared or rewritten.
 *
 *     ## Title of a case
 *     # A comment
 *     $ command
 *     > a line of its input
 *       a line of standard output
 *     ! a line of standard error
 *     [exit 2]
 */

export interface Step {
  readonly line: number;
  readonly comments: readonly string[];
  readonly command: string;
  readonly input: readonly string[];
  readonly output: readonly string[];
  readonly code: number;
}

export interface Section {
  /** Undefined for the set-up, which comes first and runs before each case. */
  readonly title: string | undefined;
  readonly steps: readonly Step[];
}

interface OpenStep extends Step {
  readonly input: string[];
  readonly output: string[];
  code: number;
}

export const parseTranscript = (text: string): readonly Section[] => {
  let steps: OpenStep[] = [];
  const sections: Section[] = [{ title: undefined, steps }];
  let comments: string[] = [];
  for (const [index, line] of text.split('\n').entries()) {
    const step = steps.at(-1);
    const exit = /^\[exit (\d+)\]$/.exec(line);
    if (line.startsWith('## ')) sections.push({ title: line.slice(3), steps: (steps = []) });
    else if (line.startsWith('# ')) comments.push(line);
    else if (line.startsWith('$ ')) {
      steps.push({ line: index + 1, comments, command: line.slice(2), input: [], output: [], code: 0 });
      comments = [];
    } else if (step !== undefined && /^>( |$)/.test(line)) step.input.push(line.slice(2));
    else if (step !== undefined && /^( {2}|! |!$|$)/.test(line)) step.output.push(line);
    else if (step !== undefined && exit !== null) step.code = Number(exit[1]);
    else if (line !== '') throw new Error(`line ${index + 1} is not part of a command: ${line}`);
  }
  if (comments.length > 0) throw new Error(`no command follows the comment ${comments[0]}`);
  for (const { title, steps: own } of sections.slice(1))
    if (own.length === 0) throw new Error(`the case "${title}" has no command`);
  for (const { output } of sections.flatMap((section) => section.steps as OpenStep[]))
    while (output.at(-1) === '') output.pop();
  return sections;
};

const linesOf = (text: string): readonly string[] => {
  if (text === '') return [];
  if (!text.endsWith('\n')) return `${text} (no newline)`.split('\n');
  // Empty lines at the end would be read as the space between two commands.
  return text.endsWith('\n\n') || text === '\n'
    ? `${text.slice(0, -1)}(empty line)`.split('\n')
    : text.slice(0, -1).split('\n');
};

const prefixed = (prefix: string, lines: readonly string[]): readonly string[] =>
  lines.map((line) => (line === '' ? prefix.trim() : prefix + line));

export const outputLines = (stdout: string, stderr: string): readonly string[] => [
  ...prefixed('! ', linesOf(stderr)),
  ...prefixed('  ', linesOf(stdout)),
];

export const formatSection = ({ title, steps }: Section): string =>
  [
    ...(title === undefined ? [] : [`## ${title}`, '']),
    ...steps.flatMap(({ comments, command, input, output, code }, index) => [
      ...comments,
      `$ ${command}`,
      ...prefixed('> ', input),
      ...output,
      ...(code === 0 ? [] : [`[exit ${code}]`]),
      ...(output.length > 0 || index === steps.length - 1 ? [''] : []),
    ]),
  ].join('\n');

export const formatTranscript = (sections: readonly Section[]): string =>
  sections
    .map(formatSection)
    .filter((text) => text !== '')
    .join('\n');

/** Splits a command at spaces. Single and double quotes group words; there are no escapes or variables. */
export const wordsOf = (command: string): readonly string[] => {
  const word = /(?:'[^']*'|"[^"]*"|[^\s'"])+/g;
  if (command.replaceAll(word, '').trim() !== '') throw new Error(`a quote is not closed in: ${command}`);
  return (command.match(word) ?? []).map((one) => one.replaceAll(/'([^']*)'|"([^"]*)"/g, '$1$2'));
};
