/** Names nodes in messages. */
import { escapeForTerminal } from '../../../../lib/text/index.ts';
import { namesText } from '../../../../lib/values/index.ts';

/** More names than this are only counted. */
export const namedMax = 5;

export const nodeNamesText = (nodes: ReadonlySet<string>): string => {
  const named = [...nodes].slice(0, namedMax).map((node) => escapeForTerminal(node));
  return namesText(named, nodes.size);
};
