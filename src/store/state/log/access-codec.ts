/**
 * Converts subjects (a principal with its credential) and the commands that change policies or revocations to protobuf and back.
 *
 * In the messages, '' and 0 stand for absent values. A principal's `variables` and `lists` are the attributes that policies can refer
 * to, with one value or several. They are sorted by name, so that all servers encode the same bytes.
 */
import { noBytes } from '../../../lib/values/index.ts';
import {
  FuturestoreError,
  receivedNumber,
  receivedOptionalNumber,
  type messages,
  numberToSend,
  revocationFromMessage,
  revocationToMessage,
} from '../../../protocol/index.ts';
import type { Credential } from '../../../protocol/scopes/index.ts';
import { isGiven, unreachable } from '../assert.ts';
import type { AccessCommand, Subject } from '../types.ts';

type Writable<T> = { -readonly [Key in keyof T]: T[Key] };
type SubjectMessage = messages.log.Subject.$Properties;
export type AccessCommandMessage = Pick<
  messages.log.Command.$Properties,
  'aclApply' | 'aclRevoke' | 'aclRestore'
>;

export const subjectToMessage = ({ principal, credential }: Subject): SubjectMessage => {
  const { certificate, token } = credential;
  return {
    realm: principal.realm,
    name: principal.name,
    variables: Object.entries(principal.variables ?? {})
      .sort(([a], [b]) => (a < b ? -1 : 1))
      .map(([name, value]) => ({ name, value })),
    lists: Object.entries(principal.lists ?? {})
      .sort(([a], [b]) => (a < b ? -1 : 1))
      .map(([name, values]) => ({ name, values: [...values] })),
    serial: certificate?.serial ?? '',
    certificateIssuedAtMs: numberToSend(Math.max(0, certificate?.issuedAtMs ?? 0)),
    hasToken: token !== undefined,
    tokenId: token?.id ?? '',
    tokenIssuedAtMs: numberToSend(Math.max(0, token?.issuedAtMs ?? 0)),
  };
};

const credentialFromMessage = (
  message: SubjectMessage,
  realm: string,
  name: string,
  field: string,
): Credential => {
  const credential: Writable<Credential> = { realm, name };
  const serial = message.serial ?? '';
  if (serial !== '') {
    const issuedAtMs = receivedNumber(message.certificateIssuedAtMs, `${field}.certificate_issued_at_ms`);
    credential.certificate = { serial, issuedAtMs };
  }
  if (message.hasToken === true) {
    const issuedAtMs = receivedNumber(message.tokenIssuedAtMs, `${field}.token_issued_at_ms`);
    const id = message.tokenId ?? '';
    credential.token = id === '' ? { issuedAtMs } : { issuedAtMs, id };
  }
  return credential;
};

/** Throws PROTOCOL_ERROR if the message names nobody. */
export const subjectFromMessage = (message: SubjectMessage | null | undefined, field: string): Subject => {
  const realm = message?.realm ?? '';
  const name = message?.name ?? '';
  if (message === null || message === undefined || realm === '' || name === '')
    throw new FuturestoreError('PROTOCOL_ERROR', `${field} has no principal`);
  const variables = message.variables ?? [];
  const lists = message.lists ?? [];
  const credential = credentialFromMessage(message, realm, name, field);
  return {
    principal: {
      realm,
      name,
      ...(variables.length > 0 && {
        variables: Object.fromEntries(
          variables.map((variable) => [variable.name ?? '', variable.value ?? '']),
        ),
      }),
      ...(lists.length > 0 && {
        lists: Object.fromEntries(lists.map((list) => [list.name ?? '', list.values ?? []])),
      }),
    },
    credential,
  };
};

export const accessCommandToMessage = (command: AccessCommand): AccessCommandMessage => {
  const by = subjectToMessage(command.by);
  switch (command.kind) {
    case 'acl_apply': {
      const { document, ifRevision, strictQuotas, byServer } = command;
      return {
        aclApply: {
          by,
          document,
          ...(ifRevision !== undefined && { ifRevision: numberToSend(ifRevision) }),
          ...(strictQuotas && { strictQuotas }),
          ...(byServer && { byServer }),
        },
      };
    }
    case 'acl_revoke': {
      const { revocation, untilMs } = command;
      return {
        aclRevoke: { by, revocation: revocationToMessage(revocation), untilMs: numberToSend(untilMs ?? 0) },
      };
    }
    case 'acl_restore':
      return { aclRestore: { by, revocation: revocationToMessage(command.revocation) } };
    default:
      return unreachable(command, 'a command about access');
  }
};

/** Returns `undefined` for other commands. */
export const accessCommandFromMessage = ({
  aclApply,
  aclRevoke,
  aclRestore,
}: AccessCommandMessage): AccessCommand | undefined => {
  if (isGiven(aclApply)) {
    const ifRevision = receivedOptionalNumber(aclApply.ifRevision, 'acl_apply.if_revision');
    return {
      kind: 'acl_apply',
      by: subjectFromMessage(aclApply.by, 'acl_apply.by'),
      document: new Uint8Array(aclApply.document ?? noBytes),
      ...(ifRevision !== undefined && { ifRevision }),
      ...(aclApply.strictQuotas === true && { strictQuotas: true }),
      ...(aclApply.byServer === true && { byServer: true }),
    };
  }
  if (isGiven(aclRevoke)) {
    const untilMs = receivedNumber(aclRevoke.untilMs, 'acl_revoke.until_ms');
    return {
      kind: 'acl_revoke',
      by: subjectFromMessage(aclRevoke.by, 'acl_revoke.by'),
      revocation: revocationFromMessage(aclRevoke.revocation, 'acl_revoke.revocation'),
      ...(untilMs !== 0 && { untilMs }),
    };
  }
  if (isGiven(aclRestore)) {
    return {
      kind: 'acl_restore',
      by: subjectFromMessage(aclRestore.by, 'acl_restore.by'),
      revocation: revocationFromMessage(aclRestore.revocation, 'acl_restore.revocation'),
    };
  }
  return undefined;
};
