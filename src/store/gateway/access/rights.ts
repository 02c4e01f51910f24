/** Answers the requests for a principal's permissions. */
import type { AnswerBody, RequestOf } from '../../../protocol/index.ts';
import { canonicalJson, ownPolicies, scopeOf } from '../../../protocol/scopes/index.ts';
import type { Principal, Scope } from '../../../protocol/scopes/index.ts';
import type { AccessInForce } from './access.ts';

/** The principal's permissions as a policy document. It reuses the `access` answer, whose revision and revocations stay empty. */
export const rightsAnswer = (principal: Principal, scope: Scope, roles?: readonly string[]): AnswerBody => {
  const document = Buffer.from(canonicalJson({ ...ownPolicies(principal, scope), ...(roles && { roles }) }));
  return { kind: 'access', access: { revision: 0, document, revocations: [] } };
};

/** For another principal of the requester's realm. Its certificate is unknown here, so only a revocation by name applies. */
export const rightsOfAnswer = (
  { policies, revocations }: AccessInForce,
  realm: string,
  { name, extensions }: RequestOf<'rights_of'>,
): AnswerBody => {
  if (revocations.find({ realm, name }) !== undefined) {
    const message = `${realm}:${name} is revoked, so it has no permissions`;
    return { kind: 'failed', failure: { code: 'PERMISSION_DENIED', message } };
  }
  const attributes = { extensions, claims: {}, lists: {} };
  return rightsAnswer({ realm, name }, scopeOf(policies, { realm, name, attributes }));
};
