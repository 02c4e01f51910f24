/** The keys of turns. `protocol/waiting/turns.ts` explains each one. */

/** `node` is the principal's name, without the realm. `turn` is one segment. */
export const turnKey = (node: string, turn: string): string => `nodes/${node}/turns/${turn}`;

export const turnGrantedKey = (node: string, turn: string): string => `${turnKey(node, turn)}/granted`;
export const turnAtWorkKey = (node: string, turn: string): string => `${turnKey(node, turn)}/at_work`;
export const turnWhyKey = (node: string, turn: string): string => `${turnKey(node, turn)}/why`;
export const turnPlanKey = (node: string, turn: string): string => `${turnKey(node, turn)}/plan`;

/** Matches all who have a turn or wait for one, and nothing else. */
export const turnsGrantedPattern = turnGrantedKey('*', '*');

/** Matches all parts of the turn of all nodes, but not what they want to do. */
export const turnPartsPattern = (turn: string): string => `${turnKey('*', turn)}/*`;

/** All that the store has of the turn, or of all turns. */
export const turnPatterns = (turn = '*'): readonly string[] => [turnKey('*', turn), turnPartsPattern(turn)];

const parts = ['granted', 'at_work', 'why', 'plan'] as const;

export interface TurnPart {
  readonly kind: 'request' | (typeof parts)[number];
  readonly node: string;
  readonly turn: string;
}

/** The reverse. Undefined for all other keys. */
export const turnPartOf = (key: string): TurnPart | undefined => {
  const [root, node = '', folder, turn = '', part, ...more] = key.split('/');
  if (root !== 'nodes' || folder !== 'turns' || turn === '' || more.length > 0) return undefined;
  if (part === undefined) return { kind: 'request', node, turn };
  const kind = parts.find((one) => one === part);
  return kind && { kind, node, turn };
};
