/** Names nodes in messages. */
import { escapeForTerminal } from '../../../lib/text/index.ts';

/** More names than this are only counted. */
export const namedMax = 5;

export const nodeNamesText = (nodes: ReadonlySet<string>): string => {
  const named = [...nodes].slice(0, namedMax).map((node) => escapeForTerminal(node));
  const more = nodes.size - named.length;
  return `${named.join(', ')}${more > 0 ? ` and ${more} more` : ''}`;
};
