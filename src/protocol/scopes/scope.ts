/**
 * The interface of compiled policies. `policies.ts` implements it.
 *
 * "An allow" and "a deny" are rules of a policy. A verb is an action on keys, such as `get`, or on the cluster. A realm takes variables
 * from a client's certificate or token, and patterns can use them, as in `nodes/${node}/**`.
 */
import type { KeyVerb, PolicyDocument, Verb } from './document.ts';
import type { Pattern } from './patterns.ts';

export interface Principal {
  readonly realm: string;
  readonly name: string;
  /** Values of the realm's variables. A variable for the certificate's name ('cn' or 'dns') takes its value from `name` instead. */
  readonly variables?: Readonly<Record<string, string>>;
  /** Values of the realm's multi-valued variables, such as the groups in a token. */
  readonly lists?: Readonly<Record<string, readonly string[]>>;
}

/** `Infinity` means that the policies set no such limit. */
export interface ScopeLimits {
  readonly pending: number;
  readonly keys: number;
  readonly subscriptions: number;
  readonly requestsInFlight: number;
  readonly requestsPerSecond: number;
  readonly storedBytes: number;
  readonly connections: number;
}

export interface Decision {
  readonly allowed: boolean;
  /** The rule that decided. Absent if no rule allows the request. */
  readonly rule?: {
    readonly policy: string;
    /** The rule's index in its policy. */
    readonly index: number;
    readonly effect: 'allow' | 'deny';
    /** The pattern as the document has it, with its variables. '' for a verb of the cluster. */
    readonly pattern: string;
  };
}

/** What one principal may do. */
export interface Scope {
  /**
   * Whether an allow matches the key and no deny does. The key must be valid. It is ignored for verbs of the cluster.
   */
  allows(verb: Verb, key: string): boolean;
  /**
   * Whether the whole pattern is allowed: a single allow contains it, and no deny has a key in common with it. A pattern
   * that only several allows together would cover is refused. So is a string that is not a valid pattern.
   */
  allowsPattern(verb: Verb, pattern: Pattern | string): boolean;
  /**
   * Finds an allow that covers the whole pattern, and returns that rule's pattern with its variables filled in: for example,
   * `nodes/web1/**` for `nodes/web1/out/*`. Undefined if there is none. Rules that start with literal segments are preferred to `*`.
   */
  allowanceOf(verb: Verb, pattern: Pattern): string | undefined;
  /**
   * The size in bytes of the largest value that may be written to the key. If several allows match, the highest limit counts.
   * `Infinity` if one of them sets no limit, and 0 if the key is not allowed.
   */
  valueBytesMax(verb: Verb, key: string): number;
  /**
   * The longest TTL in milliseconds that a value of the key may have. If several allows match, the highest limit counts.
   * `Infinity` if one of them sets no limit: the value may then also have no TTL. 0 if the key is not allowed.
   */
  ttlMaxMs(verb: Verb, key: string): number;
  /**
   * The patterns of all allows and denies for the verb, with their variables bound. If a variable has no value, an allow is
   * left out, and a deny has `*` in its place. Visits every rule.
   */
  patternsOf(verb: KeyVerb): { readonly allow: readonly Pattern[]; readonly deny: readonly Pattern[] };
  /** Whether the principal may start this published plan. */
  mayStart(plan: string): boolean;
  /** The published plans whose runs the principal may read. */
  followedPlans(): readonly string[];
  /**
   * Whether a sensitive value of this key is withheld, whatever the policies allow. Defined only for a capped realm, such as a console's,
   * whose principals have fixed restrictions on top of their policies.
   */
  hidesSensitive?(key: string): boolean;
  /**
   * The narrower scope that applies to reading sensitive values. It lacks the allows marked `sensitive: false`, which cover only ordinary
   * values. Undefined if the principal has no such rule.
   */
  readonly forSensitive?: Scope | undefined;
  /** The principal's quotas and rate limits. */
  readonly limits: ScopeLimits;
  /**
   * The same decision as `allows` or `allowsPattern`, with the first rule that leads to it. It visits every rule, so it is
   * for people's questions and not for each request.
   */
  explain(verb: Verb, keyOrPattern: string): Decision;
}

export interface Policies {
  /** Cheap enough to call for every connection. The scope never changes. */
  scopeFor(principal: Principal): Scope;
  /** The names of the principal's policies. Approval rules call them roles. */
  policyNamesOf(principal: Principal): readonly string[];
  readonly document: PolicyDocument;
}

/** Reads 'realm:name'. The name may contain colons. undefined: the text has no realm or no name. */
export function parsePrincipal(text: string): Principal | undefined {
  const colon = text.indexOf(':');
  if (colon < 1 || colon === text.length - 1) return undefined;
  return { realm: text.slice(0, colon), name: text.slice(colon + 1) };
}
