/**
 * Lays out the Petri net of a plan run. Each step is a lane, with (places) and transitions on a grid:
 *
 *     column       0         1          2         3         4
 *     main row  (toCome) ┬ begins ─ (atWork) ─┬─ ends ── (done)
 *                        │           cancels  │
 *     side row           └ skips ── (leftOut) └─ fails ─ (failed)
 *
 * A gate is a dependency between steps. Its line leaves a place of the earlier step to the right, runs down one of the parallel vertical
 * tracks at the right edge, and enters the later step's `begins` from above.
 */
import type {
  ArcShape,
  Lane,
  LaneGate,
  LanePlace,
  NetShapes,
  PlaceShape,
  Point,
  TransitionShape,
} from '../../models/index.ts';

export const laneTransitions = ['begins', 'ends', 'fails', 'skips', 'cancels'] as const;
export type LaneTransition = (typeof laneTransitions)[number];

interface LaneBox {
  readonly id: string;
  readonly top: number;
}

export interface LaneDrawing extends NetShapes {
  readonly width: number;
  readonly height: number;
  readonly laneHeight: number;
  /** The space for a lane's text: on the left, or above the net on a narrow page. */
  readonly text: { readonly width: number; readonly height: number };
  readonly lanes: readonly LaneBox[];
}

const radius = 17;
const smallRadius = 12;
/** Vertical offsets from the top of a lane's net. */
const mainRow = 47;
const sideRow = mainRow + 58;
const netHeight = sideRow + 34;
const gateRow = 9;
/** Transitions are drawn as bars. */
const bar = { width: 6, height: 30 };
const smallBar = { width: 6, height: 22 };
const flatBar = { width: 18, height: 4 };

const margin = 8;
/** Between the places of the last column and the first track. */
const gapBeforeTracks = 10;
const trackWidth = 9;
/** Further parallel dependency lines share the last track. */
const tracksMax = 8;

/** Below this width, the text of a lane is above its net. */
const narrowWidth = 640;

export const shapeId = (lane: string, part: LanePlace | LaneTransition): string => `${lane}/${part}`;

/** The labels of a lane's places, which differ for an approval step (`isQuestion`). */
export const placeNames = ({ isQuestion }: Pick<Lane, 'isQuestion'>): Readonly<Record<LanePlace, string>> =>
  isQuestion
    ? { toCome: 'queued', atWork: 'asked', done: 'approved', failed: 'refused', leftOut: 'skipped' }
    : { toCome: 'queued', atWork: 'running', done: 'done', failed: 'failed', leftOut: 'skipped' };

/** The lanes that the lines from one place pass, by index: from the place's own lane to the last that depends on it. */
interface LaneSpan {
  readonly first: number;
  readonly last: number;
}

/** The span of each place at which gates start, by its shape id. */
const gateSpans = (lanes: readonly Lane[]): ReadonlyMap<string, LaneSpan> => {
  const laneIndexes = new Map(lanes.map(({ id }, index) => [id, index]));
  const spans = new Map<string, LaneSpan>();
  for (const [index, { gates }] of lanes.entries())
    for (const { step, place } of gates) {
      const first = laneIndexes.get(step);
      if (first !== undefined) spans.set(shapeId(step, place), { first, last: index });
    }
  return spans;
};

/** Assigns a track to each place at which gates start, by its shape id. Spans that do not overlap can share a track. */
const tracksOf = (lanes: readonly Lane[]): ReadonlyMap<string, number> => {
  const tracks = new Map<string, number>();
  const lastLaneByTrack: number[] = [];
  const topToBottom = [...gateSpans(lanes)].sort(([, a], [, b]) => a.first - b.first || a.last - b.last);
  for (const [source, { first, last }] of topToBottom) {
    const freeTrack = lastLaneByTrack.findIndex((lastLane) => lastLane <= first);
    const newTrack = Math.min(lastLaneByTrack.length, tracksMax - 1);
    const track = freeTrack >= 0 ? freeTrack : newTrack;
    lastLaneByTrack[track] = Math.max(lastLaneByTrack[track] ?? 0, last);
    tracks.set(source, track);
  }
  return tracks;
};

/** Returns the x of a column. */
type ColumnAt = (column: number) => number;

interface Grid {
  readonly columnAt: ColumnAt;
  /** The y at which each lane's net starts, by lane id. */
  readonly netTops: ReadonlyMap<string, number>;
  /** The x of the track for the gates that start at a place. */
  readonly trackAt: (placeId: string) => number;
}

