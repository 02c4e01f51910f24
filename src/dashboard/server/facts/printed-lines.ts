/** Turns what a node has printed into lines for the page. Of all control sequences, only colours and bold have an effect. */
import { printedLine } from '../../../orchestration/outputs/index.ts';
import type { PrintedLine, StyledText } from '../../models/index.ts';

export interface KeptLine extends PrintedLine {
  /** The line's start was dropped. */
  readonly isCut?: true;
}

/** Lines are kept whole. To limit their memory, a limit on their number also limits their total length, to this much for each. */
const charactersPerLine = 1000;

interface Style {
  readonly colour: string;
  readonly isBold: boolean;
}

const plain: Style = { colour: '', isBold: false };
/** By the last digit of their code. Black and white would be unreadable on one of the page's two backgrounds. */
const colours = ['grey', 'red', 'green', 'yellow', 'blue', 'magenta', 'cyan', ''];

// oxlint-disable-next-line no-control-regex -- it matches the escape character of a colour sequence
const styleSequence = /\u001b\[([\d;:]*)m/;

const styleAfter = (before: Style, sequence: string): Style => {
  let style = before;
  const codes = sequence.split(';').map(Number);
  for (let at = 0; at < codes.length; at += 1) {
    const code = codes[at] ?? 0;
    if (code === 0) style = plain;
    else if (code === 1 || code === 22) style = { ...style, isBold: code === 1 };
    else if ((code >= 30 && code <= 39) || (code >= 90 && code <= 97))
      style = { ...style, colour: colours[code % 10] ?? '' };
    // An extended colour is not shown. Its arguments must not be taken for codes.
    if (code === 38 || code === 48) at += codes[at + 1] === 5 ? 2 : 4;
  }
  return style;
};

/** Splits one printed line at its colour sequences. Also returns the style with which the next line starts. */
const styledParts = (printed: string, start: Style): { parts: readonly StyledText[]; end: Style } => {
  let parts: StyledText[] = [];
  let style = start;
  for (const version of printed.split('\r')) {
    const versionParts: StyledText[] = [];
    // Texts and sequences alternate.
    for (const [index, piece] of version.split(styleSequence).entries()) {
      const text = index % 2 === 0 ? printedLine(piece) : '';
      if (index % 2 === 1) style = styleAfter(style, piece);
      if (text !== '')
        versionParts.push({ text, style: `${style.colour} ${style.isBold ? 'bold' : ''}`.trim() });
    }
    // A carriage return overwrites the line, as in a progress bar.
    if (versionParts.length > 0) parts = versionParts;
  }
  return { parts, end: style };
};

/** Puppet prints no colours into a file. */
const styleOfLevel = (text: string): string | undefined => {
  if (text.startsWith('Error: ')) return 'red';
  return text.startsWith('Warning: ') ? 'yellow' : undefined;
};

/** The style at the end of the last line of each call of `appendLines`. */
const endStyles = new WeakMap<PrintedLine, Style>();

/** The last lines that fit into the limit. If not even the last one fits, its end. */
export const lastLines = (lines: readonly KeptLine[], linesMax: number): readonly KeptLine[] => {
  const lengthMax = linesMax * charactersPerLine;
  const last = lines.at(-1);
  if (last !== undefined && last.text.length > lengthMax)
    return [{ id: last.id, text: `…${last.text.slice(1 - lengthMax).toWellFormed()}`, isCut: true }];
  const latest = lines.slice(-linesMax);
  let length = 0;
  return latest.slice(latest.findLastIndex(({ text }) => (length += text.length) > lengthMax) + 1);
};

/** Appends complete lines, and keeps the last that fit into `linesMax`. */
export const appendLines = (
  before: readonly KeptLine[],
  texts: readonly string[],
  linesMax: number,
): readonly KeptLine[] => {
  const last = before.at(-1);
  const kept = texts.slice(-linesMax);
  const firstId = (last?.id ?? -1) + 1 + texts.length - kept.length;
  let style = (last && endStyles.get(last)) ?? plain;
  const lines = kept.map((printed, index): PrintedLine => {
    const id = firstId + index;
    const text = printedLine(printed);
    const hasStyle = style !== plain || printed.includes('\u001b');
    const { parts, end } = hasStyle ? styledParts(printed, style) : { parts: [], end: plain };
    style = end;
    // The parts differ from the text if a colour sequence lies inside another control sequence.
    if (parts.some((part) => part.style !== '') && parts.map((part) => part.text).join('') === text)
      return { id, text, parts };
    const levelStyle = styleOfLevel(text);
    return levelStyle === undefined ? { id, text } : { id, text, parts: [{ text, style: levelStyle }] };
  });
  const result = lastLines([...before, ...lines], linesMax);
  const newLast = result.at(-1);
  if (newLast !== undefined) endStyles.set(newLast, style);
  return result;
};

/** The last lines of a whole text. */
export const linesOf = (text: string, linesMax: number): readonly KeptLine[] =>
  appendLines([], text === '' ? [] : text.replace(/\n$/, '').split('\n'), linesMax);
