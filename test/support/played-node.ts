/** A node that carries out orders as a relay does, but only says how the work ended. */
import type { Client } from '../../src/client/index.ts';
import { relayAbilities } from '../../src/orchestration/plans/model/index.ts';
import type { ProcessCluster } from './process-cluster.ts';

export interface PlayedNode {
  readonly client: Client;
  /** Why its work fails. Undefined: it is ok. `never`: it does not end. */
  fails: string | undefined;
}

/** Its certificate must be there. */
export const playNode = async (
  cluster: Pick<ProcessCluster, 'connect' | 'path'>,
  node: string,
  options: { readonly sessionGraceMs?: number } = {},
): Promise<PlayedNode> => {
  const client = await cluster.connect({ profile: cluster.path('agents', `${node}.yaml`), ...options });
  const played: PlayedNode = { client, fails: undefined };
  await client.resolve(
    `nodes/${node}/relay`,
    {
      json: {
        version: '1',
        takes: ['apply', 'agent'],
        knows: [...relayAbilities],
        variables: {},
        start: '1',
      },
    },
    { supersede: true },
  );
  void carryOut(played, node).catch(() => undefined);
  return played;
};

const carryOut = async (played: PlayedNode, node: string): Promise<void> => {
  const { client } = played;
  for await (const event of client.subscribe(`nodes/${node}/orders/*/*`)) {
    if (event.kind !== 'future') continue;
    const key = `${event.key}/result`;
    await client.declare(key).catch(() => undefined);
    if (played.fails === 'never') continue;
    const result =
      played.fails === undefined
        ? { outcome: 'changed', runs: [] }
        : { outcome: 'failed', cause: played.fails, runs: [] };
    await client.resolve(key, { json: result }).catch(() => undefined);
  }
};
