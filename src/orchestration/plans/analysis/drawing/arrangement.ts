/**
 * Lays out a plan's Petri net, with each step in its own row. That keeps the drawing stable when the plan changes: appending a
 * step moves nothing, and inserting one moves only the rows below it.
 */
import { drawingOf, drawnNodesMax } from '../../../nets/index.ts';
import type { Net, NetArc, NetPlace, NetTransition, Position } from '../../../nets/index.ts';
import type { Plan } from '../../model/index.ts';
import { planNet } from './plan-net.ts';

/** Between two rows, and between the two parts of a row. */
const gap = 90;

/** Stands in for a step name on the elements that belong to the plan as a whole. They form the first row. */
const wholePlan = '';

/** A piece of the net that is laid out on its own. A row has two: the step's main part, named after the step, and its outcome part. */
interface Part {
  readonly places: NetPlace[];
  readonly transitions: NetTransition[];
  readonly arcs: NetArc[];
}

interface Size {
  readonly width: number;
  readonly height: number;
}

/**
 * The outcome part has the elements that report a step's outcome to later steps. These elements change when later steps do, so they are
 * drawn at the end of the row, where they move nothing else.
 */
const outcomePartName = (step: string): string => `${step}/answers`;

/** The part for an element. For example, `deploy/ok` belongs to the outcome part of the step `deploy`. */
const partNameOf = (id: string, step: string): string => {
  if (step === wholePlan) return wholePlan;
  const idWithinStep = id.slice(`${step}/`.length);
  const reportsOutcome = /^(ok|failed|ended|changed|failed itself|over)\b/.test(idWithinStep);
  return reportsOutcome ? outcomePartName(step) : step;
};

/** Splits the net into parts, by name. `steps` maps each element's id to its step. Arcs between parts do not affect the layout. */
const partsOf = (net: Net, steps: ReadonlyMap<string, string>): ReadonlyMap<string, Part> => {
  const parts = new Map<string, Part>();
  const nameOf = (id: string): string => partNameOf(id, steps.get(id) ?? wholePlan);
  const partNamed = (name: string): Part => {
    const part = parts.get(name) ?? { places: [], transitions: [], arcs: [] };
    parts.set(name, part);
    return part;
  };
  for (const place of net.places) partNamed(nameOf(place.id)).places.push(place);
  for (const transition of net.transitions) partNamed(nameOf(transition.id)).transitions.push(transition);
  for (const arc of net.arcs) {
    const name = nameOf(arc.source);
    if (name === nameOf(arc.target)) partNamed(name).arcs.push(arc);
  }
  return parts;
};

const isTooLargeToDraw = ({ places, transitions }: Part): boolean =>
  places.length + transitions.length > drawnNodesMax;

/** The position of each element, by id. `rows` are step names, from top to bottom. */
const layOutRows = (
  rows: readonly string[],
  parts: ReadonlyMap<string, Part>,
): ReadonlyMap<string, Position> => {
  const positions = new Map<string, Position>();
  /** Adds one part to `positions` with its top left at `corner`, and returns its size. */
  const addPart = (name: string, corner: Position): Size => {
    const part = parts.get(name);
    if (part === undefined) return { width: 0, height: 0 };
    const localPositions = drawingOf({ id: name, name, ...part }).positions;
    const xs = Array.from(localPositions.values(), ({ x }) => x);
    const ys = Array.from(localPositions.values(), ({ y }) => y);
    const left = Math.min(...xs);
    const top = Math.min(...ys);
    for (const [id, { x, y }] of localPositions)
      positions.set(id, { x: corner.x + x - left, y: corner.y + y - top });
    return { width: Math.max(...xs) - left, height: Math.max(...ys) - top };
  };
  let rowTop = gap;
  for (const step of rows) {
    const mainSize = addPart(step, { x: gap, y: rowTop });
    const outcomeSize = addPart(outcomePartName(step), { x: 2 * gap + mainSize.width, y: rowTop });
    rowTop += Math.max(mainSize.height, outcomeSize.height) + gap;
  }
  return positions;
};

/** Adds a position to each node of the plan's net. Returns the net unchanged if a step is too large to draw. */
export const arrangedNet = (plan: Plan, net: Net): Net => {
  const stepByElement = planNet(plan).steps;
  const parts = partsOf(net, stepByElement);
  if ([...parts.values()].some(isTooLargeToDraw)) return net;
  const positions = layOutRows(
    [wholePlan, ...plan.steps.flatMap(({ name, iteration }) => (iteration === undefined ? [name] : []))],
    parts,
  );
  const withPosition = <Node extends { readonly id: string }>(node: Node): Node => {
    const position = positions.get(node.id);
    return position === undefined ? node : { ...node, position };
  };
  return { ...net, places: net.places.map(withPosition), transitions: net.transitions.map(withPosition) };
};
