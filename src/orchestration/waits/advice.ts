/** What to do about a missing value. The command, the dashboard and docs/guides/waits.md use this wording. The kinds of cause are public names. */
import { principalDisplayName } from './phrases.ts';
import type { CanSeeKey } from './phrases.ts';
import type { RootCause } from './diagnosis.ts';
import { turnAdvice, blockingHolder } from './turns.ts';

/** `hidden`: the reader lacks permission to see the cause. */
export const adviceFor = (rootCause: RootCause | { readonly kind: 'hidden' }, canSee: CanSeeKey): string => {
  const isBeingProduced = 'worker' in rootCause && rootCause.worker !== undefined;
  if (isBeingProduced) return 'Nothing: the value is on its way.';
  switch (rootCause.kind) {
    case 'deadlock':
      return 'Publish one of these values before the wait, in the manifest or script.';
    case 'gone': // The producer is offline.
      return `Restart ${principalDisplayName(rootCause.producer)} or its relay, which cannot be done from here. If it stays offline, all waiting clients get an error.`;
    case 'abandoned':
      if (rootCause.awaySinceMs !== undefined)
        return `Restart ${rootCause.node} or its relay, which cannot be done from here. Then run it.`;
      return `Run ${rootCause.node} again. The process that declared the value has exited, or no longer tracks it.`;
    case 'unannounced': {
      // The key has not been declared, so it may be misspelled.
      const similarKey = rootCause.nearest;
      const advice = publishingAdvice(rootCause);
      if (similarKey !== undefined && canSee(similarKey))
        return `If you meant ${similarKey}, correct the key. Otherwise ${advice}`;
      return advice.charAt(0).toUpperCase() + advice.slice(1);
    }
    case 'rejected':
      return `Fix the failure on ${rootCause.node}, and run it again.`;
    case 'expired':
      return `Run ${rootCause.node} again. The TTL must be longer than the time between two runs.`;
    case 'earlier': // The waiting clients need a newer generation, or one that is encrypted (sealed) for them too.
      if (rootCause.sealedFor !== undefined)
        return `Run ${rootCause.node} again, with the waiting nodes among the readers of the value.`;
      return `Run ${rootCause.node} again: the value exists, but clients are waiting for its next generation.`;
    case 'turn': {
      const holder = blockingHolder(rootCause.queue);
      return holder === undefined ? 'Nothing: the node is in the queue.' : turnAdvice(holder);
    }
    case 'hidden':
      return 'Ask a user who has permission to see the key: the policies hide it from you.';
    case 'pattern':
      return 'Run the nodes that publish these values.';
    case 'announced': // Never reached: this cause always has a `worker`.
    case 'resolved':
      return 'Nothing: the value is available.';
    default:
      return rootCause satisfies never;
  }
};

/** The advice for an undeclared key. Starts in lower case, so that it can continue a sentence. */
const publishingAdvice = ({ node, awaySinceMs }: Extract<RootCause, { kind: 'unannounced' }>): string => {
  if (node === undefined) return 'publish the value, or run the node that does.';
  const isOnline = awaySinceMs === undefined;
  return isOnline
    ? `run ${node}, which should publish the value.`
    : `restart ${node} or its relay, which cannot be done from here. Then run it.`;
};
