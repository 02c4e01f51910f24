/** Converts between the JSON of the relay's HTTP API and the client's futures, errors, operations and events. */
import { FutureRejectedError } from '../../client/index.ts';
import { FuturestoreError, isErrorCode, markExpired } from '../../protocol/index.ts';
import type { Future, Operation } from '../../protocol/index.ts';
import type { SubscriptionEvent } from './environment.ts';

export interface JsonFuture {
  readonly key: string;
  readonly state: Future['state'];
  readonly generation: number;
  readonly revision: number;
  readonly value?: string;
  readonly valueBase64?: string;
  readonly contentType?: string;
  readonly sensitive: boolean;
  readonly sealedFor?: readonly string[];
  readonly sealedProblem?: string;
  readonly rejection?: { readonly code: string; readonly message: string };
  readonly producer: string;
  readonly changedAt: string;
  readonly expiresAt?: string;
  readonly deadlineAt?: string;
  readonly producerGoneSince?: string;
  readonly producerLostAt?: string;
}

export interface JsonError {
  readonly code: string;
  readonly message: string;
  readonly details?: Readonly<Record<string, unknown>>;
}

const valueField = ({ value, valueBase64 }: JsonFuture): { value?: Uint8Array } => {
  if (value !== undefined) return { value: Buffer.from(value) };
  return valueBase64 === undefined ? {} : { value: Buffer.from(valueBase64, 'base64') };
};

const sealedField = ({ sealedFor, sealedProblem }: JsonFuture): Pick<Future, 'sealed'> => {
  if (sealedFor === undefined) return {};
  if (sealedProblem === undefined) return { sealed: { for: sealedFor } };
  return { sealed: { for: sealedFor, problem: sealedProblem } };
};

/** The inverse of `futureAsJson`, with which the relay writes futures. */
export const futureFromJson = (json: JsonFuture): Future => ({
  key: json.key,
  generation: json.generation,
  state: json.state,
  revision: json.revision,
  ...valueField(json),
  contentType: json.contentType ?? '',
  sensitive: json.sensitive,
  ...sealedField(json),
  ...(json.rejection === undefined ? {} : { rejection: json.rejection }),
  producer: json.producer,
  changedAtMs: Date.parse(json.changedAt),
  ...(json.expiresAt === undefined ? {} : { expiresAtMs: Date.parse(json.expiresAt) }),
  ...(json.deadlineAt === undefined ? {} : { deadlineAtMs: Date.parse(json.deadlineAt) }),
  ...(json.producerGoneSince === undefined
    ? {}
    : { producerGoneSinceMs: Date.parse(json.producerGoneSince) }),
  ...(json.producerLostAt === undefined ? {} : { producerLostAtMs: Date.parse(json.producerLostAt) }),
});

export const errorFromJson = ({ code, message, details = {} }: JsonError): FuturestoreError => {
  if (code === 'FUTURE_REJECTED') {
    const { key, generation, producer } = details;
    const rejection = { code: String(details['code']), message: String(details['message']) };
    return new FutureRejectedError(String(key), rejection, Number(generation), String(producer));
  }
  const error = new FuturestoreError(isErrorCode(code) ? code : 'INTERNAL', message);
  return details['expired'] === true ? markExpired(error) : error;
};

export const operationAsJson = ({
  preconditions,
  ...operation
}: Operation): Readonly<Record<string, unknown>> => {
  const { ifRevision, ifGeneration, ifAbsent } = preconditions;
  const conditions = { if_revision: ifRevision, if_generation: ifGeneration, if_absent: ifAbsent };
  switch (operation.kind) {
    case 'resolve': {
      const { key, value, contentType, sensitive, ttlMs, supersede } = operation;
      const encoded = Buffer.from(value).toString('base64');
      const options = { sensitive, ttl_ms: ttlMs, supersede };
      return { key, value_base64: encoded, content_type: contentType, ...options, ...conditions };
    }
    case 'reject': {
      const { key, rejection, ttlMs, supersede } = operation;
      return { key, ...rejection, ttl_ms: ttlMs, supersede, ...conditions };
    }
    case 'declare': {
      const { key, deadlineMs, renew, tied } = operation;
      return { key, deadline_ms: deadlineMs, renew, tied, ...conditions };
    }
    case 'touch':
      return { key: operation.key, ttl_ms: operation.ttlMs, ...conditions };
    case 'delete':
      return { key: operation.key, ...conditions };
    default:
      return operation satisfies never;
  }
};

export type JsonEvent =
  | ({ readonly kind: 'future' } & JsonFuture)
  | { readonly kind: 'deleted'; readonly key: string; readonly revision: number }
  | { readonly kind: 'reset' | 'caught_up'; readonly position: string }
  | {
      readonly kind: 'progress';
      readonly position: string;
      readonly current?: false;
      readonly error?: JsonError;
    }
  | { readonly kind: 'ended'; readonly error: JsonError };

/** Undefined for events that a watch does not show. */
export const eventFromJson = (event: JsonEvent): SubscriptionEvent | undefined => {
  switch (event.kind) {
    case 'future':
      return { kind: 'future', key: event.key, revision: event.revision, future: futureFromJson(event) };
    case 'deleted':
    case 'reset':
    case 'caught_up':
      return event;
    case 'progress':
      return undefined;
    case 'ended':
      throw errorFromJson(event.error);
    default:
      return event satisfies never;
  }
};
