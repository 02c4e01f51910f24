/**
 * Reads a Petri net from a file in PNML, the standard XML format, and reports inconsistencies with their line numbers.
 *
 * A node is a place or a transition. PNML can split a net into pages, where a reference node (`ref`) stands for a node elsewhere. The
 * result is one flat net. Priorities and timed transitions are extensions of the PIPE editor.
 */
import { NetError, tokensMax } from '../net.ts';
import type { Net, NetArc, NetPlace, NetTransition } from '../net.ts';
import { elementsOf } from './elements.ts';
import type { ArcElement, NetElement, NodeElement } from './elements.ts';
import { textOfXml } from './text.ts';

const errorAt = ({ line }: { readonly line: number }, problem: string): NetError =>
  new NetError(`line ${line}: ${problem}`);

const standsForPlace = ({ kind }: NodeElement): boolean => kind === 'place' || kind === 'referencePlace';

/** Finds the place or transition that a reference stands for, through as many other references as there are. */
class References {
  readonly #nodes: ReadonlyMap<string, NodeElement>;
  /** Caches resolved references, so that a long chain is walked only once. */
  readonly #targets = new Map<NodeElement, NodeElement>();

  constructor(nodes: ReadonlyMap<string, NodeElement>) {
    this.#nodes = nodes;
  }

  targetOf(node: NodeElement): NodeElement {
    const visited = new Set<NodeElement>();
    let current = node;
    while (current.ref !== undefined) {
      const cachedTarget = this.#targets.get(current);
      if (cachedTarget !== undefined) {
        current = cachedTarget;
        break;
      }
      if (visited.has(current)) throw errorAt(node, `the references of ${node.id} form a cycle`);
      visited.add(current);
      const next = this.#nodes.get(current.ref);
      if (next === undefined)
        throw errorAt(current, `${current.id} refers to ${current.ref}, which does not exist`);
      if (standsForPlace(next) !== standsForPlace(current))
        throw errorAt(current, `${current.id} is a ${current.kind}, but ${current.ref} is a ${next.kind}`);
      current = next;
    }
    for (const reference of visited) this.#targets.set(reference, current);
    return current;
  }
}

const tokensOf = (place: NodeElement): number => {
  const { tokens = 0 } = place;
  if (tokens > tokensMax) throw errorAt(place, `${place.id} has ${tokens} tokens: the limit is ${tokensMax}`);
  return tokens;
};

const endOf = (
  arc: ArcElement,
  side: 'source' | 'target',
  nodes: ReadonlyMap<string, NodeElement>,
  references: References,
): NodeElement => {
  const node = nodes.get(arc[side]);
  const name = arc.id === '' ? 'the arc' : `the arc ${arc.id}`;
  if (node === undefined) throw errorAt(arc, `the ${side} of ${name} is ${arc[side]}, which does not exist`);
  if (node.page !== arc.page)
    throw errorAt(
      arc,
      `${name} and its ${side} ${node.id} are on different pages: add a reference node to the arc's page`,
    );
  return references.targetOf(node);
};

/** Returns a function that gives each arc a unique id: a second `a` becomes `a-2`, and a missing id `arc` plus its index. */
const arcIdAllocator = (nodes: ReadonlyMap<string, NodeElement>): ((idInFile: string) => string) => {
  const arcIds = new Set<string>();
  /** For each duplicate id, the last numeric suffix that was used to make it unique. */
  const lastSuffixes = new Map<string, number>();
  return (idInFile) => {
    const baseId = idInFile === '' ? `arc${arcIds.size}` : idInFile;
    let id = baseId;
    while (arcIds.has(id) || nodes.has(id)) {
      const suffix = (lastSuffixes.get(baseId) ?? 1) + 1;
      lastSuffixes.set(baseId, suffix);
      id = `${baseId}-${suffix}`;
    }
    arcIds.add(id);
    return id;
  };
};

