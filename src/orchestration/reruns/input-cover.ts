/**
 * Chooses the patterns to which the orchestrator subscribes, so that it receives the keys that nodes use and few others.
 *
 * A subscription that falls behind tests each key against each pattern. So if there are many inputs, they are replaced by fewer and
 * wider patterns: first one for all nodes, then one for each folder.
 */
import { replaceNode } from '../../protocol/keys/index.ts';

const patternsMax = 200;
const folderDepths = [4, 3, 2, 1, 0];

type Widen = (input: string) => string;

const forAllNodes: Widen = (input) => replaceNode(input, (node) => (node === '**' ? node : '*'));

const toFolder =
  (depth: number): Widen =>
  (input) => {
    const segments = forAllNodes(input).split('/');
    return (segments.length > depth ? [...segments.slice(0, depth), '**'] : segments).join('/');
  };

export interface InputCover {
  readonly patterns: ReadonlySet<string>;
  /** Whether the patterns are known to match all that this key or pattern matches. */
  readonly includes: (input: string) => boolean;
}

export const inputCoverOf = (inputs: readonly string[]): InputCover => {
  const coverBy = (widen: Widen): InputCover => {
    const patterns = new Set(inputs.map(widen));
    return { patterns, includes: (input) => patterns.has(widen(input)) };
  };
  let cover = coverBy((input) => input);
  for (const widen of [forAllNodes, ...folderDepths.map(toFolder)])
    if (cover.patterns.size > patternsMax) cover = coverBy(widen);
  return cover;
};