export const laneLayout = (lanes: readonly Lane[], width: number): LaneDrawing => {
  const isNarrow = width < narrowWidth;
  const tracks = tracksOf(lanes);
  const trackCount = new Set(tracks.values()).size;
  const tracksWidth = trackWidth * trackCount + margin;
  const text = isNarrow
    ? { width: width - tracksWidth, height: 52 }
    : { width: Math.min(width * 0.34, 300), height: 0 };
  const firstColumnX = (isNarrow ? 0 : text.width) + radius + margin;
  const lastColumnX = width - tracksWidth - radius - gapBeforeTracks;
  const firstTrackX = lastColumnX + radius + gapBeforeTracks;
  const laneHeight = text.height + netHeight;
  const grid: Grid = {
    columnAt: (column) => firstColumnX + ((lastColumnX - firstColumnX) * column) / 4,
    netTops: new Map(lanes.map(({ id }, index) => [id, index * laneHeight + text.height])),
    trackAt: (placeId) => firstTrackX + (tracks.get(placeId) ?? 0) * trackWidth,
  };
  return {
    width,
    height: lanes.length * laneHeight,
    laneHeight,
    text,
    lanes: lanes.map(({ id }, index) => ({ id, top: index * laneHeight })),
    places: lanes.flatMap((lane) => placesOf(lane, grid)),
    transitions: lanes.flatMap((lane) => transitionsOf(lane, grid)),
    arcs: [
      ...lanes.flatMap((lane) => gatesInto(lane, grid)),
      ...lanes.flatMap((lane) => arcsWithin(lane, grid)),
    ],
  };
};

/** The y of each row of a lane. `cancelsY` is midway between the edges of the places above and below it. */
const rowsOf = (lane: Lane, { netTops }: Grid): Record<'gateY' | 'mainY' | 'cancelsY' | 'sideY', number> => {
  const top = netTops.get(lane.id) ?? 0;
  const mainY = top + mainRow;
  const sideY = top + sideRow;
  return { gateY: top + gateRow, mainY, cancelsY: (mainY + radius + sideY - smallRadius) / 2, sideY };
};

// From here on, offsets of 1 to 3 pixels leave a gap between a line and the shapes that it connects.

const gatesInto = (lane: Lane, grid: Grid): readonly ArcShape[] => {
  const { gateY, mainY } = rowsOf(lane, grid);
  const aboveBegins = { x: grid.columnAt(1), y: mainY - bar.height / 2 - 2 };
  const arcs: ArcShape[] = [];
  for (const gate of lane.gates) {
    const sourceTop = grid.netTops.get(gate.step);
    if (sourceTop === undefined) continue;
    const from = shapeId(gate.step, gate.place);
    const trackX = grid.trackAt(from);
    const points = [
      ...pathToTrack(gate, sourceTop, grid.columnAt, trackX),
      { x: trackX, y: gateY },
      { x: aboveBegins.x, y: gateY },
      aboveBegins,
    ];
    arcs.push({ from, to: shapeId(lane.id, 'begins'), points, kind: 'gate', weight: 1 });
  }
  return arcs;
};

/** The path from a gate's source place to its track, without crossing another place. */
const pathToTrack = (
  { place }: LaneGate,
  top: number,
  columnAt: ColumnAt,
  trackX: number,
): readonly Point[] => {
  // The failed place is in the way, so pass below it.
  if (place === 'leftOut') {
    const x = columnAt(2) + smallRadius + 2;
    const below = top + netHeight - 2;
    return [
      { x, y: top + sideRow },
      { x: x + 8, y: top + sideRow },
      { x: x + 8, y: below },
      { x: trackX, y: below },
    ];
  }
  const y = top + (place === 'done' ? mainRow : sideRow);
  const placeRadius = place === 'done' ? radius : smallRadius;
  return [
    { x: columnAt(4) + placeRadius + 1, y },
    { x: trackX, y },
  ];
};

