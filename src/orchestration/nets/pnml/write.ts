/**
 * Writes a Petri net as PNML, the XML format of ISO/IEC 15909-2 that ePNK, ProM, WoPeD and other tools open. The net's nodes (places and
 * transitions) keep their ids, so that an exported net can be compared with a later one.
 */
import { NetError } from '../net.ts';
import type { Net, Position } from '../net.ts';
import { drawingOf, drawnNodesMax } from '../drawing/layout.ts';
import { xmlText } from '../xml-text.ts';

/** The grammar wants XML names as ids: no space, and no digit at the beginning. */
const xmlName = (id: string): string => {
  const name = id.replaceAll(/[^\p{L}\p{N}._-]/gu, '_');
  return /^[\p{L}_]/u.test(name) ? name : `_${name}`;
};

const freeName = (preferred: string, used: ReadonlySet<string>): string => {
  let name = preferred;
  for (let count = 2; used.has(name); count += 1) name = `${preferred}-${count}`;
  return name;
};

/** Maps each id to a unique XML name. Valid ids stay as they are: `a b` and `a_b` become `a_b-2` and `a_b`. */
const xmlNamesOf = (ids: readonly string[]): ReadonlyMap<string, string> => {
  const isValid = (id: string): boolean => xmlName(id) === id;
  const names = new Map<string, string>();
  const used = new Set(ids.filter(isValid));
  for (const id of ids) {
    const name = isValid(id) ? id : freeName(xmlName(id), used);
    used.add(name);
    names.set(id, name);
  }
  return names;
};

const pnmlNamespace = 'http://www.pnml.org/version-2009/grammar/pnml';
const netType = 'http://www.pnml.org/version-2009/grammar/ptnet';

const label = (element: string, text: string | number): string =>
  `<${element}><text>${xmlText(String(text))}</text></${element}>`;

const graphics = (position: Position | undefined): string =>
  position === undefined
    ? ''
    : `<graphics><position x="${Math.round(position.x)}" y="${Math.round(position.y)}"/></graphics>`;

/** The vertical distance between an earlier drawing and the new nodes below it. */
const gap = 90;

/** The positions that the net's nodes already have, by id. */
const storedPositions = ({ places, transitions }: Net): ReadonlyMap<string, Position> => {
  const positions = new Map<string, Position>();
  for (const { id, position } of [...places, ...transitions])
    if (position !== undefined) positions.set(id, position);
  return positions;
};

/** Keeps the positions of the nodes in the earlier file. New nodes go below them, arranged as in `defaultPositions`. */
const placedLike = (
  earlier: Net,
  defaultPositions: ReadonlyMap<string, Position>,
  xmlNames: ReadonlyMap<string, string>,
): ReadonlyMap<string, Position> => {
  const earlierPositions = storedPositions(earlier);
  const positions = new Map<string, Position>();
  const newNodes: (Position & { readonly id: string })[] = [];
  for (const [id, { x, y }] of defaultPositions) {
    // The earlier net was read from a file, so its ids are XML names.
    const earlierPosition = earlierPositions.get(xmlNames.get(id) ?? id);
    if (earlierPosition === undefined) newNodes.push({ id, x, y });
    else positions.set(id, earlierPosition);
  }
  if (positions.size === 0)
    throw new NetError(
      'the earlier file has no positions for the nodes of this net: their ids must be the same',
    );
  const earlierBottom = [...earlierPositions.values()].reduce((max, { y }) => Math.max(max, y), 0);
  const newNodesTop = newNodes.reduce((min, { y }) => Math.min(min, y), Infinity);
  for (const { id, x, y } of newNodes) positions.set(id, { x, y: earlierBottom + gap + y - newNodesTop });
  return positions;
};

/** Lays the net out, unless it is too large for that. */
const positionsOf = (net: Net): ReadonlyMap<string, Position> =>
  net.places.length + net.transitions.length <= drawnNodesMax
    ? drawingOf(net).positions
    : storedPositions(net);

/** `earlier`: a previous export of the net, whose node positions are kept. */
export const writePnml = (net: Net, earlier?: Net): string => {
  const nodes = [...net.places, ...net.transitions];
  const names = xmlNamesOf([...nodes.map(({ id }) => id), ...net.arcs.map(({ id }) => id)]);
  const used = new Set(names.values());
  const xmlId = (id: string): string => xmlText(names.get(id) ?? id);
  const defaultPositions = positionsOf(net);
  const positions = earlier === undefined ? defaultPositions : placedLike(earlier, defaultPositions, names);
  const places = net.places.map(({ id, name, tokens }) => {
    const marking = tokens === 0 ? '' : label('initialMarking', tokens);
    return `      <place id="${xmlId(id)}">${label('name', name)}${graphics(positions.get(id))}${marking}</place>`;
  });
  const transitions = net.transitions.map(
    ({ id, name }) =>
      `      <transition id="${xmlId(id)}">${label('name', name)}${graphics(positions.get(id))}</transition>`,
  );
  const arcs = net.arcs.map(({ id, source, target, weight }) => {
    const inscription = weight === 1 ? '' : label('inscription', weight);
    return `      <arc id="${xmlId(id)}" source="${xmlId(source)}" target="${xmlId(target)}">${inscription}</arc>`;
  });
  return `<?xml version="1.0" encoding="UTF-8"?>
<pnml xmlns="${pnmlNamespace}">
  <net id="${freeName('net', used)}" type="${netType}">
    ${label('name', net.name)}
    <page id="${freeName('page', used)}">
${[...places, ...transitions, ...arcs].join('\n')}
    </page>
  </net>
</pnml>
`;
};
