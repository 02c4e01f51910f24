/** What nodes are chosen by, beside their cards. All of it is stored as JSON. */
import { limits, type Future } from '../../../protocol/index.ts';
import { Fields, listOf, readJson, textOf } from './json-fields.ts';
import type { Read } from './json-fields.ts';
import type { KnownNode } from '../language/nodes.ts';
import { readNodeCard, written } from './orders.ts';

export interface Group {
  /** Each one as it could stand on a command line: a name, a pattern, or words such as `role=web and not db1`. */
  readonly nodes: readonly string[];
}

/** Newer versions may add fields, so unknown ones are ignored. */
const readGroup = (value: Uint8Array): Read<Group> =>
  readJson(value, 'the group', limits.valueBytesMax, (place, json) => ({
    nodes: new Fields(place, json).get('nodes', listOf(textOf, 1)),
  }));

/** Throws INVALID_ARGUMENT if it is too large. */
export const writeGroup = (group: Group): Uint8Array => written('group', group, readGroup);

/** What PuppetDB has answered: one of these. */
export interface ChosenNodes {
  readonly nodes?: readonly string[];
  /** Why there are none. */
  readonly problem?: string;
}

export const readChosenNodes = (value: Uint8Array): Read<ChosenNodes> =>
  readJson(value, 'the answer', limits.valueBytesMax, (place, json) => {
    const fields = new Fields(place, json);
    return { ...fields.given('nodes', listOf(textOf)), ...fields.given('problem', textOf) };
  });

/** Throws INVALID_ARGUMENT if it is too large. */
export const writeChosenNodes = (answer: ChosenNodes): Uint8Array =>
  written('answer', answer, readChosenNodes);

const readClasses = (value: Uint8Array): Read<readonly string[]> =>
  readJson(value, 'the list of classes', limits.valueBytesMax, listOf(textOf));

type Stored = Pick<Future, 'key' | 'value'>;

/** By the second part of the key, which is the name of a node or a group. What this version can't read is left out. */
const byName = <T>(
  futures: readonly Stored[],
  read: (value: Uint8Array) => Read<T>,
): ReadonlyMap<string, T> =>
  new Map(
    futures.flatMap(({ key, value }) => {
      const record = value && read(value);
      return record?.ok === true ? [[key.split('/')[1] ?? '', record.value] as const] : [];
    }),
  );

/** What all groups have, from their futures. */
export const groupsIn = (futures: readonly Stored[]): ReadonlyMap<string, readonly string[]> =>
  new Map([...byName(futures, readGroup)].map(([name, { nodes }]) => [name, nodes]));

/** The classes of all nodes, from their futures. */
export const classesIn = (futures: readonly Stored[]): ReadonlyMap<string, readonly string[]> =>
  byName(futures, readClasses);

/** All nodes, from the futures of their cards. Those that are gone have one that has expired. One that this version can't read counts as none. */
export const nodesIn = (cards: readonly (Stored & Pick<Future, 'state'>)[]): readonly KnownNode[] =>
  cards
    .filter(({ state }) => state !== 'expired')
    .map(({ key, value }) => {
      const name = key.split('/')[1] ?? '';
      const card = value && readNodeCard(value);
      return card?.ok === true ? { name, card: card.value } : { name };
    });
