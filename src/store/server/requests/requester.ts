/** Identifies the requester of a cluster change, for the replicated log and the audit log. */
import type { AskedBy, Subject } from '../../state/index.ts';

/** 'realm:name'. */
export const principalText = ({ principal }: Subject): string => `${principal.realm}:${principal.name}`;

/**
 * The fields that identify the requester in a log command that changes the members.
 *
 * If the cluster stores policies or revocations, the permission is checked again when the command is applied, because the requester may
 * have been revoked meanwhile. That check needs the whole subject (`by`). Otherwise the name is enough (`askedBy`), for the audit log.
 */
export const requesterFields = (by: Subject | undefined, clusterHasAccessRules: boolean): AskedBy => {
  if (by === undefined) return {};
  return clusterHasAccessRules ? { by } : { askedBy: principalText(by) };
};

/** The requester's name, 'realm:name'. */
export const requesterName = ({ by, askedBy }: AskedBy): string | undefined =>
  by === undefined ? askedBy : principalText(by);
