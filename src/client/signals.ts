/**
 * One listener on an AbortSignal for all requests and subscriptions that have it. Programs often have one signal for everything, and
 * Node.js warns of a leak at the eleventh listener.
 */

interface AbortListener {
  handleEvent(): void;
}

class Listeners extends Set<AbortListener> {
  handleEvent(): void {
    for (const listener of this) listener.handleEvent();
  }
}

const listenersOf = new WeakMap<AbortSignal, Listeners>();

/** Programs in JavaScript may give null, as they do to `fetch`. */
type OptionalSignal = AbortSignal | null | undefined;

export function listenForAbort(signal: OptionalSignal, listener: AbortListener): void {
  if (!signal) return;
  let listeners = listenersOf.get(signal);
  if (listeners === undefined) {
    listeners = new Listeners();
    signal.addEventListener('abort', listeners);
    listenersOf.set(signal, listeners);
  }
  listeners.add(listener);
}

export function stopListening(signal: OptionalSignal, listener: AbortListener): void {
  if (!signal) return;
  const listeners = listenersOf.get(signal);
  listeners?.delete(listener);
  if (listeners?.size !== 0) return;
  listenersOf.delete(signal);
  signal.removeEventListener('abort', listeners);
}
