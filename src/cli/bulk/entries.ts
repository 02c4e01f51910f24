/** One key in the file of `export` and `import`. docs/guides/many-keys.md documents the fields, which are a public format. */
import { nearestName } from '../../lib/text/index.ts';
import { isoTime } from '../../lib/values/index.ts';
import { defaultContentType, operationProblem, resolveTo, sealedContentType } from '../../protocol/index.ts';
import type { Future, Operation, Preconditions, Rejection } from '../../protocol/index.ts';
import { isManagedKey } from '../../protocol/keys/index.ts';
import { keyProblem } from '../../protocol/scopes/index.ts';
import { asText } from '../command/output.ts';

/** Why a file has only the name of a key. */
const omissions = ['sensitive', 'sealed', 'pending', 'expired', 'managed', 'denied'] as const;
export type Omission = (typeof omissions)[number];

/** Has exactly one of `value`, `valueBase64`, `rejection` and `omitted`. */
export interface Entry {
  readonly key: string;
  readonly value?: string;
  readonly valueBase64?: string;
  readonly rejection?: Rejection;
  readonly omitted?: Omission;
  readonly contentType?: string;
  readonly sensitive?: boolean;
  readonly expiresAt?: string;
}

export type Settlement = Extract<Operation, { readonly kind: 'resolve' | 'reject' }>;

/** Why no import can bring this future back. A sealed value opens only in its own generation, which a key never has again. */
export const permanentOmission = ({ key, state, contentType }: Future): Omission | undefined => {
  if (isManagedKey(key)) return 'managed';
  if (state === 'pending' || state === 'expired') return state;
  return contentType === sealedContentType ? 'sealed' : undefined;
};

/** Has no revision and no time of change, so that equal data gives equal files. */
export const entryOf = (future: Future, includesSensitive: boolean): Entry => {
  const { key, value, rejection, contentType, sensitive, expiresAtMs } = future;
  const omitted = permanentOmission(future) ?? (sensitive && !includesSensitive ? 'sensitive' : undefined);
  if (omitted !== undefined) return { key, omitted };
  const expiry = expiresAtMs === undefined ? undefined : { expiresAt: isoTime(expiresAtMs) };
  if (rejection !== undefined)
    return { key, rejection: { code: rejection.code, message: rejection.message }, ...expiry };
  if (value === undefined) return { key, omitted: 'denied' };
  const text = asText(value);
  return {
    key,
    ...(text === undefined ? { valueBase64: Buffer.from(value).toString('base64') } : { value: text }),
    contentType,
    ...(sensitive && { sensitive }),
    ...expiry,
  };
};

export const expiryOf = ({ expiresAt }: Entry): number | undefined =>
  expiresAt === undefined ? undefined : Date.parse(expiresAt);

/** The write for an entry that is not omitted. */
export const settlementOf = (entry: Entry, preconditions: Preconditions = {}, ttlMs?: number): Settlement => {
  const { key, value, valueBase64 = '', rejection, sensitive = false } = entry;
  const ttl = ttlMs === undefined ? undefined : { ttlMs };
  if (rejection !== undefined)
    return { kind: 'reject', key, preconditions, rejection, supersede: true, ...ttl };
  const bytes = value === undefined ? Buffer.from(valueBase64, 'base64') : Buffer.from(value);
  const { contentType = value === undefined ? 'application/octet-stream' : defaultContentType } = entry;
  return resolveTo(key, bytes, { preconditions, contentType, sensitive, supersede: true, ...ttl });
};

// ---- checking what a file says ----

/** A parsed JSON object. */
type Members = ReadonlyMap<string, unknown>;

/** Returns a phrase that follows the field's name. It never quotes the content, which may be secret. */
type FieldCheck = (content: unknown) => string | undefined;

const textProblem: FieldCheck = (content) => {
  if (typeof content !== 'string') return 'must be a string: put it in quotes';
  return /\p{Surrogate}/u.test(content) ? 'is not valid Unicode: use valueBase64 for bytes' : undefined;
};

