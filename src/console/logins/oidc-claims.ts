/** Reads a person's name and groups from what an OpenID provider has sent. */
import { decodeJwt } from 'jose';
import { claimOf, isOmittedClaim, listValuesOf, type Claims } from '../../protocol/scopes/index.ts';
import type { OidcSettings } from '../settings.ts';
import { LoginError } from './failures.ts';

interface SentClaims {
  readonly userinfo: Claims | undefined;
  readonly idToken: Claims | undefined;
  readonly accessToken: Claims | undefined;
}

/** Keycloak puts roles only into the access token. Undefined unless that is a JWT about the ID token's account. */
export const accessClaims = (accessToken: string, idToken: Claims | undefined): Claims | undefined => {
  try {
    const claims = decodeJwt(accessToken);
    return idToken !== undefined && claims.iss === idToken['iss'] && claims.sub === idToken['sub']
      ? claims
      : undefined;
  } catch {
    return undefined;
  }
};

/**
 * Whether the userinfo endpoint only repeats the access token's claims, as their equal timestamps show. Such an answer does not prove that
 * the account still exists: the provider Dex gives it even for a deleted account.
 */
export const echoesToken = ({ userinfo, accessToken }: SentClaims): boolean =>
  accessToken?.['exp'] !== undefined &&
  ['iat', 'exp'].every((name) => userinfo?.[name] === accessToken[name]);

const claimNamesText = (...sent: readonly (Claims | undefined)[]): string =>
  [...new Set(sent.flatMap((claims) => Object.keys(claims ?? {})))].toSorted().join(', ');

export const nameIn = ({ userinfo, idToken }: SentClaims, settings: OidcSettings): string => {
  const claim = settings.name_claim;
  const source = claimOf(userinfo, claim) === undefined ? idToken : userinfo;
  const name = claimOf(source, claim);
  if (typeof name !== 'string' || name === '')
    throw new LoginError(
      'OIDC name',
      `the identity provider sent no ${claim}: set oidc.name_claim or oidc.scopes`,
      {
        problem: `the provider sent no ${claim}, only ${claimNamesText(userinfo, idToken)}`,
      },
    );
  const emailVerified = source?.['email_verified'];
  const isVerified = emailVerified === true || emailVerified === 'true';
  if (claim === 'email' && settings.require_verified_email && !isVerified)
    throw new LoginError('OIDC email', 'the identity provider has not verified your email address');
  return name;
};

/** Such as https://login.example.com/realms/staff */
const keycloakIssuer = /\/realms\/[^/]+\/?$/;

/** Keycloak sends the top-level group `ops` as `/ops`, so it gets both names. With other providers, these could be different groups. */
const namesOfKeycloakGroup = (group: string): readonly string[] => {
  const isTopLevel = /^\/[^/]+$/.test(group);
  return isTopLevel ? [group, group.slice(1)] : [group];
};

export const groupsIn = (
  { userinfo, idToken, accessToken }: SentClaims,
  { groups_claim: claim, issuer }: OidcSettings,
): readonly string[] => {
  const value = claimOf(userinfo, claim) ?? claimOf(idToken, claim) ?? claimOf(accessToken, claim);
  if (value === undefined && isOmittedClaim(idToken, claim))
    throw new LoginError(
      'OIDC groups',
      'the identity provider omitted your groups, because there are too many: have it send only the groups of this application, or use its roles',
    );
  const groups = listValuesOf(value);
  // A role can be bound to a deny rule, which would be skipped if these counted as no groups.
  if (groups === undefined)
    throw new LoginError(
      'OIDC groups',
      `the identity provider's claim ${claim} is not a list of groups: set oidc.groups_claim to a claim that is`,
    );
  return keycloakIssuer.test(issuer) ? groups.flatMap(namesOfKeycloakGroup) : groups;
};
