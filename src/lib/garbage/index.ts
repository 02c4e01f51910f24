/** Runs V8's garbage collector where V8 itself would choose a bad time, stops V8's compiler before an exit, and sets V8's flags. */
export { collectGarbage } from './collect.ts';
export { stopCompiler, waitForCompiler } from './compiler.ts';
export { countStreamedBytes, onBulkStreaming } from './streamed-bytes.ts';
export { setV8Flags } from './v8-flags.ts';
