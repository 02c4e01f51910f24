/**
 * Keys and patterns: their grammar, which keys a pattern matches, and whether one pattern contains or overlaps another.
 */

export type Segment =
  | { readonly kind: 'literal'; readonly text: string }
  /** `*`: exactly one segment. */
  | { readonly kind: 'one' }
  /** A last `**`: one or more segments. */
  | { readonly kind: 'rest' }
  /** `${name}`: exactly one segment, bound before use. Only in policies. */
  | { readonly kind: 'variable'; readonly name: string };

export type BoundSegment = Exclude<Segment, { kind: 'variable' }>;

export interface Pattern {
  readonly text: string;
  readonly segments: readonly Segment[];
  /**
   * What all matching keys start with: the literal segments before the first wildcard, each followed by '/'. For an exact
   * pattern this is the key itself.
   */
  readonly literalPrefix: string;
  /** Whether the pattern has no wildcard and no variable, and so is a key. */
  readonly exact: boolean;
}

export type ParsedPattern =
  | { readonly ok: true; readonly pattern: Pattern }
  /** The problem is a phrase that follows the pattern in a message, such as 'has an empty segment'. */
  | { readonly ok: false; readonly problem: string };

/** The grammar's limits. Keys are ASCII, so a key's length is also its size in bytes. */
const keyLengthMax = 512;
const segmentsMax = 16;
const segmentLengthMax = 128;

const one = { kind: 'one' } as const;
const rest = { kind: 'rest' } as const;
const slash = 0x2f;
const dot = 0x2e;
const emptySegmentProblem = "has an empty segment (a leading, trailing or doubled '/')";
const variablePattern = /^\$\{([a-z][a-z0-9_]{0,31})\}$/;

/** Whether a key may contain the character, by character code. */
const allowedCharacters: readonly boolean[] = Array.from({ length: 128 }, (_, code) =>
  /[A-Za-z0-9._~@:=-]/.test(String.fromCharCode(code)),
);

/** Why the text is not a valid key, as a phrase that follows it in a message. undefined: the key is valid. */
export function keyProblem(text: string): string | undefined {
  const length = text.length;
  if (length === 0) return 'is empty';
  if (length > keyLengthMax) return `is longer than ${keyLengthMax} characters`;
  let segments = 1;
  let start = 0;
  for (let at = 0; at < length; at += 1) {
    const code = text.charCodeAt(at);
    if (allowedCharacters[code] === true) continue;
    if (code !== slash) return describeCharacter(text, at);
    const problem = segmentProblem(text, start, at);
    if (problem !== undefined) return problem;
    segments += 1;
    start = at + 1;
  }
  if (segments > segmentsMax) return `has ${segments} segments, more than ${segmentsMax}`;
  return segmentProblem(text, start, length);
}

/** Whether the text is one valid segment of a key. */
export function isSegment(text: string): boolean {
  return !text.includes('/') && keyProblem(text) === undefined;
}

/** Checks the segment from `start` up to `end`, whose characters are already known to be allowed. */
function segmentProblem(text: string, start: number, end: number): string | undefined {
  const length = end - start;
  if (length === 0) return emptySegmentProblem;
  if (length > segmentLengthMax) return `has a segment longer than ${segmentLengthMax} characters`;
  const isDotSegment =
    text.charCodeAt(start) === dot && (length === 1 || (length === 2 && text.charCodeAt(start + 1) === dot));
  return isDotSegment ? "has the segment '.' or '..'" : undefined;
}

function describeCharacter(text: string, at: number): string {
  const code = text.codePointAt(at) ?? 0;
  const printable = code > 0x20 && code < 0x7f;
  const shown = printable
    ? `'${String.fromCodePoint(code)}'`
    : `U+${code.toString(16).toUpperCase().padStart(4, '0')}`;
  return `has the character ${shown}: only A-Z a-z 0-9 . _ ~ @ : = - and / are allowed`;
}

