/**
 * Identifies CI jobs by the OIDC tokens that GitHub Actions and GitLab give them.
 *
 * A rule under `ci` in the settings gives matching jobs a name and roles. A job's actor is the CI account that triggered it.
 */
import { decodeJwt, errors, type JWTPayload } from 'jose';
import { verifiedClaims } from '../../lib/tokens/index.ts';
import type { CiActor } from '../../orchestration/plans/model/index.ts';
import { accountName, canonicalName, isSegment } from '../../protocol/scopes/index.ts';
import { fetchWith, messageWithCauses } from '../http/outgoing.ts';
import { HttpError } from '../http/problems.ts';
import type { Logger } from '../part.ts';
import type { CiRule, ConsoleSettings } from '../settings.ts';
import { IssuerKeys } from './issuer-keys.ts';
import type { Session } from './sessions.ts';

const skewSeconds = 30;

interface Job {
  readonly repository: string;
  readonly repositoryId: string;
  readonly ref: string;
  readonly environment: string;
  readonly event: string;
  /** 'REPOSITORY/PATH@REF'. */
  readonly workflow: string;
  readonly actor: string;
  /** The job runs for a pull or merge request, although its `ref` looks like an ordinary branch. No rule matches such a job. */
  readonly isPullRequest: boolean;
}

/**
 * Converts GitLab's name for a workflow to the form of `Job.workflow`. With the issuer `https://example.com/gitlab`,
 * `example.com/gitlab/acme/shop//ci.yml@refs/heads/main` becomes `acme/shop/ci.yml@refs/heads/main`.
 */
const gitlabWorkflow = (uri: string, issuer: string): string => {
  const { pathname } = new URL(issuer);
  const instancePath = pathname.endsWith('/') ? pathname : `${pathname}/`;
  const withoutHost = uri.replace(/^[^/]*/, '');
  const prefix = withoutHost.startsWith(instancePath) ? instancePath : '/';
  return withoutHost.slice(prefix.length).replace('//', '/');
};

interface Provider {
  readonly issuer: string;
  /** `claim` returns a claim of the token, or '' if it is missing. */
  readonly jobOf: (claim: (name: string) => string) => Job;
}

const providers: Readonly<Record<CiRule['provider'], Provider>> = {
  github: {
    issuer: 'https://token.actions.githubusercontent.com',
    jobOf: (claim) => ({
      repository: claim('repository'),
      repositoryId: claim('repository_id'),
      ref: claim('ref'),
      environment: claim('environment'),
      event: claim('event_name'),
      workflow: claim('workflow_ref'),
      actor: claim('actor'),
      isPullRequest: claim('event_name') === 'pull_request_target',
    }),
  },
  gitlab: {
    issuer: 'https://gitlab.com',
    jobOf: (claim) => ({
      repository: claim('project_path'),
      repositoryId: claim('project_id'),
      ref: `refs/${claim('ref_type') === 'tag' ? 'tags' : 'heads'}/${claim('ref')}`,
      environment: claim('environment'),
      event: claim('pipeline_source'),
      workflow: gitlabWorkflow(claim('ci_config_ref_uri'), claim('iss')),
      actor: claim('user_login'),
      isPullRequest: ['merge_request_event', 'external_pull_request_event'].includes(
        claim('pipeline_source'),
      ),
    }),
  },
};

const issuerOf = ({ issuer, provider }: CiRule): string => issuer ?? providers[provider].issuer;

const jobIn = (payload: JWTPayload, provider: CiRule['provider']): Job =>
  providers[provider].jobOf((name) => {
    const value = payload[name];
    return typeof value === 'string' || typeof value === 'number' ? String(value) : '';
  });

/** GitLab gives a child pipeline its parent's ref but not its source, so a child of a merge request's pipeline looks like a branch's own. */
const childPipelineEvent = 'parent_pipeline';

/** The rule's settings that the job does not satisfy. */
const mismatches = (rule: CiRule, job: Job): readonly string[] => {
  const { repository, repository_id: id, ref, environment, events, workflow } = rule;
  const isMetBySetting: Readonly<Record<string, boolean>> = {
    repository: repository.toLowerCase() === job.repository.toLowerCase(),
    repository_id: id === undefined || String(id) === job.repositoryId,
    ref: ref.endsWith('*') ? job.ref.startsWith(ref.slice(0, -1)) : ref === job.ref,
    environment: environment === undefined || environment === job.environment,
    events: events?.includes(job.event) ?? job.event !== childPipelineEvent,
    workflow: workflow === undefined || job.workflow === `${job.repository}/${workflow}@${job.ref}`,
  };
  return Object.keys(isMetBySetting).filter((setting) => !isMetBySetting[setting]);
};

const matches = (rule: CiRule, job: Job): boolean => !job.isPullRequest && mismatches(rule, job).length === 0;

