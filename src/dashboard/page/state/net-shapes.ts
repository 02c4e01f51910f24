/** Geometry for drawing a net: the paths of moving tokens, and which shapes are visible. */
import type { ArcShape, NetShapes, Point } from '../../models/index.ts';

/** A transition has fired, perhaps many times at once. */
export interface Firing {
  readonly transition: string;
  readonly times: number;
}

/** Tokens on their way between a place and a transition. */
export interface Flight {
  readonly points: readonly Point[];
  readonly count: number;
  /** The place where they arrive. Absent: they go to the transition. */
  readonly into?: string;
}

/** The token movements of one firing. A `gate` arc only tests for tokens, and a `both-ways` arc takes them and puts them back. */
export const flightsOf = ({ arcs }: NetShapes, { transition, times }: Firing): readonly Flight[] =>
  arcs.flatMap(({ from, to, points, kind, weight }): readonly Flight[] => {
    const isInput = to === transition;
    const isOutput = from === transition;
    if (kind === 'gate' || (!isInput && !isOutput)) return [];
    const count = weight * times;
    const place = isOutput ? to : from;
    const pathToTransition = isOutput ? points.toReversed() : points;
    const consumed = { points: pathToTransition, count };
    const produced = { points: pathToTransition.toReversed(), count, into: place };
    if (kind === 'both-ways') return [consumed, produced];
    return [isOutput ? produced : consumed];
  });

const round = (value: number): number => Math.round(value * 10) / 10;

const svgPoint = ({ x, y }: Point): string => `${round(x)} ${round(y)}`;

/** The point at `distance` on the way to `to`, but at most halfway, so that the curves at both ends of a line do not overlap. */
const pointToward = (from: Point, to: Point, distance: number): Point => {
  const length = Math.hypot(to.x - from.x, to.y - from.y);
  const share = length === 0 ? 0 : Math.min(distance / length, 0.5);
  return { x: from.x + (to.x - from.x) * share, y: from.y + (to.y - from.y) * share };
};

/** An SVG path of straight lines with round corners. */
export const pathThrough = (points: readonly Point[], cornerRadius = 7): string => {
  let path = '';
  for (const [index, point] of points.entries()) {
    const before = points[index - 1];
    const next = points[index + 1];
    if (before === undefined) path += `M${svgPoint(point)}`;
    else if (next === undefined) path += `L${svgPoint(point)}`;
    else {
      const begin = pointToward(point, before, cornerRadius);
      const end = pointToward(point, next, cornerRadius);
      path += `L${svgPoint(begin)}Q${svgPoint(point)} ${svgPoint(end)}`;
    }
  }
  return path;
};

/** Animation keyframes: each point with its fraction of the path's length, so that a token moves at constant speed. */
export const keyframesOf = (points: readonly Point[]): readonly (Point & { readonly share: number })[] => {
  const lengths = points.map((point, index) => {
    const before = points[index - 1] ?? point;
    return Math.hypot(point.x - before.x, point.y - before.y);
  });
  const total = lengths.reduce((sum, length) => sum + length, 0);
  // If all points coincide, space the keyframes evenly.
  if (total === 0)
    return points.map((point, index) => ({ ...point, share: index / Math.max(points.length - 1, 1) }));
  let distance = 0;
  return points.map((point, index) => {
    distance += lengths[index] ?? 0;
    return { ...point, share: distance / total };
  });
};

interface Box {
  readonly left: number;
  readonly top: number;
  readonly right: number;
  readonly bottom: number;
}

/** The shapes inside the box, and the arcs whose bounding box overlaps it. */
export const shapesWithin = (
  { places, transitions, arcs }: NetShapes,
  { left, top, right, bottom }: Box,
): NetShapes => {
  const isInside = ({ at }: { readonly at: Point }): boolean =>
    at.x >= left && at.x <= right && at.y >= top && at.y <= bottom;
  const mayCross = ({ points }: ArcShape): boolean =>
    points.some(({ x }) => x >= left) &&
    points.some(({ x }) => x <= right) &&
    points.some(({ y }) => y >= top) &&
    points.some(({ y }) => y <= bottom);
  return {
    places: places.filter(isInside),
    transitions: transitions.filter(isInside),
    arcs: arcs.filter(mayCross),
  };
};
