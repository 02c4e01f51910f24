/**
 * The parser for all YAML files that users write. It also detects damage from editors, chats and web pages.
 *
 * A place is the path of a setting as a string, such as `cluster.members[1].name`.
 */
import {
  isAlias,
  isCollection,
  isMap,
  isPair,
  isScalar,
  isSeq,
  LineCounter,
  parseDocument,
  visit,
} from 'yaml';
import type { Document, Node, Scalar, YAMLError } from 'yaml';
import { placeOfPath } from './text-files.ts';

/** Guards against a wrong path that names a huge file. */
const charactersMax = 1024 * 1024;

/** Much deeper data would exhaust the stack. */
const depthMax = 100;

export interface YamlFile {
  /** Plain data. Undefined if the file is empty. */
  readonly data: unknown;
  /**
   * Prefixes a setting's path with its line: `line 7, cluster.members[1].name`. A missing setting gets its parent's line. `shown`
   * replaces the path in the result.
   */
  readonly located: (place: string, shown?: string) => string;
  /** Only the line number. Undefined if the file has neither the setting nor any of its parents. */
  readonly lineOf: (place: string) => number | undefined;
}

/** Has every problem of the file, each with its line. */
export class YamlError extends Error {
  readonly problems: readonly string[];

  constructor(problems: readonly string[]) {
    super(problems.join('; '));
    this.name = 'YamlError';
    this.problems = problems;
  }
}

/** A whole text inside a Markdown code fence, such as ```yaml. */
const fencedText = /^(?<leadingSpace>\s*)```[a-z]*\n(?<body>[^]*)\n```\s*$/i;

/**
 * Repairs YAML that was copied from a page or a chat. Other kinds of spaces become plain ones, and a Markdown fence around the whole
 * text is removed. Line numbers stay the same.
 */
export const cleanYaml = (text: string): string => {
  const spaced = text.replaceAll(/\p{Zs}/gu, ' ');
  const fenced = fencedText.exec(spaced)?.groups;
  if (fenced === undefined) return spaced;
  const { leadingSpace = '', body = '' } = fenced;
  return `${leadingSpace}\n${body}\n`;
};

/**
 * Called for each value without quotation marks, with the value as YAML reads it and with the text in the file. Returns
 * the value to use.
 */
export type ReadUnquoted = (value: unknown, written: string) => unknown;

/** Converts an offset in the text to a line number. */
type LineAt = (offset: number) => number;

/** Throws a YamlError. */
export const parseYaml = (source: string, readUnquoted?: ReadUnquoted): YamlFile => {
  if (source.length > charactersMax)
    throw new YamlError([`the file has ${source.length} characters: at most ${charactersMax} are allowed`]);
  const text = cleanYaml(source);
  const lines = new LineCounter();
  // Only plain data: names are strings, and tags have no effect.
  const document = parseDocument(text, {
    schema: 'core',
    // The library compares each name with all earlier ones, so `repeatedNames` does this instead.
    uniqueKeys: false,
    stringKeys: true,
    prettyErrors: true,
    lineCounter: lines,
    // With 'silent', a second document would be ignored.
    logLevel: 'error',
  });
  if (isTooDeep(document))
    throw new YamlError([
      `the file is nested more than ${depthMax} levels deep: check its brackets and indentation`,
    ]);
  const faults = syntaxErrorsOf(text, [
    ...document.errors,
    ...repeatedNames(document, lines),
    ...document.warnings,
  ]);
  if (faults.length > 0) throw new YamlError(faults);
  const lineAt = (offset: number): number => lines.linePos(offset).line;
  const unsafe = firstUnsafeNodeProblem(document, text, lineAt);
  if (unsafe !== undefined) throw new YamlError([unsafe]);
  if (readUnquoted !== undefined) replaceUnquotedValues(document, readUnquoted);
  let places: ReadonlyMap<string, number> | undefined;
  const lineOf = (place: string): number | undefined => {
    places ??= linesOfPlaces(document.contents, lineAt);
    return nearestLine(places, place);
  };
  return {
    data: document.contents === null ? undefined : document.toJS({ maxAliasCount: 0 }),
    lineOf,
    located: (place, shown = place) => {
      const line = lineOf(place);
      if (line === undefined) return shown;
      return shown === '' ? `line ${line}` : `line ${line}, ${shown}`;
    },
  };
};

