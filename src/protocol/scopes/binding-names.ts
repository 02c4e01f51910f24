/**
 * Finds bindings that apply to nobody because of how a name or a value is written, such as a principal as `realm:name`, as commands print
 * it. A deny in such a binding has no effect.
 *
 * `compilePolicies` accepts them: it also runs on documents that the cluster has applied already, and must give the same
 * result on servers of all versions. So this is checked before a document is applied.
 *
 * A binding assigns policies to principals. It selects them by name (`principal`), or by the values of their realm's variables (`where`).
 */
import { canonicalName, consoleRealm } from './console-names.ts';
import { PolicyError } from './document.ts';
import type { BindingDocument, PolicyDocument, PolicyProblem, RealmDocument } from './document.ts';
import { isSegment } from './patterns.ts';
import { decodedName, encodedName } from './token-names.ts';
import { extensionBytesMax, parseVariableSource } from './variable-sources.ts';

type Realms = PolicyDocument['realms'];

/** Why no certificate or token of the realm can have this name, and what to write instead. */
export const impossibleNameAdvice = (
  realm: string,
  { tls, jwt, capped }: RealmDocument,
  name: string,
): string | undefined => {
  if (realm === consoleRealm && capped === true && canonicalName(name) !== name)
    return `the console spells this name '${canonicalName(name)}'`;
  if (jwt === undefined)
    return tls?.identity === 'dns' && name !== name.toLowerCase()
      ? `write a DNS name in lower case, '${name.toLowerCase()}'`
      : undefined;
  const { names = {}, other_names: others } = jwt;
  // A certificate can have a name that no token has.
  if (tls !== undefined || Object.values(names).includes(name)) return undefined;
  const subject = others === 'encode' && !Object.hasOwn(names, name) ? decodedName(name) : name;
  if (Object.hasOwn(names, subject))
    return `use the name that jwt.names gives this subject, '${names[subject]}'`;
  if (others === 'refuse') return `add it to jwt.names of the realm ${realm}, which refuses other names`;
  if (others === 'encode' && encodedName(subject) !== name)
    return `the realm ${realm} encodes this name as '${encodedName(name)}'`;
  return undefined;
};

const nameAdvice = (realms: Realms, realm: string, name: string): string | undefined => {
  const colon = name.indexOf(':');
  const prefix = name.slice(0, colon);
  if (colon >= 0 && Object.hasOwn(realms, prefix))
    return `use only the name, '${name.slice(colon + 1)}', and add 'realm: ${prefix}'`;
  const advice = impossibleNameAdvice(realm, realms[realm] ?? {}, name);
  return advice ?? (isSegment(name) ? undefined : "a principal's name is one key segment");
};

const looksLikePattern = (value: string): boolean => value.includes('*') || value.includes('${');
const patternAdvice = 'where takes no wildcards or variables, so write one binding for each value';

const isClaim = (sourceText: string): boolean => {
  const kind = parseVariableSource(sourceText)?.kind;
  return kind === 'claim' || kind === 'list';
};

/** Why the variable cannot have this value in a principal of the realm. */
const valueAdvice = (
  realms: Realms,
  realm: string,
  sourceText: string,
  value: string,
): string | undefined => {
  const kind = parseVariableSource(sourceText)?.kind;
  if (!isClaim(sourceText) && looksLikePattern(value)) return patternAdvice;
  if (kind === 'name') return nameAdvice(realms, realm, value);
  if (kind === 'extension' && new TextEncoder().encode(value).length > extensionBytesMax)
    return `servers read only extensions of up to ${extensionBytesMax} bytes`;
  return undefined;
};

/** Why the binding matches nobody in this realm, which has all the variables of its `where`. */
const problemIn = (
  realms: Realms,
  realm: string,
  { principal, where = {} }: BindingDocument,
  place: string,
): PolicyProblem | undefined => {
  const unmatched = (field: string, value: string, advice: string): PolicyProblem => ({
    place: `${place}.${field}`,
    problem: `'${value}' would match no principal: ${advice}`,
  });
  if (principal !== undefined) {
    const advice = nameAdvice(realms, realm, principal);
    if (advice !== undefined) return unmatched('principal', principal, advice);
  }
  for (const [variable, value] of Object.entries(where)) {
    const source = realms[realm]?.vars?.[variable] ?? '';
    const advice = valueAdvice(realms, realm, source, value);
    if (advice !== undefined) return unmatched(`where.${variable}`, value, advice);
    if (parseVariableSource(source)?.kind === 'name' && principal !== undefined && principal !== value)
      return unmatched(
        `where.${variable}`,
        value,
        `the binding is also only for '${principal}', so write two bindings`,
      );
  }
  return undefined;
};

/** A binding without a realm needs to match in only one. */
const bindingProblem = (
  realms: Realms,
  binding: BindingDocument,
  place: string,
): PolicyProblem | undefined => {
  const variables = Object.keys(binding.where ?? {});
  const problems = Object.entries(realms)
    .filter(([realm]) => (binding.realm ?? realm) === realm)
    .filter(([, { vars = {} }]) => variables.every((variable) => Object.hasOwn(vars, variable)))
    .map(([realm]) => problemIn(realms, realm, binding, place));
  if (problems.length === 0 && variables.length > 0) {
    const problem = `would match no principal, because no realm has all of ${variables.join(', ')}: write one binding for each realm`;
    return { place: `${place}.where`, problem };
  }
  return problems.includes(undefined) ? undefined : problems[0];
};

/** JSONPath, JSON Pointer, and the quotes, escapes and wildcards of other tools. */
const foreignPath = /^(\$\.|[./])|["'[\]\\*]/;

const claimPathProblems = (realms: Realms): readonly PolicyProblem[] =>
  Object.entries(realms).flatMap(([realm, { vars = {} }]) =>
    Object.entries(vars).flatMap(([variable, text]) => {
      const source = parseVariableSource(text);
      if ((source?.kind !== 'claim' && source?.kind !== 'list') || !foreignPath.test(source.name)) return [];
      const problem = `'${text}' would match no claim: join the names with plain dots, as in list:realm_access.roles or claim:kubernetes.io.namespace`;
      return { place: `realms.${realm}.vars.${variable}`, problem };
    }),
  );

/** `document` must compile. */
export const bindingNameProblems = ({ realms, bindings }: PolicyDocument): readonly PolicyProblem[] => [
  ...claimPathProblems(realms),
  ...bindings.flatMap((binding, index) => bindingProblem(realms, binding, `bindings[${index}]`) ?? []),
];

/** A claim can have a value such as `orders:*`, so `force` accepts these, and one that is in force is no problem. */
export const literalPatternProblems = (
  { realms, bindings }: PolicyDocument,
  inForce?: PolicyDocument,
): readonly PolicyProblem[] =>
  bindings.flatMap(({ where = {} }, index) =>
    Object.entries(where).flatMap(([variable, value]) => {
      if (!looksLikePattern(value) || inForce?.bindings.some((one) => one.where?.[variable] === value))
        return [];
      if (!Object.values(realms).some(({ vars }) => isClaim(vars?.[variable] ?? ''))) return [];
      const problem = `matches only a claim that is exactly '${value}': ${patternAdvice}`;
      return { place: `bindings[${index}].where.${variable}`, problem };
    }),
  );

/** Throws a PolicyError that lists all such bindings. */
export const checkBindingNames = (document: PolicyDocument): void => {
  const problems = bindingNameProblems(document);
  if (problems.length > 0) throw new PolicyError(problems);
};
