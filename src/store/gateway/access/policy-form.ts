/**
 * Validates the structure of a policy document, whether it comes from a file or from an administrator's request.
 *
 * A document has realms (sources of identities), policies (named lists of rules), and bindings, which give policies to principals.
 */
import * as v from 'valibot';
import { nearestName, placeOfPath } from '../../../lib/text/index.ts';
import { FuturestoreError } from '../../../protocol/index.ts';
import type { YamlFile } from '../../../lib/text/index.ts';
import {
  otherNames,
  problemsText,
  tlsIdentities,
  type PolicyDocument,
} from '../../../protocol/scopes/index.ts';

const nonEmptyString = v.pipe(v.string(), v.nonEmpty('must not be empty'));
const names = v.array(nonEmptyString);

/** `issuer` has the CA certificates, `identity` is the certificate field that names the client, and `crl` a revocation list's path. */
const tlsSchema = v.strictObject({
  issuer: nonEmptyString,
  identity: v.picklist(tlsIdentities),
  crl: v.exactOptional(nonEmptyString),
});

/**
 * A JWT algorithm. Ed25519 (RFC 9864) is stored under its older name EdDSA: the format of applied policies has only that one.
 */
const algorithm = v.pipe(
  nonEmptyString,
  v.transform((name) => (name === 'Ed25519' ? 'EdDSA' : name)),
);

const jwtSchema = v.strictObject({
  issuer: nonEmptyString,
  audience: nonEmptyString,
  algorithms: v.array(algorithm),
  /** The issuer's public keys, as a JSON Web Key Set. */
  keys: nonEmptyString,
  /** The claim that names the client. */
  identity: nonEmptyString,
  /** Maps values of that claim to principal names. `other_names` says what happens to unlisted values. */
  names: v.exactOptional(v.record(v.string(), nonEmptyString)),
  other_names: v.exactOptional(v.picklist(otherNames)),
  require_verified_email: v.exactOptional(v.boolean()),
});

const realmSchema = v.strictObject({
  tls: v.exactOptional(tlsSchema),
  jwt: v.exactOptional(jwtSchema),
  /** The variables for key patterns, each with the source of its value. */
  vars: v.exactOptional(v.record(v.string(), nonEmptyString)),
  /** Its principals can only read, request runs and approve, whatever their policies allow. */
  capped: v.exactOptional(v.boolean()),
});

/** A principal's quotas. `pending` counts its pending futures, and `stored` is the total size of its values, such as '16MiB'. */
const limitSchema = v.strictObject({
  pending: v.exactOptional(v.number()),
  keys: v.exactOptional(v.number()),
  subscriptions: v.exactOptional(v.number()),
  requests_in_flight: v.exactOptional(v.number()),
  requests_per_second: v.exactOptional(v.number()),
  stored: v.exactOptional(nonEmptyString),
  connections: v.exactOptional(v.number()),
});

/** `allow` and `deny` list verbs for the key patterns in `on`. `start` and `follow` name the published plans that may be run or watched. */
const ruleSchema = v.strictObject({
  allow: v.exactOptional(names),
  deny: v.exactOptional(names),
  limit: v.exactOptional(limitSchema),
  start: v.exactOptional(v.union([nonEmptyString, names], 'must be the name of a plan, or a list of names')),
  follow: v.exactOptional(v.union([nonEmptyString, names], 'must be the name of a plan, or a list of names')),
  on: v.exactOptional(v.union([nonEmptyString, names], 'must be a pattern or a list of patterns')),
  value_max: v.exactOptional(nonEmptyString),
  ttl_max: v.exactOptional(nonEmptyString),
  /** False: the rule does not allow reading sensitive values. */
  sensitive: v.exactOptional(v.boolean()),
});

const bindingSchema = v.strictObject({
  realm: v.exactOptional(nonEmptyString),
  principal: v.exactOptional(nonEmptyString),
  /** Only for principals whose variables have these values. */
  where: v.exactOptional(v.record(v.string(), nonEmptyString)),
  policies: names,
});

const documentSchema = v.strictObject({
  realms: v.record(v.string(), realmSchema),
  policies: v.record(v.string(), v.array(ruleSchema)),
  bindings: v.array(bindingSchema),
});

/** All settings of a policy file, to suggest the right one for a wrong name. */
const knownNames = [
  documentSchema,
  realmSchema,
  tlsSchema,
  jwtSchema,
  ruleSchema,
  limitSchema,
  bindingSchema,
].flatMap((schema) => Object.keys(schema.entries));

/** Validates a policy document's structure. Throws CONFIGURATION_INVALID with all problems. `located` adds the file position to a path. */
export function checkPolicyDocument(
  data: unknown,
  name: string,
  located: YamlFile['located'] = (place) => place,
): PolicyDocument {
  const checked = v.safeParse(documentSchema, data);
  if (checked.success) return checked.output;
  throw invalidPolicyFile(
    name,
    checked.issues.map((issue) => describeIssue(issue, located)),
  );
}

export function invalidPolicyFile(fileName: string, problems: readonly string[]): FuturestoreError {
  return new FuturestoreError(
    'CONFIGURATION_INVALID',
    `The policy file ${fileName} is not valid: ${problemsText(problems)}`,
  );
}

function describeIssue(issue: v.BaseIssue<unknown>, located: YamlFile['located']): string {
  const path = issue.path ?? [];
  const keys = path.map(({ key }) => (typeof key === 'number' ? key : String(key)));
  const place = located(placeOfPath(keys));
  if (issue.type !== 'strict_object') return `${place}: ${describeValue(issue)}`;
  // Valibot uses this one type of issue for an unknown key, a missing key, and a value that is not an object.
  const isUnknownKey = issue.expected === 'never';
  if (isUnknownKey) {
    const lastKey = path.at(-1)?.key;
    const name = typeof lastKey === 'string' ? lastKey : '';
    const nearest = nearestName(name, knownNames);
    const suggestion = nearest === undefined ? '' : `; did you mean '${nearest}'?`;
    return `${place}: unknown setting '${name}'${suggestion}`;
  }
  if (issue.received === 'undefined') return `${place}: is missing`;
  return `${place === '' ? 'the file' : place}: must be a mapping, not ${issue.received}`;
}

function describeValue(issue: v.BaseIssue<unknown>): string {
  const wordsByType: Readonly<Record<string, string>> = {
    string: 'a string',
    number: 'a number',
    boolean: 'true or false',
    Array: 'a list',
    Object: 'a mapping',
  };
  const hasCustomMessage = issue.type === 'non_empty' || issue.type === 'union';
  if (hasCustomMessage) return issue.message;
  const expected = issue.expected ?? 'something else';
  return `must be ${wordsByType[expected] ?? expected}, not ${issue.received}`;
}
