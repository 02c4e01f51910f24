/**
 * The dashboard: a local web page that shows current incidents and how to fix them.
 *
 * Owns the page, its view models, the incident history in the store, and the local server. That server runs on the operator's machine,
 * with the operator's identity, as an ordinary client of the cluster. It also serves the Petri net simulator (the token game). The console
 * serves the same page on the network, from the parts that are exported here. May call client, nets, orchestration, plans, protocol and scopes.
 *
 * Promises:
 * - Access to the local server requires the one-time link, and works only from this machine. Other sites in the same browser and other users get no data.
 * - No sensitive value leaves the local server.
 * - The page shows only the data and actions that the viewer's policies allow.
 */
export { openBrowser } from './server/browser.ts';
export { historyStatuses, type Topic } from './models/index.ts';
export { scopeIn } from './server/actions/rights.ts';
export { isDown, problemOfServer } from './server/incidents/server-health.ts';
export { readAssets } from './server/assets.ts';
export { ClusterSource } from './server/cluster-source.ts';
export type { RunArchive } from './server/facts/followed-archive.ts';
export { isFromOtherSite } from './server/guard.ts';
export { startListener, type Admission, type Listener } from './server/listener.ts';
export { actionSchema, problemOfTopic, topicSchema } from './server/page-messages.ts';
export { openNetGame } from './server/net-game/open.ts';
export type { NetGameOptions } from './server/net-game/source.ts';
export { startServer, type DashboardServer } from './server/server.ts';
export type { NotificationInputs } from './server/notification-inputs.ts';
