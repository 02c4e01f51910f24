/** The parameters and options of writes: as methods of the client, in a batch, and as prepared operations. */
import { isObject } from '../lib/values/index.ts';
import type { Operation, Preconditions } from '../protocol/index.ts';
import { is } from './argument-checks.ts';
import type { Check, Fields, Signature } from './argument-checks.ts';
import type {
  ConditionOptions,
  DeclareOptions,
  RejectOptions,
  ResolveOptions,
  SealOptions,
} from './operation-options.ts';

const { string, number, flag, optionalString, optionalNumber } = is;

/** An Error, also one of another realm, or one that was serialised. */
export const isErrorLike = (value: unknown): value is Error =>
  value instanceof Error ||
  (isObject(value) && typeof value['name'] === 'string' && typeof value['message'] === 'string');

/** For places where a program may expect the option. Ignoring it would store the value as plain text. */
export const notSealed: Check = (value) =>
  value === undefined ? undefined : ' is set, but a sealed value cannot be in a batch: write it with resolve';

const conditions: Fields<ConditionOptions> = {
  ifRevision: optionalNumber,
  ifGeneration: optionalNumber,
  ifAbsent: is.trueOrFalse,
};
const settling = { ...conditions, ttlMs: optionalNumber, supersede: flag };

/** The signatures of the five writes. `more` are options that all of them accept besides their own. */
export function writeSignatures(more: Signature, sealedFor: Check): Record<Operation['kind'], Signature> {
  const options = <Type>(fields: Fields<Type>): Check => is.optionalOptions({ ...fields, ...more });
  const rejecting = options<RejectOptions>({ ...settling, code: optionalString, message: is.anything });
  const reason = is.either((value) => {
    if (typeof value === 'string' || isErrorLike(value)) return is.withoutEmptyConditions;
    return value === undefined || isObject(value)
      ? rejecting
      : is.never('an Error, a string, or an object with options');
  });
  return {
    declare: {
      key: string,
      options: options<DeclareOptions>({
        ...conditions,
        renew: flag,
        deadlineMs: optionalNumber,
        tied: flag,
      }),
    },
    resolve: {
      key: string,
      // It is checked when it is encoded.
      value: is.anything,
      options: options<ResolveOptions & SealOptions>({
        ...settling,
        contentType: optionalString,
        sensitive: flag,
        sealedFor,
      }),
    },
    reject: { key: string, reason, options: rejecting },
    delete: { key: string, options: options<ConditionOptions>(conditions) },
    touch: { key: string, ttlMs: number, options: options<ConditionOptions>(conditions) },
  };
}

type OperationOf<Kind> = Extract<Operation, { readonly kind: Kind }>;

const common = { kind: string, key: string, preconditions: is.options<Preconditions>(conditions) };
const settled = { ...common, ttlMs: optionalNumber, supersede: flag };

export const preparedResolve = is.options<OperationOf<'resolve'> & SealOptions>({
  ...settled,
  value: is.bytes,
  contentType: string,
  sensitive: flag,
  sealedFor: notSealed,
});

const byKind = new Map<unknown, Check>([
  [
    'declare',
    is.options<OperationOf<'declare'>>({ ...common, renew: flag, deadlineMs: optionalNumber, tied: flag }),
  ],
  ['resolve', preparedResolve],
  [
    'reject',
    is.options<OperationOf<'reject'>>({
      ...settled,
      rejection: is.record({ code: string, message: string }),
    }),
  ],
  ['delete', is.options<OperationOf<'delete'>>(common)],
  ['touch', is.options<OperationOf<'touch'>>({ ...common, ttlMs: number })],
]);
const noOperation = is.never('an operation, as resolveOperation and its like return');

export const preparedOperation = is.either(
  (value) => (isObject(value) && byKind.get(value['kind'])) || noOperation,
);
