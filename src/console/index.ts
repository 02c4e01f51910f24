/**
 * The console: serves the dashboard and an API on the network, to people who log in and to CI jobs. `futurestore dashboard` runs the
 * same parts for one local user.
 *
 * Owns logins, sessions, the tokens of the realm `console`, and one connection to the servers for each person. Its shared state is in
 * the store, under `futurestore/console`, so any number of consoles are equal.
 *
 * Guarantees:
 * - Every read and write for a person uses that person's own connection, so the servers' policies decide. Only the views of people who
 *   may read every key share one copy of the data.
 * - Neither passwords nor an identity provider's tokens reach the servers in a form that they can read.
 * - A session is usable only while the identity provider keeps confirming the person.
 * - The servers cap the realm, so the console's key cannot give an order or change a plan, a schedule or a policy.
 */
export { startConsole, type RunningConsole } from './console.ts';
export { isLoopback } from './http/outgoing.ts';
export { openDashboard } from './local.ts';
export { createLoginLink, siteKey } from './logins/links.ts';
export { commandLoginOf, newSecret } from './logins/secrets.ts';
export { sendTestNotification } from './notifications/part.ts';
export { notificationTypes, signingKeysOf, type Destination } from './notifications/settings.ts';
export { newConsoleKey, consoleKeyProblem } from './people/console-key.ts';
export { reservedRoleNames, withConsole } from './people/policies.ts';
export type { ConsoleSettings } from './settings.ts';
