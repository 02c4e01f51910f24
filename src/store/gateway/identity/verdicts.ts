/** The result of identifying an agent: an identity, with the certificate or token that proves it, or a refusal. */
import { closeCodes } from '../../../protocol/index.ts';
import type { Credential, Principal } from '../../../protocol/scopes/index.ts';
import type { CertificateFacts } from './certificates.ts';
import type { ProvenToken } from './tokens.ts';

export interface ProvenCertificate extends CertificateFacts {
  readonly realm: string;
  /** The fingerprint of the authority whose key verified the signature. */
  readonly issuer: string;
}

/** The verified parts of what a client has shown. */
export interface Proof {
  readonly certificate?: ProvenCertificate;
  readonly token?: ProvenToken;
}

export interface Identity {
  /** Selects the policies that apply. */
  readonly principal: Principal;
  /** The serial number, token id and issue times, which are compared with the cluster's revocations. */
  readonly credential: Credential;
  /** Milliseconds since 1970. */
  readonly expiresAtMs: number;
  readonly proof: Proof;
}

export interface RefusedIdentity {
  readonly ok: false;
  /** For the client, and for the log. */
  readonly problem: string;
  /** One of `closeCodes`. It tells the client whether to come back. */
  readonly closeCode: number;
  /** 'realm:name', if at least that was proved. For the log. */
  readonly principal?: string;
}

export type IdentityVerdict = { readonly ok: true; readonly identity: Identity } | RefusedIdentity;

export const refused = (
  problem: string,
  closeCode: number = closeCodes.unauthenticated,
): RefusedIdentity => ({
  ok: false,
  problem,
  closeCode,
});

/** Adds the refused principal's name, for the log. */
export const withPrincipal = (
  { realm, name }: { readonly realm: string; readonly name: string },
  refusal: RefusedIdentity,
): RefusedIdentity => ({ ...refusal, principal: `${realm}:${name}` });
