/** What protects a listening server from unknown clients: limits on sockets and log lines, and lists of networks. */
export { LogBudget } from './log-budget.ts';
export { isNetwork, Networks } from './networks.ts';
export { UnidentifiedSockets } from './unidentified-sockets.ts';