/**
 * Adds a line at the end of the top-level map of valid YAML, in block or flow style. No value and no line number changes. The line is a
 * setting or a comment, and may end with a comment.
 */
export const withLastLine = (source: string, line: string): string => {
  const lines = new LineCounter();
  const text = cleanYaml(source);
  const { contents } = parseDocument(text, { lineCounter: lines, keepSourceTokens: true });
  const token = contents?.srcToken;
  if (!isMap(contents) || (token?.type !== 'block-map' && token?.type !== 'flow-collection'))
    throw new YamlError(['the file is not a map']);
  // `cleanYaml` keeps lines and columns, but not offsets.
  const insertAt = (offset: number, addition: string): string => {
    const { line: row, col } = lines.linePos(offset);
    const at = source.split('\n', row - 1).reduce((sum, { length }) => sum + length + 1, col - 1);
    return source.slice(0, at) + addition + source.slice(at);
  };
  const [, valueEnd, nodeEnd] = contents.range;
  if (token.type === 'block-map')
    return insertAt(
      text[nodeEnd - 1] === '\n' ? nodeEnd - 1 : nodeEnd,
      `\n${' '.repeat(token.indent)}${line}`,
    );
  const hasTrailingComma =
    token.items.length > contents.items.length &&
    token.items.at(-1)?.start.some(({ type }) => type === 'comma') === true;
  return insertAt(valueEnd - 1, `\n${hasTrailingComma || line.startsWith('#') ? ' ' : ', '}${line}\n`);
};

const replaceUnquotedValues = (document: Document.Parsed, readUnquoted: ReadUnquoted): void => {
  visit(document, {
    Scalar: (role, node) => {
      const isUnquoted = role !== 'key' && node.type === 'PLAIN' && node.tag === undefined;
      if (isUnquoted) node.value = readUnquoted(node.value, node.source ?? '');
    },
  });
};

const isTooDeep = (document: Document.Parsed): boolean => {
  let isFound = document.errors.some(({ code }) => code === 'RESOURCE_EXHAUSTION');
  visit(document, {
    Collection: (_key, _node, ancestors) => {
      isFound ||= ancestors.length >= depthMax && ancestors.filter(isCollection).length >= depthMax;
      return isFound ? visit.BREAK : undefined;
    },
  });
  return isFound;
};

type SyntaxFault = Pick<YAMLError, 'linePos' | 'message'>;

const repeatedNames = (document: Document.Parsed, lines: LineCounter): readonly SyntaxFault[] => {
  const faults: SyntaxFault[] = [];
  visit(document, {
    Map: (_key, { items }) => {
      const names = new Set<unknown>();
      for (const { key } of items) {
        if (!isScalar(key)) continue;
        if (names.has(key.value)) {
          const at = lines.linePos(key.range?.[0] ?? 0);
          faults.push({
            linePos: [at],
            message: `Map keys must be unique at line ${at.line}, column ${at.col}`,
          });
        }
        names.add(key.value);
      }
    },
  });
  return faults;
};

/** Only the first fault of each line: the others follow from it. */
const syntaxErrorsOf = (text: string, errors: readonly SyntaxFault[]): readonly string[] => {
  const faults = new Map<number, string>();
  const lines = text.split('\n');
  for (const { linePos, message } of errors) {
    const line = linePos?.[0].line ?? 0;
    if (faults.has(line)) continue;
    const hasTab = /^ *\t/.test(lines[line - 1] ?? '');
    faults.set(line, hasTab ? `line ${line} is indented with a tab: use spaces` : firstLine(message));
  }
  return [...faults.values()];
};

/** Drops the excerpt of the file that the library appends to its message. */
const firstLine = (message: string): string => (message.split('\n', 1)[0] ?? message).replace(/:$/, '');

