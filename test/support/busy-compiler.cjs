// Preloaded into a process or thread, this leaves V8 with an optimisation that needs memory, and with a heap that is at its limit.
// It needs the options in test/processes/exit.test.ts.
const { runInThisContext } = require('node:vm');

const statements = Array.from({ length: 400 }, (_, index) => `o.text = left + "${index}"; use(o);`);
// The compiler concatenates these strings in its own thread.
runInThisContext(`{
  const concatenate = (use, o) => { const left = "left"; ${statements.join('')} };
  const call = () => concatenate(Object.keys, { text: {} });
  %PrepareFunctionForOptimization(concatenate);
  call();
  call();
  %OptimizeFunctionOnNextCall(concatenate, "concurrent");
  call();
}`);

// The heap reaches its limit last of all, because any later allocation by this thread would collect garbage in time.
const ballast = [];
const fillHeap = () => ballast.push(new ArrayBuffer(10 * 1024 * 1024));
process.once('exit', fillHeap);
exports.filled = new Promise((resolve) => setTimeout(() => resolve(fillHeap()), 200));