/**
 * Parses a pattern. A pattern looks like a key, but any segment may be `*` and the last one may be `**`. With `variables`,
 * any segment may also be `${name}`. The length limits of keys apply to the pattern's text.
 */
export function parsePattern(text: string, options: { readonly variables?: boolean } = {}): ParsedPattern {
  if (text === '') return { ok: false, problem: 'is empty' };
  if (text.length > keyLengthMax) return { ok: false, problem: `is longer than ${keyLengthMax} characters` };
  const texts = text.split('/');
  if (texts.length > segmentsMax) {
    return { ok: false, problem: `has ${texts.length} segments, more than ${segmentsMax}` };
  }
  const segments: Segment[] = [];
  const allowsVariables = options.variables === true;
  for (const [index, part] of texts.entries()) {
    if (part === '**' && index < texts.length - 1)
      return { ok: false, problem: "has '**' before its last segment: '**' must be the last one" };
    const segmentOrProblem = parseSegment(part, allowsVariables);
    if (typeof segmentOrProblem === 'string') return { ok: false, problem: segmentOrProblem };
    segments.push(segmentOrProblem);
  }
  return { ok: true, pattern: makePattern(segments) };
}

/** Returns the segment, or a string that says what is wrong with it. */
function parseSegment(text: string, allowsVariables: boolean): Segment | string {
  if (text === '*') return one;
  if (text === '**') return rest;
  if (text.includes('*'))
    return `has the segment '${text}': '*' must be a whole segment, and '**' the last one`;
  if (text.includes('${')) {
    if (!allowsVariables) return `has the variable '${text}': only policies can have variables`;
    const name = variablePattern.exec(text)?.[1];
    if (name === undefined) {
      return `has the segment '${text}': a variable is a whole segment, \${name}, and its name has only a-z, 0-9 and _`;
    }
    return { kind: 'variable', name };
  }
  if (text === '') return emptySegmentProblem;
  return keyProblem(text) ?? { kind: 'literal', text };
}

function segmentText(segment: Segment): string {
  switch (segment.kind) {
    case 'literal':
      return segment.text;
    case 'one':
      return '*';
    case 'rest':
      return '**';
    case 'variable':
      return `\${${segment.name}}`;
    default:
      return segment satisfies never;
  }
}

function makePattern(segments: readonly Segment[]): Pattern {
  const text = segments.map(segmentText).join('/');
  const exact = segments.every((segment) => segment.kind === 'literal');
  let literalPrefix = '';
  for (const segment of segments) {
    if (segment.kind !== 'literal') break;
    literalPrefix += `${segment.text}/`;
  }
  return { text, segments, literalPrefix: exact ? text : literalPrefix, exact };
}

/** The pattern that matches the key and nothing else. The key must be valid. */
export function exactPattern(key: string): Pattern {
  return makePattern(key.split('/').map((text) => ({ kind: 'literal', text })));
}

/** Whether the pattern matches the key. The pattern's variables must be bound, and the key valid. Allocates nothing. */
export function matches(pattern: Pattern, key: string): boolean {
  if (pattern.exact) return key === pattern.text;
  if (!key.startsWith(pattern.literalPrefix)) return false;
  const { segments } = pattern;
  // The prefix has matched the leading literal segments, so skip them in both the pattern and the key.
  let index = 0;
  while (segments[index]?.kind === 'literal') index += 1;
  // Where the key's next segment starts. After its last segment, this is `pastLastSegment`.
  let start = pattern.literalPrefix.length;
  const pastLastSegment = key.length + 1;
  for (; index < segments.length; index += 1) {
    if (start === pastLastSegment) return false;
    const segment = segments[index];
    if (segment === undefined || segment.kind === 'variable') return throwUnbound(pattern);
    if (segment.kind === 'rest') return true;
    const slashAt = key.indexOf('/', start);
    const end = slashAt < 0 ? key.length : slashAt;
    if (segment.kind === 'literal') {
      const isEqual = end - start === segment.text.length && key.startsWith(segment.text, start);
      if (!isEqual) return false;
    }
    start = end + 1;
  }
  return start === pastLastSegment;
}

