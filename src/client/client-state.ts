/** The connection's state, as programs see it. */
import type { ConnectionState } from './connection/index.ts';
import type { ClientState } from './options.ts';

/** 'realm:name'; undefined if the client is not connected. */
export const principalOf = (state: ClientState): string | undefined =>
  state.kind === 'connected' ? state.server.principal : undefined;

/** The name of the client's principal, without its realm. */
export function nameOf(state: ClientState): string | undefined {
  const principal = principalOf(state);
  return principal?.slice(principal.indexOf(':') + 1);
}

export function stateOf(state: ConnectionState, rewinds: number): ClientState {
  switch (state.kind) {
    case 'connecting':
      return { kind: 'connecting', endpoint: state.endpoint };
    case 'connected':
    case 'moving':
      return {
        kind: 'connected',
        endpoint: state.endpoint,
        server: state.server,
        ...(rewinds > 0 && { rewinds }),
      };
    case 'waiting':
      return { kind: 'waiting', retryAtMs: state.retryAtMs, lastError: state.lastError };
    case 'closing':
    case 'closed':
      return { kind: 'closed', error: state.error };
    default:
      return state satisfies never;
  }
}
