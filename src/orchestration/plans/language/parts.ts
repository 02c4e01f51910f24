/** The values in a plan file, each with its location, so that problems can name their line. */
import { isList, isObject } from '../../../lib/values/index.ts';
import { formatDuration, limits, parseDuration } from '../../../protocol/index.ts';
import {
  WholeFloat,
  readParameter,
  nearestName as nameSuggestion,
  forMessage,
  type ParameterValue,
  type PlanProblem,
} from '../model/index.ts';

/** Stands in for a missing parameter value. The omission is reported once, so each use of this value reports no further problem. */
export const alreadyReported = Symbol('missing');

/** A reference to an earlier step's result, such as `$build.url`. */
export class ResultReference {
  readonly step: string;
  readonly path: readonly string[];

  constructor(step: string, path: readonly string[]) {
    this.step = step;
    this.path = path;
  }
}

/** A string with the values of parameters in it. Commands and selectors must know which parts are values. */
export class Interpolated {
  readonly text: string;
  /** The literal text before the first value. */
  readonly start: string;
  /** Each inserted parameter, with the literal text that follows it. */
  readonly values: readonly {
    readonly name: string;
    readonly value: string;
    readonly after: string;
    /** The value only stands for the real one, so its characters mean nothing. */
    readonly isUnknown?: true;
  }[];

  constructor(start: string, values: Interpolated['values']) {
    this.text = start + values.map(({ value, after }) => value + after).join('');
    this.start = start;
    this.values = values;
  }

  /** A copy with literal text added at both ends. */
  surroundedBy(before: string, behind: string): Interpolated {
    const last = this.values.at(-1);
    return last === undefined
      ? new Interpolated(before + this.start + behind, [])
      : new Interpolated(before + this.start, [
          ...this.values.slice(0, -1),
          { ...last, after: last.after + behind },
        ]);
  }
}

/** One file, and where its problems are collected. */
export interface Source {
  readonly file: string;
  readonly lineOf: (path: string) => number | undefined;
  readonly problems: PlanProblem[];
}

export const isMap = (value: unknown): value is Readonly<Record<string, unknown>> =>
  isObject(value) && !(value instanceof ResultReference);

const kindOf = (value: unknown): string => {
  if (value === null || value === undefined) return 'nothing';
  if (isList(value)) return 'a list';
  if (value instanceof ResultReference) return "an earlier step's result";
  if (isMap(value)) return 'a map';
  if (typeof value === 'string') return 'a string';
  return typeof value === 'number' ? 'a number' : 'true or false';
};

/** An unquoted scalar whose spelling matters: YAML reads 2.10 as the number 2.1. */
class Unquoted {
  readonly value: string | number;
  readonly written: string;

  constructor(value: string | number, written: string) {
    this.value = value;
    this.written = written;
  }
}

/** Puppet's own files are YAML 1.1, where these words are true and false. Here they are strings, and Puppet treats any string as true. */
const oldBooleans = new Map([
  ['yes', true],
  ['on', true],
  ['no', false],
  ['off', false],
]);

/** A hook for `parseYaml` that marks ambiguous scalars. Only `parameterValue` reports them, since they are harmless elsewhere. */
export const readUnquoted = (value: unknown, written: string): unknown => {
  if (typeof value === 'number' && String(value) !== written) return new Unquoted(value, written);
  if (typeof value === 'string' && oldBooleans.has(value.toLowerCase())) return new Unquoted(value, written);
  return value;
};

/** Unwraps a value. A `WholeFloat` is a number such as 4.0, which Puppet distinguishes from the integer 4. */
const valueOfRaw = (raw: unknown): unknown => {
  if (raw instanceof Unquoted) return raw.value;
  if (raw instanceof Interpolated) return raw.text;
  return raw instanceof WholeFloat ? raw.number : raw;
};

/** A value in a plan file. Its accessors validate it, and report problems at its line. */
export class YamlPart {
  /** `raw`, unwrapped. */
  readonly value: unknown;
  /** The value, possibly wrapped in `Unquoted`, `Interpolated` or `WholeFloat`. */
  readonly raw: unknown;
  readonly #source: Source;
  /** The location for finding the line, such as 'steps[0].targets'. Empty for the whole file. */
  readonly #path: string;
  /** The location for messages, such as 'step web, targets'. */
  readonly #where: string;

  constructor(source: Source, raw: unknown, path: string, where: string) {
    this.raw = raw;
    this.value = valueOfRaw(raw);
    this.#source = source;
    this.#path = path;
    this.#where = where;
  }

  get file(): string {
    return this.#source.file;
  }

  get line(): number | undefined {
    return this.#source.lineOf(this.#path);
  }

  /** Reports a problem. Returns undefined, so that a caller can write `return part.reportProblem(…)`. */
  reportProblem(message: string): undefined {
    this.#report(message, {});
    return undefined;
  }

  /** Reports that the step is valid, but that a target's relay would refuse it. */
  reportUnfitNode(message: string): void {
    this.#report(message, { isUnfitNode: true });
  }

  reportWarning(message: string): void {
    this.#report(message, { isWarning: true });
  }

  /** The message must end with the remedy, or with the spelling that confirms the author's intent. */
  hazard(message: string): void {
    this.#report(message, { isWarning: true, isHazard: true });
  }

