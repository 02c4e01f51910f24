/** What protects a listening server from unknown clients: limits on sockets and log lines, lists of networks, and PROXY headers. */
export { LogBudget } from './log-budget.ts';
export { isNetwork, Networks } from './networks.ts';
export { proxyHeaderBytesMax, readProxyHeader } from './proxy-protocol.ts';
export { UnidentifiedSockets } from './unidentified-sockets.ts';
