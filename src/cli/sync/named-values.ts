/** What `futurestore sync` writes of a mirror's state: the bytes of each value, under its key without the patterns' common prefix. */
import { FuturestoreError } from '../../protocol/index.ts';
import type { Future } from '../../protocol/index.ts';
import { keyProblem } from '../../protocol/scopes/index.ts';

/** Sorted by name. Each name is a valid key, so it is a relative path without `.` and `..`. */
export type NamedValues = ReadonlyMap<string, Uint8Array>;

/** The state is not written at all: without this value it could be half a batch, such as a certificate without its key. */
export class UnreadableValueError extends FuturestoreError {
  readonly hasAdvice = true;

  constructor(code: 'SEALED' | 'PERMISSION_DENIED', key: string, why: string) {
    super(code, `nothing is written until ${key} is readable, deleted or outside the patterns: ${why}`);
  }
}

/** The leading segments that all patterns have in common. The last segment of a pattern always stays in the name. */
const commonPrefix = (patterns: readonly string[]): string => {
  const [first = [], ...others] = patterns.map((pattern) => pattern.split('/').slice(0, -1));
  const end = first.findIndex(
    (segment, at) => segment === '*' || others.some((other) => other[at] !== segment),
  );
  return (end < 0 ? first : first.slice(0, end)).map((segment) => `${segment}/`).join('');
};

export const nameOfKey = (patterns: readonly string[], key: string): string =>
  key.slice(commonPrefix(patterns).length);

export const keyOfName = (patterns: readonly string[], name: string): string => commonPrefix(patterns) + name;

const readableBytes = ({ key, value, sealed }: Future): Uint8Array => {
  if (sealed?.problem !== undefined) throw new UnreadableValueError('SEALED', key, sealed.problem);
  if (value !== undefined) return value;
  throw new UnreadableValueError('PERMISSION_DENIED', key, 'the policies withhold its sensitive value');
};

/** `kept`: values that stay in the files although `futures` lacks them. */
export const namedValues = (
  patterns: readonly string[],
  futures: ReadonlyMap<string, Future>,
  kept: NamedValues = new Map(),
): NamedValues => {
  const prefix = commonPrefix(patterns);
  const byName = <Value>([one]: readonly [string, Value], [other]: readonly [string, Value]): number =>
    one < other ? -1 : 1;
  const named = [...futures].sort(byName).map(([key, future]) => {
    // The servers check keys too, but this process may be root, and must not let them choose a path.
    if (keyProblem(key) !== undefined || !key.startsWith(prefix)) {
      const text = `the key ${JSON.stringify(key)} is invalid or was not requested, so nothing was written: please report this`;
      throw new FuturestoreError('PROTOCOL_ERROR', text);
    }
    return [key.slice(prefix.length), readableBytes(future)] as const;
  });
  return new Map(kept.size === 0 ? named : [...new Map([...kept, ...named])].sort(byName));
};
