/** Logins with OpenID Connect: the authorization code flow with PKCE. */
import * as oidc from 'openid-client';
import { claimOf, type Claims } from '../../protocol/scopes/index.ts';
import { fetchWith, messageWithCauses } from '../http/outgoing.ts';
import type { Logger } from '../part.ts';
import type { OidcSettings } from '../settings.ts';
import { isRefusal, logFieldsOf, LoginError, providerFailure, type LoginStep } from './failures.ts';
import { accessClaims, echoesToken, groupsIn, nameIn } from './oidc-claims.ts';
import type { Account, Credentials, IdentityProvider } from './sessions.ts';

const discoveryKeptMs = 3_600_000;

/** The secrets of one login attempt. The browser keeps them in a cookie until it returns from the provider. */
export interface Flow {
  readonly state: string;
  readonly nonce: string;
  readonly verifier: string;
}

type Tokens = oidc.TokenEndpointResponse & oidc.TokenEndpointResponseHelpers;

/**
 * How the console sends its client secret: by HTTP Basic or in the POST body. The preferred method is POST if the provider's discovery
 * document lists it, and otherwise Basic. The fallback is the other one.
 */
type AuthMethod = 'preferred' | 'fallback';

const clientAuthFor = (
  server: oidc.ServerMetadata,
  secret: string | undefined,
  method: AuthMethod,
): oidc.ClientAuth => {
  const prefersPost = server.token_endpoint_auth_methods_supported?.includes('client_secret_post') === true;
  if (secret === undefined) return oidc.None();
  const usesPost = method === 'preferred' ? prefersPost : !prefersPost;
  return usesPost ? oidc.ClientSecretPost(secret) : oidc.ClientSecretBasic(secret);
};

const noStatus = 0;

/** The HTTP status of the provider's response. */
const statusOf = (error: unknown): number => {
  if (error instanceof oidc.ResponseBodyError || error instanceof oidc.WWWAuthenticateChallengeError)
    return error.status;
  return error instanceof Error && error.cause instanceof Response ? error.cause.status : noStatus;
};

const problemOf = (error: unknown): string => {
  if (error instanceof oidc.AuthorizationResponseError || error instanceof oidc.ResponseBodyError)
    return `${error.error} ${error.error_description ?? ''}`.trim().slice(0, 300);
  return statusOf(error) === noStatus
    ? messageWithCauses(error)
    : `${messageWithCauses(error)} (status ${statusOf(error)})`;
};

/** Whether the token endpoint has rejected the console's own credentials. */
const rejectsClient = (error: unknown): boolean =>
  error instanceof oidc.ResponseBodyError
    ? error.error === 'invalid_client' || (error.status === 401 && error.error !== 'invalid_grant')
    : statusOf(error) === 401;

/** A refusal if the provider has rejected the person's code or token, and otherwise a failure. */
const errorAt = (step: LoginStep, error: unknown): LoginError => {
  const message = `the identity provider refused the login: ${problemOf(error)}`;
  if (error instanceof oidc.AuthorizationResponseError) return new LoginError('OIDC authorization', message);
  return [400, 401, 403].includes(statusOf(error))
    ? new LoginError(step, message)
    : providerFailure(step, problemOf(error));
};

/** The parameters of the authorization request that follow from the settings. */
const requestedAccess = (
  { scopes, max_age: maxAgeMs }: OidcSettings,
  { authorization_endpoint: endpoint = '' }: oidc.ServerMetadata,
  wantsOtherAccount: boolean,
): Readonly<Record<string, string>> => {
  const requestedScopes = new Set(['openid', ...scopes]);
  const parameters: Record<string, string> = {};
  if (endpoint.startsWith('https://accounts.google.com/')) {
    // Google refuses the scope offline_access. It issues a refresh token only for access_type, and only when it asks for consent.
    requestedScopes.delete('offline_access');
    parameters['access_type'] = 'offline';
    parameters['prompt'] = wantsOtherAccount ? 'consent select_account' : 'consent';
  } else if (wantsOtherAccount) {
    // Many providers ignore or refuse select_account, but the standard requires this one.
    parameters['prompt'] = 'login';
  }
  if (maxAgeMs !== undefined) parameters['max_age'] = String(Math.floor(maxAgeMs / 1000));
  return { scope: [...requestedScopes].join(' '), ...parameters };
};

