/** Runs V8's garbage collector where V8 itself would choose a bad time. */
export { collectGarbage } from './collect.ts';
export { countStreamedBytes, onBulkStreaming } from './streamed-bytes.ts';
