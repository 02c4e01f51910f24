/** Positions the nodes and arcs of a drawing: as the net specifies, or else in layers from left to right. */
import { graphlib, layout } from '@dagrejs/dagre';
import { NetError } from '../net.ts';
import type { Net, Position } from '../net.ts';

/** Nobody reads a larger drawing, and the layout would take minutes. */
export const drawnNodesMax = 1500;

export const nodeSize = 36;

export interface DrawnArc {
  readonly source: string;
  readonly target: string;
  readonly weight: number;
  /** The transition gives back what it takes: one line with two heads. */
  readonly isBothWays: boolean;
  /** From the border of one node to the border of the other, so that the head of an arrow is seen. */
  readonly points: readonly Position[];
}

export interface Drawing {
  readonly positions: ReadonlyMap<string, Position>;
  readonly arcs: readonly DrawnArc[];
}

/** A Petri net's places are drawn as circles, and its transitions as squares. */
type Shape = 'circle' | 'square';

type ArcEnds = Omit<DrawnArc, 'points'>;

/** Two opposite arcs of the same weight are drawn as one. */
const joinOppositeArcs = ({ arcs }: Net): ArcEnds[] => {
  const ends = new Map<string, ArcEnds>();
  const nameOf = (source: string, target: string, weight: number): string =>
    JSON.stringify([source, target, weight]);
  for (const { source, target, weight } of arcs) {
    const opposite = nameOf(target, source, weight);
    const other = ends.get(opposite);
    if (other !== undefined && !other.isBothWays) ends.set(opposite, { ...other, isBothWays: true });
    else ends.set(nameOf(source, target, weight), { source, target, weight, isBothWays: false });
  }
  return [...ends.values()];
};

/** The positions from the net's file. Undefined unless each node has a distinct one: some tools write the same position for all. */
const ownPositions = (net: Net): Map<string, Position> | undefined => {
  const nodes = [...net.places, ...net.transitions];
  const positions = new Map<string, Position>();
  const distinctPoints = new Set<string>();
  for (const { id, position } of nodes) {
    if (position === undefined) return undefined;
    positions.set(id, position);
    distinctPoints.add(`${position.x} ${position.y}`);
  }
  return distinctPoints.size === nodes.length ? positions : undefined;
};

/** Each node is laid out as a box that also has space for the label under it. */
const label = { charactersMax: 24, characterWidth: 6.5, height: 18 };

const boxWidth = (name: string): number =>
  Math.max(nodeSize, Math.min(name.length, label.charactersMax) * label.characterWidth);

const inLayers = (net: Net, arcs: readonly ArcEnds[], places: ReadonlySet<string>): Drawing => {
  const graph = new graphlib.Graph({ multigraph: true });
  graph.setGraph({ rankdir: 'LR', nodesep: 32, ranksep: 36 });
  for (const { id, name } of [...net.places, ...net.transitions])
    graph.setNode(id, { width: boxWidth(name), height: nodeSize + label.height });
  for (const [index, { source, target }] of arcs.entries()) graph.setEdge(source, target, {}, String(index));
  layout(graph);
  const positions = new Map<string, Position>();
  for (const id of graph.nodes()) {
    const { x, y } = graph.node(id) as Position;
    positions.set(id, { x, y });
  }
  return {
    positions,
    arcs: arcs.map((arc, index) => {
      const edge = graph.edge(arc.source, arc.target, String(index)) as { readonly points: Position[] };
      // Drop dagre's end points: they touch the boxes, which are larger than the drawn nodes.
      const bends = edge.points.slice(1, -1).map(({ x, y }) => ({ x, y }));
      return { ...arc, points: pointsOfArc(positions, arc, bends, places) };
    }),
  };
};

/** The point just outside a node's border, on the line from its centre towards another point. */
const borderPoint = (centre: Position, towards: Position, shape: Shape): Position => {
  const dx = towards.x - centre.x;
  const dy = towards.y - centre.y;
  // The radius (for a square, half the side) at which the shape would touch the other point.
  const radiusToPoint = shape === 'circle' ? Math.hypot(dx, dy) : Math.max(Math.abs(dx), Math.abs(dy));
  const borderRadius = nodeSize / 2 + 1;
  const scale = radiusToPoint === 0 ? 0 : borderRadius / radiusToPoint;
  return { x: centre.x + dx * scale, y: centre.y + dy * scale };
};

const pointsOfArc = (
  positions: ReadonlyMap<string, Position>,
  { source, target }: ArcEnds,
  bends: readonly Position[],
  places: ReadonlySet<string>,
): readonly Position[] => {
  const shapeOf = (id: string): Shape => (places.has(id) ? 'circle' : 'square');
  const origin = { x: 0, y: 0 };
  const sourceCentre = positions.get(source) ?? origin;
  const targetCentre = positions.get(target) ?? origin;
  return [
    borderPoint(sourceCentre, bends[0] ?? targetCentre, shapeOf(source)),
    ...bends,
    borderPoint(targetCentre, bends.at(-1) ?? sourceCentre, shapeOf(target)),
  ];
};

export const drawingOf = (net: Net): Drawing => {
  const nodes = net.places.length + net.transitions.length;
  if (nodes > drawnNodesMax)
    throw new NetError(`the net has ${nodes} nodes, too many for a drawing: the limit is ${drawnNodesMax}`);
  const arcs = joinOppositeArcs(net);
  const positions = ownPositions(net);
  const places = new Set(net.places.map(({ id }) => id));
  if (positions === undefined) return inLayers(net, arcs, places);
  return {
    positions,
    arcs: arcs.map((arc) => ({ ...arc, points: pointsOfArc(positions, arc, [], places) })),
  };
};
