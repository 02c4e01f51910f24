/** The value types in server.yaml. Each is validated and converted to the program's units. */
import * as v from 'valibot';
import { isNetwork } from '../../lib/admission/index.ts';
import { isAgentsUrl, isMemberName, parseDuration, parseHostAndPort } from '../../protocol/index.ts';
import type { HostAndPort } from '../../protocol/index.ts';
import { parseSize } from '../../protocol/scopes/index.ts';

export { formatHostAndPort, parseHostAndPort } from '../../protocol/index.ts';
export type { HostAndPort } from '../../protocol/index.ts';

const shown = (input: unknown): string => {
  // Not String(input): an object from a file can have a member toString that is not a function.
  if (typeof input === 'object' && input !== null)
    return Array.isArray(input) ? 'a list' : 'a group of settings';
  const text = typeof input === 'string' ? JSON.stringify(input) : String(input);
  return text.length > 60 ? `${text.slice(0, 57)}...` : text;
};

const text = (expected: string) => v.string((issue) => `must be ${expected}, got ${shown(issue.input)}`);

export const textThat = (expected: string, test: (value: string) => boolean) =>
  v.pipe(
    text(expected),
    v.check(test, (issue) => `must be ${expected}, got ${shown(issue.input)}`),
  );

/** `portMin`: 0 also allows port 0, which means any free port. */
const address = (expected: string, portMin: number) =>
  v.pipe(
    text(expected),
    v.rawTransform(({ dataset, addIssue, NEVER }): HostAndPort => {
      const parsed = parseHostAndPort(dataset.value);
      if (parsed !== undefined && parsed.port >= portMin) return parsed;
      addIssue({ message: `must be ${expected}, got ${shown(dataset.value)}` });
      return NEVER;
    }),
  );

/** An address to listen on. Port 0 means any free port. */
export const listenAddress = () => address('an address to listen on, as host:port', 0);

/** The address of another server. */
export const peerAddress = () => address('an address, as host:port', 1);

/** wss://host:port, no path. */
export const agentsUrl = () => {
  const expected = 'an address for agents, as wss://host:port';
  return v.pipe(
    text(expected),
    v.check(isAgentsUrl, (issue) => `must be ${expected}, got ${shown(issue.input)}`),
  );
};

/** An IP address, or a network in CIDR notation. */
export const network = () => {
  const expected = 'an IP address or a network, such as 192.0.2.7, 10.0.0.0/8 or 2001:db8::/32';
  return v.pipe(
    text(expected),
    v.check(isNetwork, (issue) => `must be ${expected}, got ${shown(issue.input)}`),
  );
};

/** The origin of a web page, exactly as browsers send it. */
export const origin = () => {
  const expected = 'the origin of a web page, as https://host or https://host:port';
  return v.pipe(
    text(expected),
    v.check(isOrigin, (issue) => `must be ${expected}, got ${shown(issue.input)}`),
  );
};

const isOrigin = (value: string): boolean =>
  /^https?:/.test(value) && URL.canParse(value) && new URL(value).origin === value;

export const file = (expected: string) =>
  v.pipe(
    text(expected),
    v.check(
      (value) => value !== '' && !value.includes('\0'),
      (issue) => `must be ${expected}, got ${shown(issue.input)}`,
    ),
  );

/** A public key of age. The message omits the value, which could be the secret key. */
export const publicKey = () => {
  const message = 'must be a public key, which starts with age1: futurestore snapshot new-key prints one';
  return v.pipe(v.string(message), v.regex(/^age1[0-9a-z]{58,}$/, message));
};

/** 16 bytes as 32 lower-case hex digits. */
export const clusterId = () => {
  const expected = '32 lower-case hex digits in quotes';
  return v.pipe(
    text(expected),
    v.regex(/^[0-9a-f]{32}$/, (issue) => `must be ${expected}, got ${shown(issue.input)}`),
  );
};

