/** Pausing and resuming automatic reruns: what a viewer is offered, and how it is done. */
import { deleteOperation } from '../../../client/index.ts';
import { pauseReruns, resumeReruns, type OperationContext } from '../../../orchestration/operations/index.ts';
import { rerunNodeKey, rerunPauseKey } from '../../../protocol/keys/index.ts';
import type { Action, ActionRequest } from '../../models/index.ts';
import { rethrowWithMessages } from './plan-actions.ts';
import type { Viewer } from './run-offers.ts';

export interface RerunTarget {
  /** Absent for the whole site. */
  readonly node?: string;
  readonly isPaused: boolean;
  /** Something other than a pause has stopped reruns. */
  readonly isStopped: boolean;
}

/** To end a hold is to write its record. A console's people may never do that, because a forged record would start Puppet runs. */
export const pauseOffers = (
  { rights, command }: Viewer,
  { node, isPaused, isStopped }: RerunTarget,
): readonly Action[] => {
  const nodes = node === undefined ? [] : [node];
  const where = node ?? 'the whole site';
  const mayEndHolds = rights.may('resolve', rerunNodeKey(node ?? '*'));
  const offers: Action[] = [];
  if (isPaused ? rights.may('delete', rerunPauseKey(node)) : isStopped && mayEndHolds)
    offers.push({
      request: { name: mayEndHolds ? 'resume-reruns' : 'unpause-reruns', nodes },
      label: isPaused ? 'Resume reruns' : 'End the holds',
      question: `Reruns start again on ${where}${mayEndHolds ? '. This also accepts the changes for which nodes are held, so check their reasons first' : ''}. Pauses of the site and of single nodes are independent.`,
      command: command('reruns', 'resume', ...nodes),
      isFinal: false,
    });
  if (!isPaused && rights.may('resolve', rerunPauseKey(node)))
    offers.push({
      request: { name: 'pause-reruns', nodes },
      label: 'Pause reruns',
      question: `No rerun starts on ${where} until you resume. Reruns in progress and regular Puppet runs continue.`,
      command: command('reruns', 'pause', ...nodes),
      isFinal: false,
    });
  return offers;
};

const perform = async (
  context: OperationContext,
  { name, nodes }: Extract<ActionRequest, { readonly name: `${string}-reruns` }>,
): Promise<string> => {
  const where = nodes.length === 0 ? 'the whole site' : nodes.join(', ');
  if (name === 'pause-reruns') {
    await pauseReruns(context, nodes);
    return `Reruns are paused on ${where}.`;
  }
  const pauseKeys = nodes.length === 0 ? [rerunPauseKey()] : nodes.map((node) => rerunPauseKey(node));
  if (name === 'resume-reruns') await resumeReruns(context, nodes);
  else
    await context.client.batch(
      pauseKeys.map((key) => deleteOperation(key)),
      { timeoutMs: context.timeoutMs },
    );
  return `Reruns are resumed on ${where}.`;
};

/** Returns the message for the viewer. A refusal is rethrown as 'Nothing was done: …'. */
export const pauseAction: typeof perform = (context, request) =>
  perform(context, request).catch(rethrowWithMessages(/* custom messages */ {}));
