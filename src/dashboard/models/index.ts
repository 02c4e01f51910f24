/** The types and helpers that the page and the local server share. These files run in both, so they import nothing else. */
export * from './changes.ts';
export * from './history-statuses.ts';
export * from './messages.ts';
export * from './net-game.ts';
export * from './net-shapes.ts';
export * from './parts.ts';
export * from './plan-net.ts';
export * from './topics.ts';
export * from './views.ts';
export * from './site-views.ts';
export * from './visible.ts';
export * from './approvals.ts';
export * from './key-views.ts';
export * from './viewer.ts';
export * from './run-views.ts';
export * from './rerun-views.ts';