/** A server's name, which is also the CN of its certificate. */
export const memberName = () => {
  const expected = "a server name: 1 to 64 letters, digits, '.', '_' or '-', starting with a letter or digit";
  return v.pipe(
    text(expected),
    v.check(isMemberName, (issue) => `must be ${expected}, got ${shown(issue.input)}`),
  );
};

export const integer = (least: number, most: number) => {
  const message = (issue: { readonly input: unknown }): string =>
    `must be a whole number from ${least} to ${most}, got ${shown(issue.input)}`;
  return v.pipe(v.number(message), v.integer(message), v.minValue(least, message), v.maxValue(most, message));
};

/** A whole number, or the word `auto`. */
export const integerOrAuto = (least: number, most: number) => {
  const message = (issue: { readonly input: unknown }): string =>
    `must be auto or a whole number from ${least} to ${most}, got ${shown(issue.input)}`;
  return v.pipe(
    v.union([v.literal('auto'), v.number()], message),
    v.check(
      (value) => value === 'auto' || (Number.isInteger(value) && value >= least && value <= most),
      message,
    ),
  );
};

/** What `parse` makes of a text. It answers undefined for a text that is wrong. */
const parsed = <Value>(expected: string, parse: (written: string) => Value | undefined) =>
  v.pipe(
    text(expected),
    v.rawTransform(({ dataset, addIssue, NEVER }): Value => {
      const value = parse(dataset.value);
      if (value !== undefined) return value;
      addIssue({ message: `must be ${expected}, got ${shown(dataset.value)}` });
      return NEVER;
    }),
  );

const numberOrAuto = (expected: string, parse: (written: string) => number | undefined) =>
  parsed<number | 'auto'>(expected, (written) => (written === 'auto' ? written : parse(written)));

/** The parser answers undefined for what is no duration, or none within the limits. */
const durationWithin = (least: string, most: string) => {
  const leastMs = parseDuration(least) ?? 0;
  const mostMs = parseDuration(most) ?? Number.MAX_SAFE_INTEGER;
  return (written: string): number | undefined => {
    const parsed = parseDuration(written);
    return parsed !== undefined && parsed >= leastMs && parsed <= mostMs ? parsed : undefined;
  };
};

/** A duration, converted to milliseconds. `least` and `most` are written like in the file. */
export const duration = (least: string, most: string) =>
  parsed(`a duration from ${least} to ${most}, such as 500ms, 30s, 5m or 24h`, durationWithin(least, most));

const sizeWithin = (least: string, most: string) => {
  const leastBytes = parseSize(least) ?? 0;
  const mostBytes = parseSize(most) ?? Number.MAX_SAFE_INTEGER;
  return (written: string): number | undefined => {
    const bytes = parseSize(written);
    return bytes !== undefined && bytes >= leastBytes && bytes <= mostBytes ? bytes : undefined;
  };
};

/** A size, converted to bytes. `least` and `most` are written like in the file. */
export const size = (least: string, most: string) =>
  parsed(`a size from ${least} to ${most}, such as 512KiB, 64MiB or 1GiB`, sizeWithin(least, most));

/** Like `duration`, or the word `auto`. */
export const durationOrAuto = (least: string, most: string) =>
  numberOrAuto(
    `auto or a duration from ${least} to ${most}, such as 500ms, 30s, 5m or 24h`,
    durationWithin(least, most),
  );

/** Like `size`, or the word `auto`. */
export const sizeOrAuto = (least: string, most: string) =>
  numberOrAuto(
    `auto or a size from ${least} to ${most}, such as 512KiB, 64MiB or 1GiB`,
    sizeWithin(least, most),
  );

export const yesOrNo = () => v.boolean((issue) => `must be true or false, got ${shown(issue.input)}`);

/** One of a few words. */
export const choice = <const Options extends readonly [string, ...string[]]>(options: Options) =>
  v.picklist(options, (issue) => `must be one of ${options.join(', ')}, got ${shown(issue.input)}`);
