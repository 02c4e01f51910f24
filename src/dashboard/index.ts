/**
 * The dashboard: a local web page that shows current incidents and how to fix them.
 *
 * Owns the page, its view models, the incident history in the store, and the local server. That server runs on the operator's machine,
 * with the operator's identity, as an ordinary client of the cluster. It also serves the Petri net simulator (the token game). May call
 * client, nets, orchestration, plans, protocol and scopes.
 *
 * Promises:
 * - Access requires the one-time link, and works only from this machine. Other sites in the same browser and other users get no data.
 * - No sensitive value leaves the local server.
 * - The page shows only the data and actions that the viewer's policies allow.
 */
export { openBrowser } from './server/browser.ts';
export { openDashboard } from './server/dashboard.ts';
export { openNetGame } from './server/net-game/open.ts';
export type { NetGameOptions } from './server/net-game/source.ts';
export type { DashboardServer } from './server/server.ts';
