/**
 * Node.js keeps a signal from `AbortSignal.any` alive while it has a listener and is not aborted. Simulated processes never clean up,
 * so one such listener would keep a whole finished simulation in memory.
 */
import { getEventListeners } from 'node:events';

/** Records combined signals from now on. The returned function stops that, and removes their listeners without calling them. */
export const trackCombinedSignals = (): (() => void) => {
  const any = AbortSignal.any.bind(AbortSignal);
  const original = Object.getOwnPropertyDescriptor(AbortSignal, 'any') ?? {};
  const combined: AbortSignal[] = [];
  AbortSignal.any = (signals) => {
    const signal = any(signals);
    combined.push(signal);
    return signal;
  };
  return () => {
    Object.defineProperty(AbortSignal, 'any', original);
    for (const signal of combined.splice(0))
      for (const listener of getEventListeners(signal, 'abort'))
        signal.removeEventListener('abort', listener as () => void);
  };
};
