/**
 * Finds the sessions that expired because cluster time jumped forward: their whole grace period passed in cluster time, but not in
 * simulated time. `ClusterTimeChecks` decides whether the jump was allowed.
 */
import type { Command } from '../../../src/store/state/index.ts';

/** The earliest moment at which a session's grace period can end, by both clocks. */
interface GraceEnd {
  readonly clusterMs: number;
  readonly simulatedMs: number;
}

export class OvertakenSessions {
  readonly #graceEnds = new Map<string, GraceEnd>();
  readonly #overtaken = new Set<string>();

  has(session: string): boolean {
    return this.#overtaken.has(session);
  }

  applied(command: Command, clusterMs: number, simulatedMs: number): void {
    if (command.kind === 'session_open') {
      const { session, graceMs } = command;
      this.#graceEnds.set(session, { clusterMs: clusterMs + graceMs, simulatedMs: simulatedMs + graceMs });
    }
    if (command.kind !== 'expire') return;
    for (const { session, atMs } of command.sessions) {
      const end = this.#graceEnds.get(session);
      if (end !== undefined && end.clusterMs <= atMs && atMs <= clusterMs && simulatedMs < end.simulatedMs)
        this.#overtaken.add(session);
    }
  }
}
