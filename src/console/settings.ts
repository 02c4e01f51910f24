/** The settings of console.yaml, with the names that they have there. Files have been read, and durations are in milliseconds. */
import type { HostAndPort } from '../protocol/index.ts';
import type { Destination } from './notifications/settings.ts';

export interface RoleSettings {
  /** Who has the role: the members of these groups, and the people with these names. */
  readonly groups: readonly string[];
  readonly users: readonly string[];
  /** May read all keys, and the cluster's status. */
  readonly view: boolean;
  /** May write notes on incidents. */
  readonly notes: boolean;
  /** May pause and resume schedules. */
  readonly schedules: boolean;
  /** May release turns. */
  readonly turns: boolean;
  /** May pause and resume automatic reruns. */
  readonly reruns: boolean;
  /** The names of the published plans that the role may start, and of those that it may approve. */
  readonly start: readonly string[];
  readonly approve: readonly string[];
}

export interface OidcSettings {
  readonly issuer: string;
  readonly use_proxy?: boolean;
  readonly client_id: string;
  readonly client_secret?: string;
  readonly ca?: string;
  readonly scopes: readonly string[];
  readonly name_claim: string;
  readonly groups_claim: string;
  readonly require_verified_email: boolean;
  /** At a login, the provider must have authenticated the person within this time. */
  readonly max_age?: number;
  /** All sessions of an account use the refresh token of its newest login. */
  readonly share_refresh_token: boolean;
}

export interface LdapSettings {
  readonly url: string;
  readonly ca?: string;
  readonly bind_dn?: string;
  readonly bind_password?: string;
  readonly user_base: string;
  readonly user_filter: string;
  readonly name_attribute: string;
  readonly group_base: string;
  readonly group_filter: string;
  readonly nested_groups: boolean;
}

/** Gives `roles` to the CI jobs whose OIDC tokens match the repository, the ref and the other conditions. */
export interface CiRule {
  readonly name: string;
  readonly provider: 'github' | 'gitlab';
  readonly issuer?: string;
  readonly use_proxy?: boolean;
  readonly ca?: string;
  readonly repository: string;
  readonly repository_id?: number;
  readonly ref: string;
  readonly environment?: string;
  readonly events?: readonly string[];
  /** The path of the workflow's or pipeline's file in the repository. */
  readonly workflow?: string;
  /** People's names, by their account in the CI system. */
  readonly actors?: 'same_names' | Readonly<Record<string, string>>;
  readonly roles: readonly string[];
}

/** How much of the nodes' output the history keeps. Sizes are in bytes. Only the total is measured after compression. */
export interface OutputSettings {
  /** 0: no output is kept. */
  readonly retain_days: number;
  readonly node_size: number;
  readonly run_size: number;
  readonly total_size: number;
}

export interface ConsoleSettings {
  /** An origin, without a slash at its end. */
  readonly url: string;
  readonly listen: HostAndPort;
  /** Absent: plain HTTP on a loopback address. */
  readonly tls?: { readonly cert: string; readonly key: string };
  readonly trusted_proxies: readonly string[];
  readonly servers: { readonly endpoints: readonly string[]; readonly ca: string };
  /** The private key that signs tokens and encrypts sessions, as PEM. */
  readonly key: string;
  /** The data directory, as an absolute path. */
  readonly data: string;
  /** For requests to identity providers and other services, but not to the servers. */
  readonly proxy?: string;
  /** `recheck`: how often the identity provider must confirm the person again. */
  readonly session: { readonly lifetime: number; readonly recheck: number };
  readonly oidc?: OidcSettings;
  readonly ldap?: LdapSettings;
  /** An OIDC account and the LDAP account that is found by its name count as the same person. */
  readonly same_people: boolean;
  readonly ci: readonly CiRule[];
  readonly roles: Readonly<Record<string, RoleSettings>>;
  readonly history: { readonly retain_days: number; readonly output: OutputSettings };
  readonly notifications: Readonly<Record<string, Destination>>;
}