const arcsOf = (
  element: NetElement,
  nodes: ReadonlyMap<string, NodeElement>,
  references: References,
): NetArc[] => {
  const takeId = arcIdAllocator(nodes);
  // A refined transition has been replaced by a subnet, so its arcs are dropped.
  const { refined } = element;
  const arcs =
    refined.size === 0
      ? element.arcs
      : element.arcs.filter(({ source, target }) => !refined.has(source) && !refined.has(target));
  return arcs.map((arc) => {
    const source = endOf(arc, 'source', nodes, references);
    const target = endOf(arc, 'target', nodes, references);
    if (source.kind === target.kind)
      throw errorAt(
        arc,
        `the arc ${arc.id} joins two ${source.kind}s: it must join a place and a transition`,
      );
    const { weight = 1 } = arc;
    if (weight > tokensMax)
      throw errorAt(arc, `the arc ${arc.id} has weight ${weight}: the limit is ${tokensMax}`);
    return { id: takeId(arc.id), source: source.id, target: target.id, weight };
  });
};

/** In PIPE, a transition is timed or immediate. Immediate ones fire first, the highest priority before the others. */
const priorityOf = ({ isTimed = false, priority = 0 }: NodeElement): number => (isTimed ? 0 : priority + 1);

/**
 * What the file uses to decide which transition fires first:
 * - `priorities`: its immediate transitions differ in priority. The net keeps that order.
 * - `timing only`: they do not differ, but there are also timed transitions. The net ignores that order.
 */
const precedenceIn = ({ nodes, refined }: NetElement): 'priorities' | 'timing only' | 'none' => {
  const immediatePriorities = new Set<number>();
  let hasTimed = false;
  for (const node of nodes) {
    if (node.kind !== 'transition' || refined.has(node.id)) continue;
    if (node.isTimed === true) hasTimed = true;
    else immediatePriorities.add(priorityOf(node));
    if (immediatePriorities.size > 1) return 'priorities';
  }
  return hasTimed && immediatePriorities.size > 0 ? 'timing only' : 'none';
};

const netOf = (element: NetElement): Net => {
  const nodes = new Map<string, NodeElement>();
  for (const node of element.nodes) {
    const other = nodes.get(node.id);
    if (other !== undefined) throw errorAt(node, `the id ${node.id} is already used on line ${other.line}`);
    nodes.set(node.id, node);
  }
  const references = new References(nodes);
  const precedence = precedenceIn(element);
  const places: NetPlace[] = [];
  const transitions: NetTransition[] = [];
  for (const node of element.nodes) {
    if (node.ref !== undefined) {
      // A reference adds no node. It is resolved here only to report a broken one.
      references.targetOf(node);
      continue;
    }
    if (element.refined.has(node.id)) continue;
    const { id, position } = node;
    const name = node.name === undefined || node.name === '' ? id : node.name;
    // There can be half a million nodes, so this avoids temporary objects.
    if (node.kind === 'place') {
      const tokens = tokensOf(node);
      places.push(position === undefined ? { id, name, tokens } : { id, name, tokens, position });
    } else {
      const transition = position === undefined ? { id, name } : { id, name, position };
      transitions.push(
        precedence === 'priorities' ? { ...transition, priority: priorityOf(node) } : transition,
      );
    }
  }
  const arcs = arcsOf(element, nodes, references);
  const net = { id: element.id, name: element.name ?? '', places, transitions, arcs };
  // `isUntimed` tells the caller that the file's timing was dropped.
  return precedence === 'timing only' ? { ...net, isUntimed: true } : net;
};

const listedIdsMax = 10;

/** The nets' ids for an error message, such as `"a", "b" and 3 more`. */
const idsText = (nets: readonly Net[]): string => {
  const ids = nets.slice(0, listedIdsMax).map(({ id }) => JSON.stringify(id));
  const more = nets.length > listedIdsMax ? ` and ${nets.length - listedIdsMax} more` : '';
  return `${ids.join(', ')}${more}`;
};

export interface ReadOptions {
  /** The id of the net to read where the file has several. */
  readonly net?: string;
}

export const readPnml = (bytes: Uint8Array, { net: requestedId }: ReadOptions = {}): Net => {
  const elements = elementsOf(textOfXml(bytes), requestedId);
  const nets = elements.map(netOf);
  const chosen = requestedId === undefined ? nets : nets.filter(({ id }) => id === requestedId);
  const [first] = chosen;
  if (first === undefined)
    throw new NetError(`the file has no net ${JSON.stringify(requestedId)}, only ${idsText(nets)}`);
  if (chosen.length > 1)
    throw new NetError(`the file has ${chosen.length} nets: specify one of ${idsText(nets)}`);
  return first;
};
