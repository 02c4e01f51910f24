/**
 * Refuses a revocation that would look like a success, but miss the credential that its author means. The check is made before the log,
 * because servers of all versions must apply an entry alike. Undoing a revocation is never refused.
 */
import { certificatesIn, serialOf } from '../../../lib/certificates/index.ts';
import type { Failure } from '../../../protocol/index.ts';
import {
  canonicalName,
  consoleRealm,
  decodedName,
  encodedName,
  revokes,
  type Credential,
  type PolicyDocument,
  type RealmDocument,
  type Revocation,
} from '../../../protocol/scopes/index.ts';

/** Self-revocation is refused, because nobody might be left who can undo it. */
const revokesItself: Failure = {
  code: 'ACCESS_REFUSED',
  message:
    'this would revoke the credential that you are using, which may be the last one allowed to change access: use another credential that stays valid',
};

/** In 1973. An earlier time in milliseconds is one of today in seconds. */
const timeMsMin = 100_000_000_000;
/** A serial number with so many digits is random. A shorter one may be a counter's, which a CA and a client can share. */
const randomSerialDigitsMin = 15;

/** The names that the policies themselves use in the realm. */
const namesIn = ({ realms, bindings }: PolicyDocument, realm: string): readonly string[] => [
  ...bindings.flatMap((binding) => ((binding.realm ?? realm) === realm ? (binding.principal ?? []) : [])),
  ...Object.values(realms[realm]?.jwt?.names ?? {}),
];

/** The name that the realm would give to a credential for `name`. */
const nameGivenBy = (realm: string, { tls, jwt }: RealmDocument, name: string): string => {
  if (jwt === undefined) return tls?.identity === 'dns' ? name.toLowerCase().replace(/\.$/, '') : name;
  const listed = Object.entries(jwt.names ?? {}).find(([subject]) => subject === name);
  if (listed !== undefined) return listed[1];
  if (tls !== undefined) return name;
  if (realm === consoleRealm)
    return canonicalName(name.replaceAll(/=[0-9a-f]{2}/g, (code) => code.toUpperCase()));
  const isEncoded = encodedName(decodedName(name)) === name;
  return jwt.other_names === 'encode' && !isEncoded ? encodedName(name) : name;
};

const nameProblem = (document: PolicyDocument, realm: string, name: string): string | undefined => {
  const settings = document.realms[realm] ?? {};
  const given = nameGivenBy(realm, settings, name);
  const known = namesIn(document, realm);
  if (known.includes(name)) return undefined;
  if (given !== name) return `the realm ${realm} calls this principal ${given}: revoke ${realm}:${given}`;
  const [, prefix = '', rest = ''] = /^([^:]+):(.+)$/.exec(name) ?? [];
  if (Object.hasOwn(document.realms, prefix))
    return `the name ${name} starts with a realm: use the realm ${prefix} and the name ${rest}`;
  const otherCase = known.find((one) => one.toLowerCase() === name.toLowerCase());
  if (otherCase !== undefined)
    return `the policies name ${realm}:${otherCase}, and letter case matters: revoke that name. If ${name} exists too, add a binding for it first`;
  return undefined;
};

const serialProblem = ({ realms }: PolicyDocument, realm: string, serial: string): string | undefined => {
  if (realms[realm]?.tls === undefined)
    return `the realm ${realm} accepts no certificates: revoke a token or a name, or specify another realm`;
  if (serial.length < randomSerialDigitsMin) return undefined;
  const authorities = Object.values(realms).flatMap(({ tls }) => (tls ? certificatesIn(tls.issuer) : []));
  const authority = authorities.find((one) => serialOf(one) === serial);
  return (
    authority &&
    `${serial} is the serial number of the CA ${JSON.stringify(authority.subject)}: use that of the client's own certificate, or remove the CA from its realm`
  );
};

const tokenProblem = ({ realms }: PolicyDocument, realm: string, tokenId: string): string | undefined => {
  if (realms[realm]?.jwt === undefined)
    return `the realm ${realm} accepts no tokens: revoke a certificate or a name, or specify another realm`;
  // The text is not quoted, because it is a secret.
  if (/^eyJ[\w-]*\.[\w-]+\.[\w-]*$/.test(tokenId)) return 'this is a whole token: specify its claim jti';
  if (/^["' ]|["' ]$/.test(tokenId))
    return 'the token ID starts or ends with a quote or a space: specify only the value of the claim jti';
  return undefined;
};

const missProblem = (revocation: Revocation, document: PolicyDocument): string | undefined => {
  const { realm } = revocation;
  if (!Object.hasOwn(document.realms, realm))
    return `there is no realm ${realm}: use one of ${Object.keys(document.realms).join(', ')}`;
  switch (revocation.kind) {
    case 'certificate':
      return serialProblem(document, realm, revocation.serial);
    case 'token':
      return tokenProblem(document, realm, revocation.tokenId);
    case 'principal':
      return nameProblem(document, realm, revocation.name);
    case 'issued_before': {
      const { atMs, name } = revocation;
      if (atMs < timeMsMin)
        return `no credential was issued before ${new Date(atMs).toISOString()}: specify the time in milliseconds since 1970`;
      return name === undefined ? undefined : nameProblem(document, realm, name);
    }
    default:
      return revocation satisfies never;
  }
};

/** `document`: the policies in force. `own`: the credential of the client that asks. */
export const revocationRefusal = (
  revocation: Revocation,
  document: PolicyDocument,
  own: Credential,
): Failure | undefined => {
  if (revokes(revocation, own)) return revokesItself;
  const problem = missProblem(revocation, document);
  return problem === undefined
    ? undefined
    : { code: 'INVALID_ARGUMENT', message: `nothing was revoked: ${problem}` };
};
