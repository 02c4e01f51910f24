/**
 * Stops synchronous work that takes too long, even inside a regular expression.
 *
 * Only `node:vm` can interrupt running code, so the work is called from a one-line script with a timeout.
 */
import { createContext, Script, type Context } from 'node:vm';

const call = new Script('work()');
/** Made on first use: most processes that load this file never answer a request. */
let context: Context | undefined;

/** Undefined if the work was stopped. It must change no state that others use. */
export const withinTime = <Result>(timeoutMs: number, work: () => Result): Result | undefined => {
  context ??= createContext({});
  context['work'] = work;
  try {
    return call.runInContext(context, { timeout: timeoutMs }) as Result;
  } catch (error) {
    if ((error as { readonly code?: unknown }).code === 'ERR_SCRIPT_EXECUTION_TIMEOUT') return undefined;
    throw error;
  } finally {
    context['work'] = undefined;
  }
};
