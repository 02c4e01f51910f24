/** Chooses which agents leave a server that has too many, and which server each of them is sent to. */
import type { AgentsMove } from '../../server/index.ts';
import { firstLevelWithDraining } from '../connection/client-levels.ts';

/** The part of a connection that the choice depends on. */
interface Candidate {
  /** The client's protocol version. */
  readonly level: number;
  /** The agent has been asked to leave before. */
  readonly sentAway: boolean;
  /** The client is waiting for the answer to a `rebalance`. If it moved, it would ask again, and too many agents would move. */
  readonly asksToRebalance: boolean;
}

export interface ChosenMove<T> {
  readonly connection: T;
  /** '' means any other server. */
  readonly endpoint: string;
}

/**
 * The connections that may be moved, newest first. Clients whose protocol version is too old to be given an endpoint come last, since they
 * may connect to another overloaded server.
 */
const movableByPreference = <T extends Candidate>(oldestFirst: readonly T[]): T[] => {
  const newestFirst = oldestFirst
    .filter(({ sentAway, asksToRebalance }) => !sentAway && !asksToRebalance)
    .reverse();
  const acceptsEndpoint = ({ level }: Candidate): boolean => level >= firstLevelWithDraining;
  return [
    ...newestFirst.filter(acceptsEndpoint),
    ...newestFirst.filter((connection) => !acceptsEndpoint(connection)),
  ];
};

/** Each of `moves` asks for a number of agents to go to an endpoint. `connections` must be oldest first. */
export const chooseMoves = <T extends Candidate>(
  connections: readonly T[],
  alreadyLeavingCount: number,
  moves: readonly AgentsMove[],
): ChosenMove<T>[] => {
  // One element for each agent that should move: two agents to A and one to B gives [A, A, B].
  const endpoints = moves.flatMap(({ endpoint, agents }) =>
    Array<string>(Math.min(agents, connections.length)).fill(endpoint),
  );
  // Agents that are already leaving count towards the first moves.
  const remainingEndpoints = endpoints.slice(alreadyLeavingCount);
  const candidates = movableByPreference(connections);
  const chosenMoves: ChosenMove<T>[] = [];
  for (const [index, endpoint] of remainingEndpoints.entries()) {
    const connection = candidates[index];
    if (connection === undefined) break;
    chosenMoves.push({ connection, endpoint });
  }
  return chosenMoves;
};
