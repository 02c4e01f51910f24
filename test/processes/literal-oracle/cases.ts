/** A case is Puppet code that uses `$value`. This file writes it with the literal value, an await or a placeholder. */
import { isIP, isIPv6 } from 'node:net';

export interface Case {
  /** The resources with this in their titles belong to the case, and so do the files in /srv/ID. */
  readonly id: string;
  readonly name: string;
  readonly code: string;
  /** Undefined for a bystander, which needs no future and must never be affected. */
  readonly value?: unknown;
  /** The reference of a resource. The case gets a dependent that requires it. */
  readonly before: string;
  /** They exist before the run, and belong to the case. */
  readonly files: Readonly<Record<string, string>>;
  /** More resources of the case. */
  readonly resources?: RegExp;
}

/** `secret` is an await of a sensitive future, and `token` is a placeholder for one. */
export type Form = 'await' | 'placeholder' | 'secret' | 'token';

export const isSecret = (form: Form): boolean => form === 'secret' || form === 'token';

/** Only values with this word are tested as secrets, because it appears in a log for no other reason. */
export const secretWord = 'tangerine';

export interface Future {
  readonly key: string;
  readonly value: unknown;
  /** Puppet code for the case's whole value. */
  readonly expression: string;
}

const literal = (value: unknown): string => {
  if (typeof value === 'string') return `'${value.replaceAll(/['\\]/g, '\\$&')}'`;
  if (Array.isArray(value)) return `[${value.map(literal).join(', ')}]`;
  if (typeof value !== 'object' || value === null) return JSON.stringify(value) ?? 'undef';
  const entries = Object.entries(value).map(([name, one]) => `${literal(name)} => ${literal(one)}`);
  return `{ ${entries.join(', ')} }`;
};

const typeOf = (word: string): string => {
  if (isIP(word) !== 0) return `ipv${isIP(word)}`;
  return /[.A-Z]/.test(word) ? 'host' : 'word';
};

/** Undefined if the form cannot express the case's value. A placeholder stands for the last word of a string, or for its secret. */
export const futureOf = ({ id, name, value }: Case, form: Form, prefix: string): Future | undefined => {
  if (value === undefined || (isSecret(form) && !literal(value).includes(secretWord))) return undefined;
  const key = `${prefix}/${id}`;
  if (form === 'await' || form === 'secret')
    return { key, value, expression: `Deferred('futurestore::await', ['${key}'])` };
  // A placeholder in a metaparameter does not compile.
  if (typeof value !== 'string' || name.startsWith('metaparameter')) return undefined;
  const last =
    form === 'token'
      ? new RegExp(`^(.*?)(${secretWord}[\\w+/=]*)(.*)$`, 's')
      : /^(.*?)(\w(?:[\w.-]*\w)?)(\W*)$/s;
  const parts = isIPv6(value) ? ['', '', value, ''] : last.exec(value);
  if (parts === null) return undefined;
  const [, head, word = '', tail] = parts;
  const type = form === 'token' ? form : typeOf(word);
  const call = `futurestore::placeholder('${key}', { 'type' => '${type}' })`;
  return { key, value: word, expression: `[${literal(head)}, ${call}, ${literal(tail)}].join` };
};

export const lastResource = 'the end of the manifest';

export const manifestOf = (
  common: string,
  cases: readonly Case[],
  futures: ReadonlyMap<Case, Future>,
): string =>
  [
    common,
    // Within one class, a failed wait would skip the services and execs of later cases.
    ...cases.map(
      (one) =>
        `class ${one.id} { with(${futures.get(one)?.expression ?? literal(one.value)}) |$value| { ${one.code} }` +
        ` notify { 'after ${one.id}': require => ${one.before} } } include ${one.id}`,
    ),
    `notify { '${lastResource}': }`,
  ].join('\n');
