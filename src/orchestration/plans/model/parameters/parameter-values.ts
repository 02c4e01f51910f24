/** Parameter values: JSON data that also distinguishes 4 from 4.0, as Puppet does. */

export type ParameterValue =
  | string
  | number
  | boolean
  | null
  | WrittenNumber
  | readonly ParameterValue[]
  | { readonly [name: string]: ParameterValue };

/** A number whose JSON a JavaScript number would not preserve. */
export abstract class WrittenNumber {
  /** The nearest JavaScript number. */
  readonly number: number;

  constructor(number: number) {
    this.number = number;
  }

  abstract toString(): string;

  /** The fallback for JSON.stringify. Use `jsonText` to preserve the notation. */
  toJSON(): number | string {
    return this.number;
  }
}

/**
 * A Float of Puppet that is a whole number, such as 4.0. For JavaScript it is the same as 4, but a class that wants a Float refuses the
 * Integer 4. Stored as 4.0.
 */
export class WholeFloat extends WrittenNumber {
  toString(): string {
    return `${this.number}.0`;
  }
}

/** A number that JavaScript might round, such as an integer above 2^53. Only tasks accept and return these. */
export class LongNumber extends WrittenNumber {
  readonly digits: string;

  constructor(digits: string) {
    super(Number(digits));
    this.digits = digits;
  }

  get isInteger(): boolean {
    return !/[.eE]/.test(this.digits);
  }

  toString(): string {
    return this.digits;
  }

  override toJSON(): string {
    return this.digits;
  }
}

/** For `parseJson`: keeps long numbers, and whole numbers that are written with a point or an exponent. */
export const writtenNumbersIn =
  (text: string) =>
  (value: number, start: number, end: number): WrittenNumber | undefined => {
    const digits = text.slice(start, end);
    // `parseJson` passes Infinity or NaN for a number that it would have to round.
    if (!Number.isFinite(value)) return new LongNumber(digits);
    return Number.isInteger(value) && /[.eE]/.test(digits) ? new WholeFloat(value) : undefined;
  };

/** Like JSON.stringify, but 4.0 stays 4.0. */
export const jsonText = (data: unknown): string => {
  if (typeof data !== 'object' || data === null) return JSON.stringify(data);
  if (data instanceof WrittenNumber) return String(data);
  if (Array.isArray(data)) return `[${data.map(jsonText).join(',')}]`;
  const members = Object.entries(data).filter(([, value]) => value !== undefined);
  return `{${members.map(([name, value]) => `${JSON.stringify(name)}:${jsonText(value)}`).join(',')}}`;
};

export type Parameters = Readonly<Record<string, ParameterValue>>;