const placesOf = (lane: Lane, grid: Grid): readonly PlaceShape[] => {
  const names = placeNames(lane);
  const { mainY, sideY } = rowsOf(lane, grid);
  const place = (part: LanePlace, row: 'main' | 'side', column: number): PlaceShape => ({
    id: shapeId(lane.id, part),
    at: { x: grid.columnAt(column), y: row === 'main' ? mainY : sideY },
    radius: row === 'main' ? radius : smallRadius,
    name: names[part],
    nameIs: row === 'main' ? 'above' : 'below',
  });
  return [
    place('toCome', 'main', 0),
    { ...place('atWork', 'main', 2), tone: lane.isQuestion ? 'waiting' : 'busy' },
    { ...place('done', 'main', 4), tone: 'good' },
    { ...place('failed', 'side', 4), tone: 'bad' },
    { ...place('leftOut', 'side', 2), tone: 'off' },
  ];
};

const transitionsOf = (lane: Lane, grid: Grid): readonly TransitionShape[] => {
  const { mainY, cancelsY, sideY } = rowsOf(lane, grid);
  const transition = (
    part: LaneTransition,
    column: number,
    y: number,
    size: typeof bar,
  ): TransitionShape => ({
    id: shapeId(lane.id, part),
    at: { x: grid.columnAt(column), y },
    ...size,
    name: transitionName(lane, part),
  });
  const begins = transition('begins', 1, mainY, bar);
  return [
    lane.atOnce === undefined ? begins : { ...begins, note: `${lane.atOnce} at a time` },
    transition('ends', 3, mainY, bar),
    transition('skips', 1, sideY, smallBar),
    transition('fails', 3, sideY, smallBar),
    transition('cancels', 2, cancelsY, flatBar),
  ];
};

const arcsWithin = (lane: Lane, grid: Grid): readonly ArcShape[] => {
  const { columnAt } = grid;
  const { mainY, cancelsY, sideY } = rowsOf(lane, grid);
  const leftOfBar = (column: number): number => columnAt(column) - bar.width / 2 - 2;
  const rightOfBar = (column: number): number => columnAt(column) + bar.width / 2;
  const leftOfPlace = (column: number, placeRadius = radius): number => columnAt(column) - placeRadius - 3;
  const rightOfPlace = (column: number): number => columnAt(column) + radius + 1;
  /** From the main row's place in this column, down to the side row's transition in the next. */
  const branchDown = (column: number): readonly Point[] => {
    const startX = rightOfPlace(column);
    const endX = leftOfBar(column + 1);
    const bendX = startX + (endX - startX) * 0.4;
    return [...horizontal(mainY, startX, bendX), ...horizontal(sideY, bendX, endX)];
  };
  type Part = LanePlace | LaneTransition;
  const arc = (from: Part, to: Part, points: readonly Point[]): ArcShape => ({
    from: shapeId(lane.id, from),
    to: shapeId(lane.id, to),
    points,
    kind: 'arc',
    weight: 1,
  });
  return [
    arc('toCome', 'skips', branchDown(0)),
    arc('atWork', 'fails', branchDown(2)),
    arc('toCome', 'begins', horizontal(mainY, rightOfPlace(0), leftOfBar(1))),
    arc('begins', 'atWork', horizontal(mainY, rightOfBar(1), leftOfPlace(2))),
    arc('atWork', 'ends', horizontal(mainY, rightOfPlace(2), leftOfBar(3))),
    arc('ends', 'done', horizontal(mainY, rightOfBar(3), leftOfPlace(4))),
    arc('skips', 'leftOut', horizontal(sideY, rightOfBar(1), leftOfPlace(2, smallRadius))),
    arc('fails', 'failed', horizontal(sideY, rightOfBar(3), leftOfPlace(4, smallRadius))),
    arc('atWork', 'cancels', vertical(columnAt(2), mainY + radius, cancelsY - 2)),
    arc('cancels', 'leftOut', vertical(columnAt(2), cancelsY + 2, sideY - smallRadius - 2)),
  ];
};

const horizontal = (y: number, fromX: number, toX: number): readonly Point[] => [
  { x: fromX, y },
  { x: toX, y },
];

const vertical = (x: number, fromY: number, toY: number): readonly Point[] => [
  { x, y: fromY },
  { x, y: toY },
];

const transitionName = ({ id, isQuestion }: Lane, part: LaneTransition): string => {
  const words: Readonly<Record<LaneTransition, string>> = isQuestion
    ? {
        begins: 'asks for approval',
        ends: 'is approved',
        fails: 'is refused',
        skips: 'is skipped',
        cancels: 'is cancelled',
      }
    : { begins: 'starts', ends: 'succeeds', fails: 'fails', skips: 'is skipped', cancels: 'is cancelled' };
  return `${id} ${words[part]}`;
};