/** Node.js would skip other characters silently. Line breaks are allowed, because `base64` adds them. */
const base64Problem: FieldCheck = (content) => {
  if (typeof content !== 'string') return textProblem(content);
  const bare = (text: string): string => text.replaceAll(/\s/g, '').replace(/={1,2}$/, '');
  const isExact = bare(Buffer.from(content, 'base64').toString('base64')) === bare(content);
  return isExact ? undefined : 'is not base64: encode the bytes again, or use value for text';
};

const timePattern = /^(?<day>\d{4}-\d\d-\d\d)[T ]\d\d:\d\d(?::\d\d(?:\.\d+)?)?(?:Z|[+-]\d\d:?\d\d)$/;

const timeProblem: FieldCheck = (content) => {
  const text = typeof content === 'string' ? content : '';
  const day = timePattern.exec(text)?.groups?.['day'];
  // Date.parse would turn 30 February into a day in March.
  const isValid =
    day !== undefined && !Number.isNaN(Date.parse(text)) && isoTime(Date.parse(day)).startsWith(day);
  return isValid ? undefined : 'must be a time with its zone, such as "2027-03-01T12:00:00Z"';
};

const rejectionProblem: FieldCheck = (content) => {
  const isValid =
    content instanceof Map &&
    content.size === 2 &&
    typeof content.get('code') === 'string' &&
    typeof content.get('message') === 'string';
  return isValid ? undefined : 'must be an object with the strings code and message';
};

const fieldChecks: ReadonlyMap<string, FieldCheck> = new Map(
  Object.entries({
    key: (content) => (typeof content === 'string' ? keyProblem(content) : textProblem(content)),
    value: textProblem,
    valueBase64: base64Problem,
    rejection: rejectionProblem,
    omitted: (content) =>
      omissions.some((one) => one === content) ? undefined : `must be one of ${omissions.join(', ')}`,
    contentType: textProblem,
    sensitive: (content) =>
      typeof content === 'boolean' ? undefined : 'must be true or false, without quotes',
    expiresAt: timeProblem,
  } satisfies Record<keyof Entry, FieldCheck>),
);

/** Ignoring a field could publish a secret, if it is a misspelled `sensitive`. */
const unknownFieldProblem = (name: string): string => {
  const known = [...fieldChecks.keys()];
  const nearest = nearestName(name, known);
  const shown = /^[A-Za-z_-]{1,20}$/.test(name) ? `the unknown field ${name}` : 'an unknown field';
  return `the entry has ${shown}: ${nearest === undefined ? `use only ${known.join(', ')}` : `did you mean ${nearest}?`}`;
};

const contentFields = ['value', 'valueBase64', 'rejection', 'omitted'] as const;

const entryProblem = (entry: Entry): string | undefined => {
  if (contentFields.filter((name) => entry[name] !== undefined).length !== 1)
    return `${entry.key} needs exactly one of ${contentFields.join(', ')}`;
  if (entry.omitted !== undefined) return undefined;
  if (entry.rejection !== undefined && entry.sensitive === true)
    return `${entry.key} has a rejection, which cannot be sensitive: remove one of the two`;
  const failure = operationProblem(settlementOf(entry));
  return failure && `${entry.key} cannot be stored, because ${failure.message}`;
};

/** Returns the entry, or what is wrong with it. */
export const checkedEntry = (members: Members): Entry | string => {
  const fields: Record<string, unknown> = {};
  for (const [name, content] of members) {
    const check = fieldChecks.get(name);
    if (check === undefined) return unknownFieldProblem(name);
    // jq writes null for a field that its input lacks.
    if (content === null) continue;
    const problem = check(content);
    if (problem !== undefined) return `${name} ${problem}`;
    fields[name] = content instanceof Map ? Object.fromEntries(content) : content;
  }
  if (fields['key'] === undefined) return 'the entry has no key: add one';
  const entry = fields as unknown as Entry;
  return entryProblem(entry) ?? entry;
};
