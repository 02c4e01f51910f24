/** The values of classes' parameters: whatever JSON can hold, and the difference between 4 and 4.0. */

export type ParameterValue =
  | string
  | number
  | boolean
  | null
  | WholeFloat
  | readonly ParameterValue[]
  | { readonly [name: string]: ParameterValue };

/**
 * A Float of Puppet that is a whole number, such as 4.0. For JavaScript it is the same as 4, but a class that wants a Float refuses the
 * Integer 4. Stored as 4.0, which older versions read as 4.
 */
export class WholeFloat {
  readonly number: number;

  constructor(number: number) {
    this.number = number;
  }

  toString(): string {
    return `${this.number}.0`;
  }

  /** Where `jsonText` is not used, it is at least still a number. */
  toJSON(): number {
    return this.number;
  }
}

/** For `parseJson`: keeps whole numbers that are written with a point or an exponent. */
export const wholeFloatsIn =
  (text: string) =>
  (value: number, start: number, end: number): WholeFloat | undefined =>
    Number.isInteger(value) && /[.eE]/.test(text.slice(start, end)) ? new WholeFloat(value) : undefined;

/** Like JSON.stringify, but 4.0 stays 4.0. */
export const jsonText = (data: unknown): string => {
  if (typeof data !== 'object' || data === null) return JSON.stringify(data);
  if (data instanceof WholeFloat) return String(data);
  if (Array.isArray(data)) return `[${data.map(jsonText).join(',')}]`;
  const members = Object.entries(data).filter(([, value]) => value !== undefined);
  return `{${members.map(([name, value]) => `${JSON.stringify(name)}:${jsonText(value)}`).join(',')}}`;
};
