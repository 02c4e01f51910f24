/**
 * Builds an agent's identity from its proof: an accepted certificate, token, or both.
 *
 * The agent's realm defines variables for use in policies. Each takes its value from a source, such as a certificate extension or a claim.
 */
import assert from 'node:assert/strict';
import { claimValues, parseVariableSource } from '../../../protocol/scopes/index.ts';
import type { ClaimSource, Credential, Principal, RealmDocument } from '../../../protocol/scopes/index.ts';
import type { Realm } from './realm-table.ts';
import type { ProvenToken } from './tokens.ts';
import type { Identity, Proof } from './verdicts.ts';

export const identityOf = (realm: Realm, name: string, proof: Proof): Identity => {
  const { certificate, token } = proof;
  return {
    principal: principalOf(realm, name, proof),
    credential: credentialOf(realm, name, proof),
    expiresAtMs: Math.min(certificate?.expiresAtMs ?? Infinity, token?.expiresAtMs ?? Infinity),
    proof: { ...(certificate && { certificate }), ...(token && { token }) },
  };
};

const principalOf = (realm: Realm, name: string, proof: Proof): Principal => {
  const variables = singleVariableValues(realm.document, proof);
  const lists = proof.token && listVariableValues(realm.document, proof.token);
  return { realm: realm.name, name, ...(variables && { variables }), ...(lists && { lists }) };
};

/** The facts that are compared with the cluster's revocations. */
const credentialOf = (realm: Realm, name: string, proof: Proof): Credential => {
  const certificate = proof.certificate && {
    serial: proof.certificate.serial,
    issuedAtMs: proof.certificate.issuedAtMs,
  };
  const token = proof.token && tokenCredentialOf(proof.token);
  return { realm: realm.name, name, ...(certificate && { certificate }), ...(token && { token }) };
};

const tokenCredentialOf = ({ issuedAtMs, id }: ProvenToken): Credential['token'] =>
  id === undefined ? { issuedAtMs } : { issuedAtMs, id };

/** Omits the variables that stand for the principal's name, which the policies fill in themselves. */
const singleVariableValues = ({ vars }: RealmDocument, proof: Proof): Principal['variables'] => {
  const entries: [string, string][] = [];
  for (const [variable, source] of Object.entries(vars ?? {})) {
    const value = variableValue(source, proof);
    if (value !== undefined) entries.push([variable, value]);
  }
  return entries.length === 0 ? undefined : Object.fromEntries(entries);
};

const variableValue = (source: string, { certificate, token }: Proof): string | undefined => {
  const parsed = parseVariableSource(source);
  switch (parsed?.kind) {
    case 'extension':
      return certificate?.extensions.get(parsed.oid);
    case 'claim':
      return token && valuesOf(token, parsed)[0];
    case 'list':
    case 'name':
    case undefined:
      return undefined;
    default:
      return parsed satisfies never;
  }
};

const valuesOf = ({ claims }: ProvenToken, source: ClaimSource): readonly string[] => {
  const values = claimValues(claims, source);
  assert(values !== undefined, `a token was accepted although its claim ${source.name} cannot be read`);
  return values;
};

const listVariableValues = ({ vars = {} }: RealmDocument, token: ProvenToken): Principal['lists'] => {
  const entries = Object.entries(vars).flatMap(([variable, text]) => {
    const source = parseVariableSource(text);
    return source?.kind === 'list' ? [[variable, valuesOf(token, source)] as const] : [];
  });
  return entries.length === 0 ? undefined : Object.fromEntries(entries);
};
