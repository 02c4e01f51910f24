/** Identifies CI jobs by the OIDC tokens that GitHub Actions and GitLab give them. */
import { decodeJwt, errors, jwtVerify, type JWTPayload } from 'jose';
import { fetchWith } from '../http/outgoing.ts';
import { HttpError } from '../http/problems.ts';
import type { Logger } from '../part.ts';
import type { CiRule, ConsoleSettings } from '../settings.ts';
import { IssuerKeys } from './issuer-keys.ts';
import type { Session } from './sessions.ts';

const skewSeconds = 30;

interface Job {
  readonly repository: string;
  readonly id: string;
  readonly ref: string;
  readonly environment: string;
  /** It runs for a pull or merge request, but its token names a branch of the repository. */
  readonly isProposed: boolean;
}

const providers: Readonly<
  Record<
    CiRule['provider'],
    { readonly issuer: string; readonly jobOf: (claim: (name: string) => string) => Job }
  >
> = {
  github: {
    issuer: 'https://token.actions.githubusercontent.com',
    jobOf: (claim) => ({
      repository: claim('repository'),
      id: claim('repository_id'),
      ref: claim('ref'),
      environment: claim('environment'),
      isProposed: claim('event_name') === 'pull_request_target',
    }),
  },
  gitlab: {
    issuer: 'https://gitlab.com',
    jobOf: (claim) => ({
      repository: claim('project_path'),
      id: claim('project_id'),
      ref: `refs/${claim('ref_type') === 'tag' ? 'tags' : 'heads'}/${claim('ref')}`,
      environment: claim('environment'),
      isProposed: ['merge_request_event', 'external_pull_request_event'].includes(claim('pipeline_source')),
    }),
  },
};

const issuerOf = ({ issuer, provider }: CiRule): string => issuer ?? providers[provider].issuer;

const jobIn = (payload: JWTPayload, { provider }: CiRule): Job =>
  providers[provider].jobOf((name) => {
    const value = payload[name];
    return typeof value === 'string' || typeof value === 'number' ? String(value) : '';
  });

const matches = ({ repository, repository_id: id, ref, environment }: CiRule, job: Job): boolean =>
  !job.isProposed &&
  repository.toLowerCase() === job.repository.toLowerCase() &&
  (id === undefined || String(id) === job.id) &&
  (ref.endsWith('*') ? job.ref.startsWith(ref.slice(0, -1)) : ref === job.ref) &&
  (environment === undefined || environment === job.environment);

const claimedIssuer = (token: string): string | undefined => {
  try {
    return decodeJwt(token).iss;
  } catch {
    return undefined;
  }
};

export class CiTokens {
  readonly #settings: ConsoleSettings;
  readonly #now: () => number;
  readonly #keys = new Map<string, IssuerKeys>();

  constructor(settings: ConsoleSettings, logger: Logger, now: () => number) {
    this.#settings = settings;
    this.#now = now;
    for (const issuer of new Set(settings.ci.map(issuerOf))) {
      const ca = settings.ci.find((rule) => issuerOf(rule) === issuer && rule.ca !== undefined)?.ca;
      this.#keys.set(issuer, new IssuerKeys(issuer, fetchWith({ ca, proxy: settings.proxy }), logger, now));
    }
  }

  /** The first rule that matches decides. Only the issuers in the settings are ever contacted. */
  async verify(token: string): Promise<Session> {
    const issuer = claimedIssuer(token) ?? '';
    const keys = this.#keys.get(issuer);
    const rules = this.#settings.ci.filter((rule) => issuerOf(rule) === issuer);
    if (keys === undefined || rules[0] === undefined)
      throw new HttpError(401, "the token is not from a CI system that the console's settings name");
    const payload = await this.#verified(token, issuer, keys);
    const rule = rules.find((one) => matches(one, jobIn(payload, one)));
    if (rule !== undefined)
      return { name: rule.name, roles: rule.roles, validUntilMs: ((payload.exp ?? 0) + skewSeconds) * 1000 };
    const { repository, id, ref, environment, isProposed } = jobIn(payload, rules[0]);
    throw new HttpError(
      403,
      isProposed
        ? 'jobs of merge requests and of pull_request_target cannot log in'
        : `no rule under ci matches the repository ${repository} (id ${id}), ref ${ref} and environment ${environment || '(none)'}`,
    );
  }

  async #verified(token: string, issuer: string, keys: IssuerKeys): Promise<JWTPayload> {
    const { url } = this.#settings;
    try {
      const { payload } = await jwtVerify(token, keys.keyFor, {
        issuer,
        audience: [url, `${url}/`],
        algorithms: ['RS256', 'ES256'],
        requiredClaims: ['exp'],
        clockTolerance: skewSeconds,
        currentDate: new Date(this.#now()),
      });
      return payload;
    } catch (error) {
      if (error instanceof HttpError) throw error;
      if (error instanceof errors.JWTExpired)
        throw new HttpError(401, 'the token has expired: request a new one');
      const claim = error instanceof errors.JWTClaimValidationFailed ? error.claim : undefined;
      if (claim === 'aud')
        throw new HttpError(401, `the token is for another audience: request one for ${url}`);
      throw new HttpError(
        401,
        claim === undefined
          ? `the token was not signed by ${issuer}`
          : `the token's claim ${claim} is not valid`,
      );
    }
  }
}
