import { timerMsMax } from '../protocol/index.ts';

/** Calls back after this time, or never if no timer lasts so long. Returns a function that cancels it. */
export const after = (ms: number, callback: () => void): (() => void) => {
  if (ms > timerMsMax) return () => undefined;
  const timer = setTimeout(callback, ms);
  return () => clearTimeout(timer);
};
