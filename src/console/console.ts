/** Assembles a console, starts it, and stops it. */
import { mkdirSync } from 'node:fs';
import { connect } from '../client/index.ts';
import type { Listener } from '../dashboard/index.ts';
import { Networks } from '../lib/admission/index.ts';
import { consoleName } from '../protocol/scopes/index.ts';
import { runArchive } from './history/part.ts';
import { HttpError, sendJson } from './http/problems.ts';
import { Router } from './http/router.ts';
import { listen } from './http/server.ts';
import { Callers } from './logins/callers.ts';
import { CiTokens } from './logins/ci.ts';
import type { Ldap } from './logins/ldap.ts';
import type { Oidc } from './logins/oidc.ts';
import { callbackPath, Logins } from './logins/routes.ts';
import { confirmedByBoth } from './logins/same-people.ts';
import { Sessions } from './logins/sessions.ts';
import { startParts, type Logger, type Route, type StartedParts, type StartPart } from './part.ts';
import { parts } from './parts.ts';
import { ConsoleKey } from './people/console-key.ts';
import { People, type Connect } from './people/people.ts';
import { persistentPerson, reconnectPauseMs, type Person } from './people/person.ts';
import type { ConsoleSettings } from './settings.ts';
import { runUpkeep } from './upkeep.ts';

export interface ConsoleOptions {
  readonly settings: ConsoleSettings;
  readonly logger: Logger;
  /** Only tests set the rest. */
  readonly parts?: readonly StartPart[];
  /** The directory of the web page's files. */
  readonly files?: string;
  readonly now?: () => number;
  /** How often the session of an open tab or stream is checked again. */
  readonly watchEveryMs?: number;
}

export type RunningConsole = Listener;

/** The commands that a console's pages show need no options such as --profile. */
const noCommandOptions: readonly string[] = [];

/** The readiness check for load balancers. */
const readyRoute = (own: Person, started: StartedParts): Route => ({
  method: 'GET',
  path: '/readyz',
  isPublic: true,
  handle: ({ response }) => {
    if (own.client.state.kind !== 'connected')
      throw new HttpError(503, 'the console is not connected to a server');
    const problem = started.problem();
    if (problem !== undefined) throw new HttpError(503, problem);
    sendJson(response, 200, { ready: true });
  },
});

/** Imports the configured providers on demand, because the local dashboard also loads this module, and needs neither library. */
const loadIdentityProviders = async (
  settings: ConsoleSettings,
  logger: Logger,
  now: () => number,
): Promise<{ readonly oidc: Oidc | undefined; readonly ldap: Ldap | undefined }> => {
  let oidc: Oidc | undefined;
  if (settings.oidc) {
    const oidcModule = await import('./logins/oidc.ts');
    const proxy = settings.oidc.use_proxy === false ? undefined : settings.proxy;
    oidc = new oidcModule.Oidc(settings.oidc, settings.url + callbackPath, proxy, logger);
  }
  let ldap: Ldap | undefined;
  if (settings.ldap) {
    const ldapModule = await import('./logins/ldap.ts');
    ldap = new ldapModule.Ldap(settings.ldap, now);
  }
  return { oidc, ldap };
};

/** Starts even if the servers or the identity provider are down. */
export const startConsole = async (options: ConsoleOptions): Promise<RunningConsole> => {
  const { settings, logger, now = Date.now, watchEveryMs = 15_000 } = options;
  const { url } = settings;
  mkdirSync(settings.data, { recursive: true, mode: 0o700 });
  const key = new ConsoleKey(settings.key);
  const { oidc, ldap } = await loadIdentityProviders(settings, logger, now);

  // Each connection has a token that the console signs. `actor` is the account that triggered a CI job.
  const connectAs: Connect = ({ name, roles, actor }, onStateChange) =>
    connect({
      ...settings.servers,
      name: 'futurestore-console',
      token: () => key.token(name, roles, actor),
      reconnectPauseMs,
      onStateChange,
      // A person's requests then fail with the reason, and the next one makes a new client.
      closeWhenRefused: true,
    });
  // The console's own connection, for sessions and background work.
  const own = persistentPerson(noCommandOptions, (onStateChange) =>
    connectAs({ name: consoleName, roles: [] }, onStateChange),
  );
  // One connection for each user. Those who may read every key share `own.source()`, the console's copy of the cluster's data.
  const people = new People(connectAs, {
    source: own.source(),
    archiveFor: (person) => runArchive(settings, () => person.scope()),
  });

  // With `same_people`, each OIDC account is also an LDAP account, and both providers must keep confirming its session.
  const providers = {
    oidc: settings.same_people && oidc && ldap ? confirmedByBoth(oidc, ldap, logger) : oidc,
    ldap,
  };
  const sessions = new Sessions({ settings, key, own, providers, logger, now });
  const callers = new Callers({
    url,
    sessions,
    ci: new CiTokens(settings, logger, now),
    people,
    now,
    watchEveryMs,
  });
  const proxies = new Networks(settings.trusted_proxies);
  const logins = new Logins({ settings, key, own, sessions, callers, oidc, ldap, proxies, logger, now });

  const stop = new AbortController();
  // The parts (history, notifications and API) are started with this.
  const host = { kind: 'console', settings, own, logger, signal: stop.signal } as const;
  let started: StartedParts | undefined;
  let listener: Listener | undefined;
  const close = async (): Promise<void> => {
    stop.abort();
    await listener?.close();
    await started?.close();
    await Promise.all([people.close(), own.source().close()]);
  };
  try {
    started = await startParts(options.parts ?? parts, host);
    listener = await listen({
      settings,
      router: new Router([readyRoute(own, started), ...logins.routes, ...started.routes], logger),
      callers,
      files: options.files,
    });
  } catch (error) {
    await close();
    throw error;
  }
  void runUpkeep(host);
  return { ...listener, close };
};
