/**
 * Keeps V8's optimising compiler from breaking the end of a process or thread.
 *
 * The compiler runs in the background, and may need a garbage collection from the thread whose code it compiles. At exit, Node.js blocks that
 * thread until the compiler is done, so both wait forever (nodejs/node#54918). The end of a worker thread has the same race.
 * V8's own wait for the compiler is safe, because it lets the heap grow meanwhile.
 */
import { runInThisContext } from 'node:vm';
import { setV8Flags } from './v8-flags.ts';

/** Waits for this thread's optimisations, which take milliseconds. The flag stays set, because another thread may be about to use it. */
export const waitForCompiler = (): void => {
  setV8Flags('exposeIntrinsics');
  try {
    runInThisContext('%WaitForBackgroundOptimization()');
  } catch {
    // Intrinsics are no stable API. If a later V8 lacks this one, the exit is as safe as that of any other program.
  }
};

/** Call it before the event loop runs empty, and in an `exit` listener. No thread's code is optimised afterwards. */
export const stopCompiler = (): void => {
  setV8Flags('exit');
  waitForCompiler();
};
