/**
 * The author of a plan run or a schedule. The servers act for the author long after the connection has closed, so the store keeps the
 * author's identity with the future. Clients can neither set nor read it.
 */
import { canonicalJson } from './canonical-json.ts';
import type { BindingDocument, PolicyDocument } from './document.ts';
import { compilePolicies } from './policies.ts';
import type { Policies, Principal, Scope } from './scope.ts';
import { parseVariableSource } from './variable-sources.ts';

export interface Author {
  readonly realm: string;
  readonly name: string;
  /**
   * All claims of the token and extensions of the certificate, not only today's variables: later policies may use others. Absent if they
   * are unknown, because an older server accepted the write.
   */
  readonly attributes?: {
    readonly claims: Readonly<Record<string, string>>;
    /** By OID. */
    readonly extensions: Readonly<Record<string, string>>;
  };
}

const authoredKey = /^(plans\/[^/]+\/runs|schedules)\/[^/]+$/;

/** Whether the store keeps the author of this key's value. */
export const keepsAuthor = (key: string): boolean => authoredKey.test(key);

export const encodeAuthor = (author: Author): string => canonicalJson(author);

/** `text` comes from `encodeAuthor`. */
export const decodeAuthor = (text: string): Author => JSON.parse(text) as Author;

/** The author with the variables that these policies define. */
export const principalOf = ({ document }: Policies, { realm, name, attributes }: Author): Principal => {
  const variables = Object.entries(document.realms[realm]?.vars ?? {}).flatMap(([variable, text]) => {
    const source = parseVariableSource(text);
    if (attributes === undefined || source === undefined || source.kind === 'name') return [];
    const [values, key] =
      source.kind === 'claim' ? [attributes.claims, source.name] : [attributes.extensions, source.oid];
    return Object.hasOwn(values, key) ? [[variable, values[key] ?? ''] as const] : [];
  });
  return { realm, name, ...(variables.length > 0 && { variables: Object.fromEntries(variables) }) };
};

/** If the attributes are unknown, a binding that depends on them allows nothing, but its denies apply. */
export const scopeOf = (policies: Policies, author: Author): Scope =>
  (author.attributes === undefined ? cautious(policies) : policies).scopeFor(principalOf(policies, author));

const cautiousPolicies = new WeakMap<Policies, Policies>();

const cautious = (policies: Policies): Policies => {
  const made = cautiousPolicies.get(policies) ?? compilePolicies(withPossibleDenies(policies.document));
  cautiousPolicies.set(policies, made);
  return made;
};

/** Adds, for each binding that depends on an attribute, one that has only its denies and lacks that condition. */
const withPossibleDenies = (document: PolicyDocument): PolicyDocument => {
  const policies = { ...document.policies };
  const deniesOf = (policy: string): string => {
    let name = `${policy}-denies`;
    while (Object.hasOwn(policies, name)) name += '-';
    policies[name] = (document.policies[policy] ?? []).filter(({ deny }) => deny !== undefined);
    return name;
  };
  const added = document.bindings.flatMap(({ where = {}, ...binding }) =>
    Object.entries(document.realms).flatMap(([realm, { vars = {} }]): readonly BindingDocument[] => {
      const conditions = Object.entries(where);
      // A binding never applies in a realm that lacks one of its variables.
      if ((binding.realm ?? realm) !== realm || conditions.some(([name]) => !Object.hasOwn(vars, name)))
        return [];
      const known = conditions.filter(([name]) => parseVariableSource(vars[name] ?? '')?.kind === 'name');
      if (known.length === conditions.length) return [];
      const rest = known.length > 0 && { where: Object.fromEntries(known) };
      return [{ ...binding, realm, ...rest, policies: binding.policies.map(deniesOf) }];
    }),
  );
  return { ...document, policies, bindings: [...document.bindings, ...added] };
};