export class Oidc implements IdentityProvider {
  readonly #settings: OidcSettings;
  readonly #callbackUrl: string;
  readonly #proxy: string | undefined;
  readonly #logger: Logger;
  /** The method that the provider accepted last. */
  #authMethod: AuthMethod = 'preferred';
  readonly #cachedConfigurations = new Map<
    AuthMethod,
    { readonly configuration: oidc.Configuration; readonly atMs: number }
  >();

  constructor(settings: OidcSettings, callback: string, proxy: string | undefined, logger: Logger) {
    this.#settings = settings;
    this.#callbackUrl = callback;
    this.#proxy = proxy;
    this.#logger = logger;
  }

  async begin({ wantsOtherAccount = false } = {}): Promise<{ readonly flow: Flow; readonly url: string }> {
    const flow = {
      state: oidc.randomState(),
      nonce: oidc.randomNonce(),
      verifier: oidc.randomPKCECodeVerifier(),
    };
    const configuration = await this.#configuration();
    const url = oidc.buildAuthorizationUrl(configuration, {
      redirect_uri: this.#callbackUrl,
      ...requestedAccess(this.#settings, configuration.serverMetadata(), wantsOtherAccount),
      state: flow.state,
      nonce: flow.nonce,
      code_challenge: await oidc.calculatePKCECodeChallenge(flow.verifier),
      code_challenge_method: 'S256',
    });
    return { flow, url: url.href };
  }

  /**
   * Exchanges the authorization code for the account. The tokens' signatures are not verified, because they come directly from the
   * provider over TLS.
   */
  async finish(query: string, { state, nonce, verifier }: Flow): Promise<Account> {
    const { name_claim: nameClaim, groups_claim: groupsClaim, max_age: maxAgeMs } = this.#settings;
    const checks = {
      pkceCodeVerifier: verifier,
      expectedState: state,
      expectedNonce: nonce,
      ...(maxAgeMs !== undefined && { maxAge: maxAgeMs / 1000 }),
    };
    const tokens = await this.#requestTokens((configuration) =>
      oidc.authorizationCodeGrant(configuration, new URL(`${this.#callbackUrl}${query}`), checks),
    );
    const idToken = tokens.claims();
    if (idToken === undefined) throw providerFailure('OIDC token', 'the provider sent no ID token');
    const userinfo = await this.#userInfo(tokens.access_token, idToken.sub).catch((error: unknown) => {
      if (!isRefusal(error)) throw error;
      // Continue without userinfo: AD FS refuses its own access tokens there, and has all claims in the ID token.
      if ([nameClaim, groupsClaim].some((claim) => claimOf(idToken, claim) === undefined))
        this.#logger.warn(
          logFieldsOf(error),
          `userinfo is refused, so the ID token needs ${nameClaim} and ${groupsClaim}`,
        );
      return undefined;
    });
    return this.#accountOf(tokens, idToken, userinfo);
  }

  #accountOf(tokens: Tokens, idToken: oidc.IDToken, userinfo: Claims | undefined): Account {
    const { issuer, groups_claim: groupsClaim } = this.#settings;
    const { access_token: access, refresh_token: refresh } = tokens;
    const claimsBySource = { userinfo, idToken, accessToken: accessClaims(access, idToken) };
    const name = nameIn(claimsBySource, this.#settings);
    const groups = groupsIn(claimsBySource, this.#settings);
    // Some providers' userinfo only echoes the access token's claims, even for a deleted account.
    const userinfoConfirmsAccount = userinfo !== undefined && !echoesToken(claimsBySource);
    const userinfoOmitsGroups = groups.length > 0 && claimOf(userinfo, groupsClaim) === undefined;
    // Sessions are rechecked periodically. If userinfo is not enough for that, it takes a new ID token, and thus a refresh token.
    const recheckNeedsIdToken = !userinfoConfirmsAccount || userinfoOmitsGroups;
    if (recheckNeedsIdToken && refresh === undefined)
      this.#logger.warn(
        { name },
        'this session ends at its first recheck: add offline_access to oidc.scopes',
      );
    // Stored with the session, as the input of `recheck`.
    const credentials: Record<string, string> = { sub: idToken.sub, access };
    if (refresh !== undefined) credentials['refresh'] = refresh;
    credentials['groupsIn'] = recheckNeedsIdToken ? 'id_token' : 'userinfo';
    if (userinfo === undefined) credentials['userinfo'] = 'unavailable';
    return { subject: `oidc ${issuer} ${idToken.sub}`, name, groups, credentials };
  }

  /** Confirms a session's account with the credentials from `finish`, and returns its current groups. */
  async recheck(
    credentials: Credentials,
    saveCredentials: (renewed: Credentials) => void,
  ): Promise<readonly string[]> {
    const { sub = '', refresh } = credentials;
    const needsIdToken = credentials['groupsIn'] === 'id_token';
    const hasUserinfo = credentials['userinfo'] !== 'unavailable';
    let access = credentials['access'] ?? '';
    let idToken: oidc.IDToken | undefined;
    if (refresh !== undefined) {
      const tokens = await this.#requestTokens(
        (configuration) => oidc.refreshTokenGrant(configuration, refresh),
        'OIDC refresh',
      );
      access = tokens.access_token;
      saveCredentials({ ...credentials, access, refresh: tokens.refresh_token ?? refresh });
      idToken = tokens.claims();
    }
    const unconfirmed = new LoginError('OIDC refresh', 'there is no new ID token for the account');
    const lacksRequiredIdToken = needsIdToken && idToken === undefined;
    const isOtherAccount = idToken !== undefined && idToken.sub !== sub;
    if (lacksRequiredIdToken || isOtherAccount) throw unconfirmed;
    const userinfo = hasUserinfo ? await this.#userInfo(access, sub) : undefined;
    if (idToken === undefined && userinfo === undefined) throw unconfirmed;
    return groupsIn({ userinfo, idToken, accessToken: accessClaims(access, idToken) }, this.#settings);
  }

  /** Discovery lists the provider's methods for sending a secret, but not the one that it demands of this client. So both are tried. */
  async #requestTokens(
    request: (configuration: oidc.Configuration) => Promise<Tokens>,
    step: LoginStep = 'OIDC token',
  ): Promise<Tokens> {
    const firstMethod = this.#authMethod;
    const methods: AuthMethod[] = [firstMethod];
    if (this.#settings.client_secret !== undefined)
      methods.push(firstMethod === 'preferred' ? 'fallback' : 'preferred');
    const problems = new Set<string>();
    for (const method of methods) {
      const configuration = await this.#configuration(method);
      try {
        const tokens = await request(configuration);
        this.#authMethod = method;
        return tokens;
      } catch (error) {
        const isBadGrant = error instanceof oidc.ResponseBodyError && error.error === 'invalid_grant';
        // A bad grant means that the secret was accepted, but the first attempt may have used up the code. Keep the method for next time.
        if (isBadGrant) this.#authMethod = method;
        // Any other 400 on the second attempt may only mean that the provider does not support this method.
        const mayBeUnsupported = method !== firstMethod && statusOf(error) === 400 && !isBadGrant;
        const hasMethodFailed = rejectsClient(error) || mayBeUnsupported;
        if (!hasMethodFailed) throw errorAt(step, error);
        problems.add(problemOf(error));
      }
    }
    throw providerFailure('OIDC client authentication', [...problems].join('; '));
  }

  async #userInfo(access: string, sub: string): Promise<Claims | undefined> {
    const configuration = await this.#configuration();
    if (configuration.serverMetadata().userinfo_endpoint === undefined) return undefined;
    return oidc.fetchUserInfo(configuration, access, sub).catch((error: unknown) => {
      throw errorAt('OIDC userinfo', error);
    });
  }

  /** Discovers the provider's configuration on demand, and caches it, so that the console can start while the provider is down. */
  async #configuration(method = this.#authMethod): Promise<oidc.Configuration> {
    const atMs = performance.now();
    const cached = this.#cachedConfigurations.get(method);
    if (cached !== undefined && atMs - cached.atMs < discoveryKeptMs) return cached.configuration;
    const { issuer, client_id: id, client_secret: secret, ca } = this.#settings;
    const authenticate: oidc.ClientAuth = (server, ...request) =>
      clientAuthFor(server, secret, method)(server, ...request);
    const configuration = await oidc
      .discovery(new URL(issuer), id, undefined, authenticate, {
        [oidc.customFetch]: fetchWith({ ca, proxy: this.#proxy }),
        // The settings allow plain HTTP only on this machine.
        execute: issuer.startsWith('http:') ? [oidc.allowInsecureRequests] : [],
      })
      .catch((error: unknown) => {
        throw providerFailure('OIDC discovery', problemOf(error));
      });
    this.#cachedConfigurations.set(method, { configuration, atMs });
    return configuration;
  }
}
