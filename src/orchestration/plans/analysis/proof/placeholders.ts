/**
 * A placeholder is a string that stands for any value of a requester's parameter. The real compiler carries it through sub-plans, lists,
 * maps and longer strings, so it arrives wherever a value would. Its marks are private-use characters, which the compiler does not quote.
 *
 * Placeholders show, before a plan is published, where the values of its requesters (the users who start it) can end up.
 */
import { Interpolated } from '../../language/index.ts';

export const placeholderStart = '\uF8F0';

export const placeholderOf = (name: string): string => `${placeholderStart}${name}\uF8F1`;

export const placeholderPattern = /\uF8F0(\w+)\uF8F1/g;

/** The parameters whose placeholders are anywhere in the value. */
export const parametersIn = (value: unknown): readonly string[] => {
  if (value instanceof Interpolated) return parametersIn(value.text);
  if (typeof value === 'string')
    return [...new Set(Array.from(value.matchAll(placeholderPattern), ([, name = '']) => name))];
  return typeof value === 'object' && value !== null
    ? [...new Set(Object.values(value).flatMap(parametersIn))]
    : [];
};

export const hasPlaceholder = (value: unknown): boolean => parametersIn(value).length > 0;

/** The parameter, if the value is nothing but its placeholder. */
export const wholeParameter = (value: unknown): string | undefined =>
  parametersIn(value).find((name) => typeof value === 'string' && value.trim() === placeholderOf(name));

/** For people: `deploy <version>`. */
export const withReadablePlaceholders = (text: string): string => text.replaceAll(placeholderPattern, '<$1>');
