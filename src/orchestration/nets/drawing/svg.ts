/** A net as a picture: places are circles with their tokens, transitions are boxes. It follows a dark or light background. */
import type { Net, Position } from '../net.ts';
import { xmlText } from '../xml-text.ts';
import { drawingOf, nodeSize } from './layout.ts';
import type { DrawnArc } from './layout.ts';

const radius = nodeSize / 2;

/** Space around the outermost nodes, for their names. */
const margin = 48;

const nameLengthMax = 24;

/** More tokens than these are written as a number. */
const dotsMax = 5;

const style = `
  .net { font: 11px system-ui, sans-serif; fill: #1d2733; }
  .net text { paint-order: stroke; stroke: #fff; stroke-width: 3px; stroke-linejoin: round; }
  .place, .transition { fill: #fff; stroke: #35526e; stroke-width: 1.5; }
  .transition { fill: #e3ecf5; }
  .marked { fill: #fff6dc; stroke: #9a6b00; }
  .arc { fill: none; stroke: #62788e; stroke-width: 1.3; }
  .head { fill: #62788e; }
  .net .token { fill: #1d2733; stroke: none; }
  .weight { font-weight: 600; }
  @media (prefers-color-scheme: dark) {
    .net { fill: #dbe4ee; }
    .net text { stroke: #0d1117; }
    .place { fill: #17202a; stroke: #8fb1d1; }
    .transition { fill: #24374a; stroke: #8fb1d1; }
    .marked { fill: #3a2f10; stroke: #e2b84c; }
    .arc { stroke: #8a9db0; }
    .head { fill: #8a9db0; }
    .net .token { fill: #f2e3b8; }
  }`;

const round = (value: number): number => Math.round(value * 10) / 10;

/** What remains at the end of a string that was cut in the middle of a surrogate pair. */
const trailingSurrogate = /\p{Cs}$/u;

const shortened = (name: string): string =>
  name.length <= nameLengthMax ? name : `${name.slice(0, nameLengthMax - 1).replace(trailingSurrogate, '')}…`;

const origin: Position = { x: 0, y: 0 };

const midpoint = (one: Position, other: Position): Position => ({
  x: (one.x + other.x) / 2,
  y: (one.y + other.y) / 2,
});

/** SVG path data with rounded bends: each inner point is the control point of a curve that ends halfway to the next point. */
const pathThrough = (points: readonly Position[]): string => {
  const [first = origin, ...rest] = points;
  let path = `M${round(first.x)} ${round(first.y)}`;
  for (const [index, point] of rest.entries()) {
    const next = rest[index + 1];
    if (next === undefined) path += ` L${round(point.x)} ${round(point.y)}`;
    else {
      const middle = midpoint(point, next);
      path += ` Q${round(point.x)} ${round(point.y)} ${round(middle.x)} ${round(middle.y)}`;
    }
  }
  return path;
};

/** Where an arc's weight is written: at its middle bend, or halfway along a straight arc. */
const weightPosition = (points: readonly Position[]): Position => {
  const bends = points.slice(1, -1);
  const middleBend = bends[Math.floor(bends.length / 2)];
  return middleBend ?? midpoint(points[0] ?? origin, points.at(-1) ?? origin);
};

const arcOf = ({ points, weight, isBothWays }: DrawnArc): string => {
  const heads = `marker-end="url(#head)"${isBothWays ? ' marker-start="url(#head)"' : ''}`;
  const line = `<path class="arc" ${heads} d="${pathThrough(points)}"/>`;
  if (weight === 1) return line;
  const at = weightPosition(points);
  return `${line}\n<text class="weight" x="${round(at.x + 5)}" y="${round(at.y - 5)}">${weight}</text>`;
};

const tokensAt = ({ x, y }: Position, tokens: number): string => {
  if (tokens === 0) return '';
  if (tokens > dotsMax)
    return `<text class="token" text-anchor="middle" x="${round(x)}" y="${round(y + 4)}">${tokens}</text>`;
  // One dot is centred. Several form a ring that starts at the top.
  const ringRadius = tokens === 1 ? 0 : 7;
  return Array.from({ length: tokens }, (_, index) => {
    const angle = (2 * Math.PI * index) / tokens - Math.PI / 2;
    const dot = { x: round(x + ringRadius * Math.cos(angle)), y: round(y + ringRadius * Math.sin(angle)) };
    return `<circle class="token" cx="${dot.x}" cy="${dot.y}" r="3"/>`;
  }).join('');
};

const nameAt = ({ x, y }: Position, name: string): string =>
  `<text text-anchor="middle" x="${round(x)}" y="${round(y + radius + 13)}">${xmlText(shortened(name))}</text>`;

const placeAt = (at: Position, name: string, tokens: number): string => {
  const classes = tokens > 0 ? 'place marked' : 'place';
  const circle = `<circle class="${classes}" cx="${round(at.x)}" cy="${round(at.y)}" r="${radius}"/>`;
  return `<g><title>${xmlText(name)}: ${tokens}</title>${circle}${tokensAt(at, tokens)}${nameAt(at, name)}</g>`;
};

const transitionAt = (at: Position, name: string): string => {
  const box = `<rect class="transition" x="${round(at.x - radius)}" y="${round(at.y - radius)}" width="${nodeSize}" height="${nodeSize}" rx="3"/>`;
  return `<g><title>${xmlText(name)}</title>${box}${nameAt(at, name)}</g>`;
};

const viewBoxAround = (
  points: readonly Position[],
): { left: number; top: number; width: number; height: number } => {
  if (points.length === 0) return { left: 0, top: 0, width: 1, height: 1 };
  const left = points.reduce((min, { x }) => Math.min(min, x), Infinity) - margin;
  const top = points.reduce((min, { y }) => Math.min(min, y), Infinity) - margin;
  const right = points.reduce((max, { x }) => Math.max(max, x), -Infinity) + margin;
  const bottom = points.reduce((max, { y }) => Math.max(max, y), -Infinity) + margin;
  return { left: round(left), top: round(top), width: round(right - left), height: round(bottom - top) };
};

/** `marking`: the tokens to draw, by place id. Default: the initial marking. */
export const toSvg = (net: Net, marking?: ReadonlyMap<string, number>): string => {
  const { positions, arcs } = drawingOf(net);
  const allPoints = [...positions.values(), ...arcs.flatMap(({ points }) => points)];
  const { left, top, width, height } = viewBoxAround(allPoints);
  const positionOf = (id: string): Position => positions.get(id) ?? origin;
  const places = net.places.map(({ id, name, tokens: initialTokens }) => {
    const tokens = marking === undefined ? initialTokens : (marking.get(id) ?? 0);
    return placeAt(positionOf(id), name, tokens);
  });
  const transitions = net.transitions.map(({ id, name }) => transitionAt(positionOf(id), name));
  return `<svg xmlns="http://www.w3.org/2000/svg" class="net" role="img" viewBox="${left} ${top} ${width} ${height}" width="${width}" height="${height}">
<title>${xmlText(net.name)}</title>
<style>${style}
</style>
<defs><marker id="head" viewBox="0 0 8 8" refX="7" refY="4" markerWidth="7" markerHeight="7" orient="auto-start-reverse"><path class="head" d="M0 0 L8 4 L0 8 z"/></marker></defs>
${[...arcs.map(arcOf), ...places, ...transitions].join('\n')}
</svg>
`;
};