const unmatchedText = ({
  repository,
  repositoryId,
  ref,
  environment,
  event,
  workflow,
  isPullRequest,
}: Job): string =>
  isPullRequest
    ? 'jobs of merge requests and of pull_request_target cannot log in'
    : `no rule under ci matches the repository ${repository} (id ${repositoryId}), ref ${ref} and environment ${environment || '(none)'}, with event ${event || '(none)'} and workflow ${workflow || '(none)'}${event === childPipelineEvent ? `; a child pipeline matches only a rule whose events list ${childPipelineEvent}` : ''}`;

/** The name of the person who owns a CI account, according to a rule's `actors`. Undefined if the account is not listed there. */
const personOf = (actor: string, actors: NonNullable<CiRule['actors']>): string | undefined => {
  const normalizedActor = accountName(actor);
  if (actors === 'same_names') return normalizedActor;
  for (const [account, person] of Object.entries(actors))
    if (accountName(account) === normalizedActor) return canonicalName(person);
  return undefined;
};

/**
 * If the rule has `actors`, the person who triggered a job may not approve its runs. An actor who cannot be mapped to a person would escape
 * that restriction, and is therefore refused. Without `actors`, the servers refuse to start a run to which the restriction applies.
 */
const actorOf = ({ name, provider, actors }: CiRule, { actor }: Job): CiActor => {
  const account = `${provider}:${actor || '(none)'}`;
  if (actors === undefined) return { account };
  const person = personOf(actor, actors);
  if (person !== undefined && isSegment(person)) return { account, person };
  throw new HttpError(
    403,
    `the job's actor ${actor || '(none)'} is not mapped to a person: add it to actors in the CI rule ${name}`,
  );
};

const claimedIssuer = (token: string): string | undefined => {
  try {
    return decodeJwt(token).iss;
  } catch {
    return undefined;
  }
};

export class CiTokens {
  readonly #settings: ConsoleSettings;
  readonly #logger: Logger;
  readonly #now: () => number;
  readonly #keys = new Map<string, IssuerKeys>();

  constructor(settings: ConsoleSettings, logger: Logger, now: () => number) {
    this.#settings = settings;
    this.#logger = logger;
    this.#now = now;
    for (const issuer of new Set(settings.ci.map(issuerOf))) {
      const ca = settings.ci.find((rule) => issuerOf(rule) === issuer && rule.ca !== undefined)?.ca;
      const isDirect = settings.ci.some((rule) => issuerOf(rule) === issuer && rule.use_proxy === false);
      const proxy = isDirect ? undefined : settings.proxy;
      this.#keys.set(issuer, new IssuerKeys(issuer, fetchWith({ ca, proxy }), logger, now));
    }
  }

  /** The first rule that matches decides. Only the issuers in the settings are ever contacted. */
  async verify(token: string): Promise<Session> {
    const issuer = claimedIssuer(token) ?? '';
    const keys = this.#keys.get(issuer);
    const rules = this.#settings.ci.filter((rule) => issuerOf(rule) === issuer);
    const [firstRule] = rules;
    if (keys === undefined || firstRule === undefined)
      throw new HttpError(401, "the token is not from a CI system that the console's settings name");
    const payload = await this.#verifyJwt(token, issuer, keys);
    const rule = rules.find((one) => matches(one, jobIn(payload, one.provider)));
    try {
      if (rule === undefined) throw new HttpError(403, unmatchedText(jobIn(payload, firstRule.provider)));
      const actor = actorOf(rule, jobIn(payload, rule.provider));
      const validUntilMs = ((payload.exp ?? 0) + skewSeconds) * 1000;
      return { name: rule.name, roles: rule.roles, validUntilMs, actor };
    } catch (error) {
      const relevantRules = rule === undefined ? rules : [rule];
      this.#logRefusal(relevantRules, payload, messageWithCauses(error));
      throw error;
    }
  }

  /** Logs which settings to check, but only for the site's own repositories, because anyone can get a token from a public CI system. */
  #logRefusal(rules: readonly CiRule[], payload: JWTPayload, problem: string): void {
    const settingPaths: string[] = [];
    for (const rule of rules) {
      const unmetSettings = mismatches(rule, jobIn(payload, rule.provider));
      if (unmetSettings.includes('repository')) continue;
      const rulePath = `ci[${this.#settings.ci.indexOf(rule)}]`;
      // If all settings are met, the job was refused for its actor, or as a pull request.
      if (unmetSettings.length === 0) settingPaths.push(rulePath);
      for (const setting of unmetSettings) settingPaths.push(`${rulePath}.${setting}`);
    }
    if (settingPaths.length > 0)
      this.#logger.warn({ step: 'CI rule', check: settingPaths.join(', '), problem }, 'refused a login');
  }

  async #verifyJwt(token: string, issuer: string, keys: IssuerKeys): Promise<JWTPayload> {
    const { url } = this.#settings;
    try {
      return await verifiedClaims(token, keys.keyFor, {
        issuer,
        audience: [url, `${url}/`],
        algorithms: ['RS256', 'ES256'],
        requiredClaims: ['exp'],
        clockTolerance: skewSeconds,
        currentDate: new Date(this.#now()),
      });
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