  #report(message: string, kind: Pick<PlanProblem, 'isWarning' | 'isHazard' | 'isUnfitNode'>): void {
    if (this.value === alreadyReported) return;
    const { file, problems } = this.#source;
    const { line } = this;
    const where = this.#where === '' ? '' : `${this.#where}: `;
    problems.push({ file, ...(line !== undefined && { line }), message: `${where}${message}`, ...kind });
  }

  /** A copy at the same line, with another label for messages or another value. */
  copyWith({
    where = this.#where,
    value = this.raw,
  }: {
    readonly where?: string;
    readonly value?: unknown;
  }): YamlPart {
    return new YamlPart(this.#source, value, this.#path, where);
  }

  /** Undefined if the map has no such field, or nothing in it. */
  field(name: string): YamlPart | undefined {
    const value = isMap(this.value) && Object.hasOwn(this.value, name) ? this.value[name] : undefined;
    return value === undefined || value === null ? undefined : this.#child(name, value);
  }

  #pathOfField(name: string): string {
    return this.#path === '' ? name : `${this.#path}.${name}`;
  }

  #child(name: string, value: unknown): YamlPart {
    const where = this.#where === '' ? name : `${this.#where}, ${name}`;
    return new YamlPart(this.#source, value, this.#pathOfField(name), where);
  }

  /** The fields of a map with names of the user's choice. */
  fields(): readonly (readonly [string, YamlPart])[] {
    if (!isMap(this.value)) {
      this.#reportWrongType('a map');
      return [];
    }
    return Object.entries(this.value).map(([name, value]) => [name, this.#child(name, value)]);
  }

  /** The items of a list. A single value counts as a list of one. */
  items(): readonly YamlPart[] {
    if (!isList(this.value)) return [this];
    return this.value.map(
      (value, index) => new YamlPart(this.#source, value, `${this.#path}[${index}]`, this.#where),
    );
  }

  /** Reports every key of the map that is not in `known`. */
  reportUnknownKeys(
    known: readonly string[],
    explain: (name: string) => string | undefined = () => undefined,
  ): void {
    if (!isMap(this.value)) return;
    for (const name of Object.keys(this.value)) {
      if (known.includes(name)) continue;
      // Report at the key's line, but with the map's label.
      const part = new YamlPart(this.#source, undefined, this.#pathOfField(name), this.#where);
      part.reportProblem(
        `unknown keyword ${forMessage(name)}: ${explain(name) ?? nameSuggestion(name, known)}`,
      );
    }
  }

  #reportWrongType(what: string): undefined {
    return this.reportProblem(`must be ${what}, not ${kindOf(this.value)}`);
  }

  text(): string | undefined {
    const { value } = this;
    if (typeof value === 'number' || typeof value === 'boolean')
      return this.reportProblem(`must be a string, not ${kindOf(value)}: put it in quotes`);
    if (typeof value !== 'string') return this.#reportWrongType('a string');
    return value.trim() === '' ? this.reportProblem('must not be empty') : value;
  }

  texts(): readonly string[] {
    return this.items().flatMap((item) => item.text() ?? []);
  }

  flag(): boolean | undefined {
    return typeof this.value === 'boolean' ? this.value : this.#reportWrongType('true or false');
  }

  integerAtLeast(min: number): number | undefined {
    const { value } = this;
    if (typeof value === 'number' && Number.isSafeInteger(value) && value >= min) return value;
    return typeof value === 'number'
      ? this.reportProblem(`must be an integer of at least ${min}`)
      : this.#reportWrongType(`an integer of at least ${min}`);
  }

  duration(minMs: number): number | undefined {
    const { value } = this;
    const durationMs = typeof value === 'string' ? parseDuration(value.trim()) : undefined;
    if (durationMs !== undefined && durationMs >= minMs) return durationMs;
    if (typeof value === 'number')
      return this.reportProblem('must be a duration with a unit (ms, s, m, h or d), such as 30s');
    return this.reportProblem(
      `must be a duration such as 30s, 10m or 1h, and at most ${formatDuration(limits.durationMsMax)}`,
    );
  }

  /**
   * Converts the value to a parameter value, recursively. An unquoted `yes` or `off` could be a string or a boolean, so it is refused
   * unless the parameter has a declared type (`isTyped`).
   */
  parameterValue(isTyped = false): ParameterValue | undefined {
    const { raw, value } = this;
    if (value === null || value === undefined) return null;
    if (value instanceof ResultReference)
      return this.reportProblem(
        "an earlier step's result can only be the entire value of a class or task parameter",
      );
    if (typeof value === 'number') return this.#number(value);
    // Numbers were handled above, so an `Unquoted` is now one of the `oldBooleans`.
    if (raw instanceof Unquoted && !isTyped) {
      const { written } = raw;
      const meant = oldBooleans.get(written.toLowerCase());
      return this.reportProblem(`${written} could be a string or ${meant}: write '${written}' or ${meant}`);
    }
    if (typeof value === 'string' || typeof value === 'boolean') return value;
    if (isList(value)) return this.items().map((item) => item.parameterValue(isTyped) ?? null);
    return Object.fromEntries(
      this.fields().map(([name, field]) => [name, field.parameterValue(isTyped) ?? null]),
    );
  }

  /** Keeps 4.0 as a Float. Refuses a number that would lose precision or its spelling, such as 2.10. */
  #number(value: number): ParameterValue | undefined {
    const { raw } = this;
    const float = new WholeFloat(value);
    // `String(float)` is '4.0' for the number 4.
    const isFloat = raw instanceof WholeFloat || (raw instanceof Unquoted && raw.written === String(float));
    const survivesJson = readParameter(String(isFloat ? float : value), /* name in problems */ '').ok;
    if (!survivesJson)
      return this.reportProblem('has a number that cannot be stored exactly: put it in quotes');
    if (isFloat) return float;
    if (raw instanceof Unquoted)
      return this.reportProblem(
        `${raw.written} would become the number ${value}: write '${raw.written}' for a string, or ${value} for the number`,
      );
    return value;
  }
}
