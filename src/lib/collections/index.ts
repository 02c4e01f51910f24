/** Data structures that know nothing of Futurestore: a queue, a heap of deadlines, counters, groups and a map for short-lived entries. */
export { Counts } from './counts.ts';
export { Deadlines } from './deadlines.ts';
export { Queue } from './queue.ts';
export { TransientMap } from './transient-map.ts';
