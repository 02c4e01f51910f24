/** Does what a page asks for, as the viewer. */
import type { Client } from '../../../client/index.ts';
import {
  connectionKey,
  hasTurn,
  isOwnRecord,
  lineFor,
  nameOf,
  turnTrouble,
} from '../../../orchestration/waits/index.ts';
import { parsePrincipal } from '../../../protocol/scopes/index.ts';
import { revokeTurn, turnKey } from '../../../protocol/waiting/index.ts';
import type { ActionRequest } from '../../models/index.ts';
import { futuresOf, type Surveying } from '../facts/survey.ts';
import { clusterNameKey, clusterNameLengthMax, noteKey } from '../history/records.ts';
import type { PlansPicture } from '../views/plans-picture.ts';
import { answerStep, cancelRun, rerunNode, resumeRun, runAgents, type PlanActor } from './plan-actions.ts';

export interface Actor extends PlanActor {
  readonly client: PlanActor['client'] &
    Surveying &
    Pick<Client, 'drainServer' | 'revoke' | 'restore' | 'delete' | 'batch'>;
}

const timeoutMs = 30_000;
const noteLengthMax = 500;

/** What was done, as a sentence. Rejects if it was not done. */
export const act = async (actor: Actor, plans: PlansPicture, request: ActionRequest): Promise<string> => {
  const { client } = actor;
  switch (request.name) {
    case 'drain': {
      const { agents, graceMs } = await client.drainServer(request.server, { timeoutMs });
      return agents === 0
        ? 'The server is drained. It had no agents.'
        : `The server is being drained: its ${agents} agents leave within ${Math.ceil(graceMs / 1000)} s.`;
    }
    case 'end-drain':
      await client.drainServer(request.server, { end: true, timeoutMs });
      return 'The server takes agents again.';
    case 'revoke': {
      const principal = parsePrincipal(request.principal);
      if (principal === undefined) throw new Error(`${request.principal} is no principal`);
      await client.revoke({ kind: 'principal', ...principal }, { timeoutMs });
      return `${request.principal} is revoked.`;
    }
    case 'restore': {
      const principal = parsePrincipal(request.principal);
      if (principal === undefined) throw new Error(`${request.principal} is no principal`);
      await client.restore({ kind: 'principal', ...principal }, { timeoutMs });
      return `${request.principal} has its access again.`;
    }
    case 'rerun':
      return rerunNode(actor, plans, request);
    case 'forget':
      return forgetNode(client, request.node);
    case 'release':
      return releaseTurn(client, request);
    case 'run':
      return runAgents(actor, request.nodes);
    case 'cancel':
      return cancelRun(actor, plans, request.run);
    case 'resume':
      return resumeRun(actor, plans, request.run);
    case 'note': {
      const { incident, isOnIt, text, forMs } = request;
      const value = {
        isOnIt,
        text: text.trim().slice(0, noteLengthMax),
        ...(forMs > 0 && { snoozedUntilMs: Math.round(actor.nowMs()) + forMs }),
      };
      const key = noteKey(incident, nameOf(actor.principal));
      await client.resolve(key, { json: value }, { supersede: true, timeoutMs });
      return forMs > 0 ? 'It is snoozed, for everybody.' : 'Everybody can see it now.';
    }
    case 'take-back-note':
      await client.delete(noteKey(request.incident, nameOf(actor.principal)), { timeoutMs });
      return 'What you had said is gone.';
    case 'name-cluster': {
      const name = request.text.trim();
      if (name === '' || name.length > clusterNameLengthMax)
        throw new Error(`A name has 1 to ${clusterNameLengthMax} characters.`);
      await client.resolve(clusterNameKey, name, { supersede: true, timeoutMs });
      return `The cluster is called ${name}.`;
    }
    case 'approve':
    case 'refuse':
      return answerStep(actor, plans, request);
    default:
      return request satisfies never;
  }
};

const releaseTurn = async (
  client: Actor['client'],
  { turn, node, reason }: Extract<ActionRequest, { readonly name: 'release' }>,
): Promise<string> => {
  if (reason.trim() === '') throw new Error('Give a reason, which everyone can see.');
  const [holder] = lineFor(turn, await futuresOf(client, `${turnKey(node, turn)}/*`));
  if (holder === undefined || !hasTurn(holder) || turnTrouble(holder) === undefined)
    throw new Error(`${node} no longer keeps its turn of ${turn}, so nothing was released.`);
  await client.batch(revokeTurn(holder.futures, reason.trim().slice(0, noteLengthMax)), { timeoutMs });
  return `The turn of ${node} is released.`;
};

const forgetNode = async (client: Actor['client'], node: string): Promise<string> => {
  const futures = await futuresOf(client, `nodes/${node}/**`);
  const connection = futures.find(({ key }) => key === connectionKey(node));
  if (connection?.state === 'pending' && connection.producerGoneSinceMs === undefined)
    throw new Error(`${node} is there again, so it can’t be forgotten.`);
  for (const { key } of futures) if (isOwnRecord(key)) await client.delete(key, { timeoutMs });
  return `${node} is forgotten.`;
};
