/** Performs the actions that the page requests, with the viewer's identity. */
import type { Client } from '../../../client/index.ts';
import {
  forgetNodes,
  NodeHasValuesError,
  planTexts,
  releaseTurn,
  RequestWarnings,
  turnsHeldBy,
  UnseenWarningsError,
} from '../../../orchestration/operations/index.ts';
import type { OperationContext, StoreClient } from '../../../orchestration/operations/index.ts';
import { parsePrincipal } from '../../../protocol/scopes/index.ts';
import { visible, type ActionOutcome, type ActionRequest } from '../../models/index.ts';
import { clusterNameKey, clusterNameLengthMax } from '../history/records.ts';
import { removeNote, writeNote } from '../incidents/note-writes.ts';
import type { PlansSnapshot } from '../views/plans-snapshot.ts';
import type { Snapshot } from '../views/snapshot.ts';
import {
  answerAction,
  cancelAction,
  rethrowWithMessages,
  rerunAction,
  resumeAction,
  runAction,
} from './plan-actions.ts';
import { pauseAction } from './rerun-actions.ts';
import { scheduleAction } from './schedule-actions.ts';

/** The viewer's connection and identity, with which an action is performed. */
export interface ActingViewer {
  readonly client: StoreClient & Pick<Client, 'drainServer' | 'revoke' | 'restore' | 'resolve' | 'delete'>;
  /** As `realm:name`. */
  readonly principal: string;
  /** What the viewer sees. */
  readonly snapshot: Snapshot;
  /** Cluster time. */
  nowMs(): number;
}

const timeoutMs = 30_000;
const reasonLengthMax = 500;

/** Rejects if the action failed. With `seenWarnings`, any other warning keeps a run from starting, and a node from being forgotten. */
export const performAction = async (
  actor: ActingViewer,
  plans: PlansSnapshot,
  request: ActionRequest,
  seenWarnings?: readonly string[],
): Promise<ActionOutcome> => {
  // The page has received its texts with invisible characters escaped.
  const warnings = new RequestWarnings(seenWarnings && ((text) => seenWarnings.includes(visible(text))));
  // The dashboard starts no plan from a file, so its plan source is empty.
  const context = warnings.contextFrom({
    client: actor.client,
    timeoutMs,
    source: planTexts({}),
    now: () => actor.nowMs(),
  });
  try {
    const outcome = await perform(actor, context, plans, request);
    return { ...(typeof outcome === 'string' ? { text: outcome } : outcome), ...warnings.fields };
  } catch (error) {
    if (!(error instanceof UnseenWarningsError)) throw error;
    return {
      text: 'Nothing was done. Read the warning, then confirm again.',
      isHeld: true,
      ...warnings.fields,
    };
  }
};

/** Returns the outcome, or just its message if there is no new run to open. */
const perform = async (
  actor: ActingViewer,
  context: OperationContext,
  plans: PlansSnapshot,
  request: ActionRequest,
): Promise<ActionOutcome | string> => {
  const { client } = actor;
  switch (request.name) {
    case 'drain': {
      const { agents, graceMs } = await client.drainServer(request.server, { timeoutMs });
      return agents === 0
        ? 'The server is drained. It had no agents.'
        : `The server is draining: its ${agents} agents will move within ${Math.ceil(graceMs / 1000)} s.`;
    }
    case 'end-drain':
      await client.drainServer(request.server, { end: true, timeoutMs });
      return 'The server accepts agents again.';
    case 'revoke': {
      const principal = parsePrincipal(request.principal);
      if (principal === undefined) throw new Error(`${request.principal} is not a valid principal`);
      await client.revoke({ kind: 'principal', ...principal }, { timeoutMs });
      return `Revoked access for ${request.principal}.`;
    }
    case 'restore': {
      const principal = parsePrincipal(request.principal);
      if (principal === undefined) throw new Error(`${request.principal} is not a valid principal`);
      await client.restore({ kind: 'principal', ...principal }, { timeoutMs });
      return `Restored access for ${request.principal}.`;
    }
    case 'rerun':
      return rerunAction(context, request);
    case 'forget':
      return forgetAction(context, request);
    case 'release':
      return releaseAction(context, request);
    case 'run':
      return runAction(context, request.nodes);
    case 'cancel':
      return cancelAction(context, plans, request.run);
    case 'resume':
      return resumeAction(context, plans, request.run);
    case 'pause-schedule':
    case 'resume-schedule':
    case 'remove-schedule':
    case 'run-schedule':
      return scheduleAction(context, request);
    case 'pause-reruns':
    case 'unpause-reruns':
    case 'resume-reruns':
      return pauseAction(context, request);
    case 'note':
      return writeNote(actor, request);
    case 'take-back-note':
      return removeNote(actor, request.incident);
    case 'name-cluster': {
      const name = request.text.trim();
      if (name === '' || name.length > clusterNameLengthMax || name.includes('\n'))
        throw new Error(`The name must have 1 to ${clusterNameLengthMax} characters, on one line.`);
      await client.resolve(clusterNameKey, name, { supersede: true, timeoutMs });
      return `The cluster is now named ${name}.`;
    }
    case 'approve':
    case 'refuse':
      return answerAction(context, plans, request);
    default:
      return request satisfies never;
  }
};

const releaseAction = async (
  context: OperationContext,
  { turn, node, reason: typedReason }: Extract<ActionRequest, { readonly name: 'release' }>,
): Promise<string> => {
  const reason = typedReason.trim();
  if (reason.length > reasonLengthMax)
    throw new Error(
      `Nothing was done. The reason has ${reason.length} characters, and the limit is ${reasonLengthMax}.`,
    );
  if (reason === '') throw new Error('Enter a reason. It will be visible to everyone.');
  const alreadyReleased = `${node} no longer holds turn ${turn}, so nothing was released.`;
  // `kept` releases the turn only if the node holds it without using it.
  await releaseTurn(context, { turn, node, reason, when: 'kept' }).catch(
    rethrowWithMessages({ not_found: alreadyReleased, turn_in_use: alreadyReleased }),
  );
  return `Released turn ${turn} on ${node}.`;
};

const forgetAction = async (
  context: OperationContext,
  { node, values }: Extract<ActionRequest, { readonly name: 'forget' }>,
): Promise<ActionOutcome | string> => {
  try {
    const turns = await turnsHeldBy(context, node);
    const keys = await forgetNodes(context, [node], values);
    const released = turns.map((turn) => ` Its turn ${turn} was released.`).join('');
    if (keys.length === 0) return `The records of ${node} were deleted.${released}`;
    return values === 'delete'
      ? `The records and values of ${node} were deleted.${released}`
      : `The records of ${node} were deleted, and its values were kept.${released}`;
  } catch (error) {
    if (error instanceof NodeHasValuesError)
      return {
        text: `Nothing was deleted. ${node} has published values, which other nodes would keep using: ${error.keysText}`,
        isHeld: true,
      };
    return rethrowWithMessages({ node_connected: `${node} is connected again, so it cannot be forgotten.` })(
      error,
    );
  }
};
