/** What to do about a value that is missing. The command, the dashboard and docs/guides/waits.md say it in these words. */
import { nameOf } from './phrases.ts';
import type { MayKnow } from './phrases.ts';
import type { Ending } from './story.ts';
import { turnAdvice, whoHoldsUp } from './turns.ts';

/** 'hidden': the reader may not know why the value is missing. */
export const adviceFor = (ending: Ending | { readonly kind: 'hidden' }, mayKnow: MayKnow): string => {
  if ('worker' in ending && ending.worker !== undefined) return 'Nothing: the value is on its way.';
  switch (ending.kind) {
    case 'circle':
      return 'Publish one of these values before the wait, in the manifest or script.';
    case 'gone':
      return `Start ${nameOf(ending.producer)}, or its relay, again: that can't be done from here. If it stays away, everybody who waits gets an error.`;
    case 'abandoned':
      return `Run ${ending.node} again. What had announced the value has ended, or has been forgotten.`;
    case 'unannounced': {
      const { nearest } = ending;
      const next = whoPublishes(ending);
      return nearest !== undefined && mayKnow(nearest)
        ? `Correct the key if ${nearest} is meant. Otherwise ${next}`
        : next.charAt(0).toUpperCase() + next.slice(1);
    }
    case 'rejected':
      return `Repair what has failed on ${ending.node}, and run it again.`;
    case 'expired':
      return `Run ${ending.node} again. The TTL must be longer than the time between two runs.`;
    case 'earlier':
      if (ending.sealedFor !== undefined)
        return `Run ${ending.node} again, with those who wait among the readers of the value.`;
      return `Run ${ending.node} again: the value is there, but the next one is awaited.`;
    case 'turn': {
      const holder = whoHoldsUp(ending.line);
      return holder === undefined ? 'Nothing: its turn comes.' : turnAdvice(holder);
    }
    case 'hidden':
      return 'Ask somebody who may see the key: the policies hide it from you.';
    case 'pattern':
      return 'Run the nodes that are to publish such values.';
    case 'announced':
    case 'resolved':
      return 'Nothing: the value is there.';
    default:
      return ending satisfies never;
  }
};

/** Begins in lower case. */
const whoPublishes = ({ node, awaySinceMs }: Extract<Ending, { kind: 'unannounced' }>): string => {
  if (node === undefined) return 'publish the value, or run the node that does.';
  return awaySinceMs === undefined
    ? `run ${node}, which is to publish the value.`
    : `start ${node}, or its relay, again: that can't be done from here. Then run it.`;
};