/** An unbound variable has no right answer: to match it or not would grant or deny a permission by accident. */
function throwUnbound(pattern: Pattern): never {
  throw new Error(`The pattern ${pattern.text} has an unbound variable: bind it before matching`);
}

/**
 * The segment at the index, for comparing patterns. undefined: the pattern has no more segments. Throws for an unbound variable.
 * Keys have at most 16 segments, so a `**` in the 16th position can match only one, and is returned as `*`.
 */
export function segmentAt(pattern: Pattern, index: number): BoundSegment | undefined {
  const segment = pattern.segments[index];
  if (segment?.kind === 'variable') return throwUnbound(pattern);
  return segment?.kind === 'rest' && index === segmentsMax - 1 ? one : segment;
}

/**
 * Whether every key that matches `inner` matches `outer`. The limit on a key's length is ignored: if only keys that are too
 * long match `inner` but not `outer`, the result is still false.
 */
export function contains(outer: Pattern, inner: Pattern): boolean {
  for (let index = 0; ; index += 1) {
    const wide = segmentAt(outer, index);
    const narrow = segmentAt(inner, index);
    // If one pattern ends here, the other must end too.
    if (wide === undefined || narrow === undefined) return wide === narrow;
    if (wide.kind === 'rest') return true;
    if (narrow.kind === 'rest') return false;
    if (wide.kind === 'literal' && (narrow.kind !== 'literal' || narrow.text !== wide.text)) return false;
  }
}

/**
 * Whether some key matches both patterns. The limit on a key's length is ignored: if only keys that are too long match both,
 * the result is still true.
 */
export function overlaps(a: Pattern, b: Pattern): boolean {
  for (let index = 0; ; index += 1) {
    const left = segmentAt(a, index);
    const right = segmentAt(b, index);
    if (left === undefined || right === undefined) return left === right;
    if (left.kind === 'rest' || right.kind === 'rest') return true;
    if (left.kind === 'literal' && right.kind === 'literal' && left.text !== right.text) return false;
  }
}

/**
 * Replaces each variable by its value, as one literal segment. undefined: a variable has no value, or its value is not a
 * valid segment ('', '.', '*', 'a/b', …). The caller decides what that means: an allow must then not match, and a deny
 * must. The result can be longer than any key, and then matches nothing.
 */
export function bindVariables(
  pattern: Pattern,
  values: Readonly<Record<string, string>>,
): Pattern | undefined {
  if (!hasVariables(pattern)) return pattern;
  const segments: Segment[] = [];
  for (const segment of pattern.segments) {
    const bound = boundSegment(segment, values);
    if (bound === undefined) return undefined;
    segments.push(bound);
  }
  return makePattern(segments);
}

const hasVariables = ({ segments }: Pattern): boolean =>
  segments.some((segment) => segment.kind === 'variable');

/** undefined: the segment is a variable without a usable value. */
function boundSegment(segment: Segment, values: Readonly<Record<string, string>>): BoundSegment | undefined {
  if (segment.kind !== 'variable') return segment;
  const value = Object.hasOwn(values, segment.name) ? values[segment.name] : undefined;
  return value === undefined || !isSegment(value) ? undefined : { kind: 'literal', text: value };
}

/**
 * Replaces each variable by its value, and by `*` if it has no value or an invalid one. The result matches every key that
 * the pattern could match, whatever the missing values are.
 */
export function widenVariables(pattern: Pattern, values: Readonly<Record<string, string>> = {}): Pattern {
  if (!hasVariables(pattern)) return pattern;
  return makePattern(pattern.segments.map((segment) => boundSegment(segment, values) ?? one));
}