/** A typographic quote at the start of a value. Inside real quotes, it is assumed to be intended. */
const typographicQuote = /^[\u2018-\u201f\u00ab\u00bb\u2039\u203a]/;
/** Any formatting character (Unicode category Cf), such as a zero-width space, except the joiners U+200C and U+200D. */
const formattingCharacter = /(?![\u200c\u200d])\p{Cf}/u;
/** Joiners belong in emoji and in some scripts, so they are wrong only at the start, or after a Latin character (up to U+024F). */
const misplacedJoiner = /(?<=^|[\0-\u024f])[\u200c\u200d]/u;
const invisibleCharacter = new RegExp(`${formattingCharacter.source}|${misplacedJoiner.source}`, 'u');

/** Such as `U+200B`. */
const codePointText = (character: string): string =>
  `U+${(character.codePointAt(0) ?? 0).toString(16).toUpperCase().padStart(4, '0')}`;

/** Finds what YAML accepts although it was not meant, or could do harm. */
const firstUnsafeNodeProblem = (
  document: Document.Parsed,
  text: string,
  lineAt: LineAt,
): string | undefined => {
  let problem: string | undefined;
  visit(document, (_key, node) => {
    problem = nodeProblem(node, text, lineAt);
    return problem === undefined ? undefined : visit.BREAK;
  });
  return problem;
};

const nodeProblem = (node: unknown, text: string, lineAt: LineAt): string | undefined => {
  // With aliases, a small file could expand to a huge one.
  if (isAlias(node))
    return `line ${lineAt(node.range?.[0] ?? 0)} has the alias *${node.source}: aliases are not supported, so repeat the value instead`;
  if (isPair(node) && isScalar(node.key) && node.key.value === '__proto__')
    return `line ${lineAt(node.key.range?.[0] ?? 0)} has a setting named __proto__: remove it`;
  return isScalar(node) ? scalarProblem(node, text, lineAt) : undefined;
};

const scalarProblem = (node: Scalar, text: string, lineAt: LineAt): string | undefined => {
  if (!node.range) return undefined;
  const [start, end] = node.range;
  const written = text.slice(start, end);
  const invisible = invisibleCharacter.exec(written);
  if (invisible !== null)
    return `line ${lineAt(start + invisible.index)} has an invisible character (${codePointText(invisible[0])}): retype the line`;
  // YAML drops the `!`, which would invert a command such as `! pgrep apt`.
  if (node.tag === '!' && node.type === 'PLAIN')
    return `line ${lineAt(start)} has a value that starts with !: put the whole value in quotation marks`;
  if (typographicQuote.test(written))
    return `line ${lineAt(start)} has a typographic quotation mark (${written.slice(0, 1)}): use ' or "`;
  return undefined;
};

/** The line of each setting and list item, by its place. */
const linesOfPlaces = (contents: unknown, lineAt: LineAt): ReadonlyMap<string, number> => {
  const lineByPlace = new Map<string, number>();
  const recordLine = (node: unknown, path: readonly (string | number)[]): void => {
    const { range } = node as Partial<Node>;
    if (range) lineByPlace.set(placeOfPath(path), lineAt(range[0]));
  };
  const walk = (node: unknown, path: readonly (string | number)[]): void => {
    if (isSeq(node)) {
      for (const [index, item] of node.items.entries()) {
        const itemPath = [...path, index];
        recordLine(item, itemPath);
        walk(item, itemPath);
      }
    } else if (isMap(node)) {
      for (const { key, value } of node.items) {
        if (!isScalar(key)) continue;
        const settingPath = [...path, String(key.value)];
        recordLine(key, settingPath);
        walk(value, settingPath);
      }
    }
  };
  walk(contents, []);
  return lineByPlace;
};

const nearestLine = (places: ReadonlyMap<string, number>, place: string): number | undefined => {
  for (let outer = place; outer !== ''; outer = parentOf(outer)) {
    const line = places.get(outer);
    if (line !== undefined) return line;
  }
  return undefined;
};

/** `a.b[1]` gives `a.b`, `a.b` gives `a`, and `a` gives the empty string. */
const parentOf = (place: string): string =>
  place.endsWith(']')
    ? place.slice(0, place.lastIndexOf('['))
    : place.slice(0, Math.max(0, place.lastIndexOf('.')));
