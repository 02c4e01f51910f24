/** Reads the viewer's permissions, so that only permitted actions are offered. The servers still authorize each action. */
import { type AccessState, type Client } from '../../../client/index.ts';
import { principalDisplayName } from '../../../orchestration/waits/index.ts';
import {
  ownScope,
  parsePrincipal,
  type KeyVerb,
  type OwnPolicies,
  type Pattern,
  type Scope,
  type Verb,
} from '../../../protocol/scopes/index.ts';

export interface Rights {
  /** The viewer's name, without the realm. */
  readonly name: string;
  /** The viewer as `realm:name`. */
  readonly principal?: string;
  /** The roles that approval rules can name. Absent if the servers are too old to report them. */
  readonly roles?: readonly string[] | undefined;
  /** `on` is the key. It is omitted for verbs that concern the whole cluster, such as `cluster.status`. */
  readonly may: (verb: Verb, on?: string) => boolean;
  /** Whether the viewer may read every key, and the status of the servers. */
  readonly mayReadEverything?: boolean;
  /** The published plans whose runs the viewer may see, through a `start` or `follow` rule in a policy. */
  readonly plans?: readonly string[];
  /** Whether a `start` rule names the plan. */
  readonly mayStart?: (plan: string) => boolean;
  /** The patterns that rules allow for a verb. Absent while the policies are unknown. */
  readonly allowed?: (verb: KeyVerb) => readonly Pattern[];
  /** Revoked principals, as `realm:name`. Empty if the viewer may not read revocations. */
  readonly revoked: ReadonlySet<string>;
}

export const noRights: Rights = { name: '', may: () => false, revoked: new Set() };

const readVerbs = ['get', 'await', 'list', 'subscribe'] as const;
const timeoutMs = 10_000;

/** The scope is what the policies allow the viewer. While it is unknown, nothing is allowed. */
const isAllowed = (scope: Scope | undefined, verb: Verb, on = ''): boolean =>
  scope?.explain(verb, on).allowed ?? false;

const rightsOf = (principal: string, scope: Scope | undefined, revoked: readonly string[]): Rights => ({
  name: principalDisplayName(principal),
  principal,
  may: (verb, on) => isAllowed(scope, verb, on),
  mayReadEverything:
    isAllowed(scope, 'cluster.status') &&
    readVerbs.every((verb) => scope?.allowsPattern(verb, '**') === true),
  plans: scope?.followedPlans() ?? [],
  mayStart: (plan) => scope?.mayStart(plan) ?? false,
  ...(scope && { allowed: (verb: KeyVerb) => scope.patternsOf(verb).allow }),
  revoked: new Set(revoked),
});

/** Asks the servers what the viewer may do. */
export class RightsReader {
  readonly #client: Pick<Client, 'rights' | 'access'>;
  /** The data from which `#rights` was computed, to detect changes. */
  #fingerprint = '';
  #rights = noRights;

  constructor(client: Pick<Client, 'rights' | 'access'>) {
    this.#client = client;
  }

  /** Returns the viewer's current rights: the same object as last time if they have not changed. */
  async read(principal: string): Promise<Rights> {
    const { document } = await this.#client.rights({ timeoutMs });
    const scope = scopeIn(document, principal);
    const revoked = isAllowed(scope, 'acl.get') ? revokedIn(await this.#client.access({ timeoutMs })) : [];
    const fingerprint = JSON.stringify([principal, Buffer.from(document).toString(), revoked]);
    if (fingerprint !== this.#fingerprint) {
      this.#rights = { ...rightsOf(principal, scope, revoked), roles: policiesIn(document)?.roles };
      this.#fingerprint = fingerprint;
    }
    return this.#rights;
  }
}

const policiesIn = (document: Uint8Array): OwnPolicies | undefined =>
  document.length === 0 ? undefined : (JSON.parse(new TextDecoder().decode(document)) as OwnPolicies);

/** `document`: the answer to `Client.rights`. Undefined if it has no policies, or the principal is not known yet. */
export const scopeIn = (document: Uint8Array, principal: string): Scope | undefined => {
  const parsed = parsePrincipal(principal);
  const policies = policiesIn(document);
  return parsed && policies && ownScope(policies, parsed);
};

const revokedIn = ({ revocations }: AccessState): readonly string[] =>
  revocations.flatMap(({ revocation }) =>
    revocation.kind === 'principal' ? [`${revocation.realm}:${revocation.name}`] : [],
  );
