/** Who gets a sensitive value, among the principals that may read its key. */
import type { KeyVerb } from './document.ts';
import type { Scope } from './scope.ts';

/** Why a principal with the permissions `scope` may not read the key's sensitive value. Undefined if it may. */
export const sensitiveRefusal = (
  scope: Scope,
  verb: KeyVerb,
  { key, isSealed }: { readonly key: string; readonly isSealed: boolean },
): string | undefined => {
  // Only principals of a realm with the setting `capped` have this restriction. No policy can lift it.
  if (scope.hidesSensitive?.(key) === true)
    return `the value of ${key} is sensitive, and a capped realm, such as a console's, may not read it`;
  // A sealed value needs no further protection, because only its readers can decrypt it.
  if (isSealed) return undefined;
  // A policy rule with `sensitive: false` does not cover sensitive values. If the principal has such rules, `forSensitive` is its scope
  // without them, and must allow the access too.
  const { forSensitive } = scope;
  if (forSensitive === undefined || forSensitive.allows(verb, key)) return undefined;
  return `the value of ${key} is sensitive, and the policies allow ${verb} only for other values: seal it for its readers (sealed_for, or --sealed-for), or add a rule that allows them to ${verb} this key`;
};
