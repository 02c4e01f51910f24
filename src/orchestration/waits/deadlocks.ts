/**
 * Finds the deadlocks among the stuck nodes of the dependency graph.
 *
 * A node is a vertex of that graph, not a machine. `updateLabels` (`live-labels.ts`) labels it as stuck if it can never be satisfied.
 *
 * Nodes and edges are positive integers that index arrays. A node's inputs are the nodes that it depends on. The edges to them form a
 * linked list: `firstInput[node]`, then `nextInput[edge]`. `source[edge]` is the input at the other end.
 */
import { labels, type Dependencies } from './dependencies.ts';

/** No node, or no edge. */
const none = 0;

/** Stuck nodes that all depend on each other, and on no other stuck node. */
export type Deadlock = readonly number[];

/** Tracks a graph's deadlocks incrementally as its labels change. */
export class Deadlocks {
  #deadlocks: readonly Deadlock[] = [];

  /**
   * Call after every `updateLabels`, with the nodes whose condition or inputs have changed (`touched`). A new deadlock contains such a
   * node. The earlier deadlocks are searched again too, because they may now depend on another deadlock.
   */
  update(graph: Dependencies, touched: readonly number[]): readonly Deadlock[] {
    const oneNodePerDeadlock = this.#deadlocks.map((deadlock) => deadlock[0] ?? none);
    const roots = [...touched, ...oneNodePerDeadlock];
    if (roots.length > 0) this.#deadlocks = deadlocksFrom(graph, roots);
    return this.#deadlocks;
  }
}

// The special values in `visitNumber`.
const unvisited = 0;
const inFinishedComponent = 2 ** 31 - 1;

/**
 * Finds the deadlocks reachable from the roots. Tarjan's algorithm splits the stuck nodes into strongly connected components. A component
 * is a deadlock if it has no exit, which is an edge to another component. For example, in a ⇄ b → c ⇄ d, only [c, d] is a deadlock.
 *
 * The depth-first search is iterative, because a chain can have ten thousand nodes.
 */
const deadlocksFrom = (
  { nodeNumberLimit, label, firstInput, nextInput, source }: Dependencies,
  roots: readonly number[],
): readonly Deadlock[] => {
  const deadlocks: Deadlock[] = [];
  /** Each node's number in visiting order, starting at 1. */
  const visitNumber = new Int32Array(nodeNumberLimit);
  /** The lowest visiting number known in the node's component. */
  const lowLink = new Int32Array(nodeNumberLimit);
  /** Each node's first edge that the search has not followed yet. */
  const nextEdge = new Int32Array(nodeNumberLimit);
  /** 1 if an exit was found at the node, or below it in the search. */
  const hasExit = new Uint8Array(nodeNumberLimit);
  /** Each node's parent in the depth-first search. */
  const parents = new Int32Array(nodeNumberLimit);
  /** The nodes whose component is not finished. */
  const stack: number[] = [];
  let visitCount = 0;

  const enter = (node: number, parent: number): void => {
    visitCount += 1;
    visitNumber[node] = visitCount;
    lowLink[node] = visitCount;
    nextEdge[node] = firstInput[node] ?? none;
    parents[node] = parent;
    stack.push(node);
  };

  /** Returns the node at which the search continues: the edge's input if that is stuck and unvisited, otherwise `node` again. */
  const followEdge = (node: number, edge: number): number => {
    nextEdge[node] = nextInput[edge] ?? none;
    const input = source[edge] ?? none;
    if (label[input] !== labels.stuck) return node;
    const inputNumber = visitNumber[input] ?? unvisited;
    if (inputNumber === unvisited) {
      enter(input, node);
      return input;
    }
    if (inputNumber === inFinishedComponent) hasExit[node] = 1;
    else lowLink[node] = Math.min(lowLink[node] ?? 0, inputNumber);
    return node;
  };

  /** Pops the component, which is its first node and everything above that on the stack. */
  const finishComponent = (firstNode: number): void => {
    const component = stack.splice(stack.lastIndexOf(firstNode));
    for (const member of component) visitNumber[member] = inFinishedComponent;
    if (hasExit[firstNode] === 0) deadlocks.push(component);
  };

  /** Leaves a node whose edges have all been followed, and returns its parent. */
  const backtrack = (node: number): number => {
    const parent = parents[node] ?? none;
    const isFirstOfComponent = lowLink[node] === visitNumber[node];
    if (isFirstOfComponent) {
      finishComponent(node);
      // The parent is in another component, so its edge to this node is an exit.
      hasExit[parent] = 1;
    } else {
      // The parent is in the same component, and inherits what was found here.
      lowLink[parent] = Math.min(lowLink[parent] ?? 0, lowLink[node] ?? 0);
      if (hasExit[node] === 1) hasExit[parent] = 1;
    }
    return parent;
  };

  for (const root of roots) {
    if (label[root] !== labels.stuck || visitNumber[root] !== unvisited) continue;
    enter(root, none);
    let current = root;
    while (current !== none) {
      const edge = nextEdge[current] ?? none;
      current = edge === none ? backtrack(current) : followEdge(current, edge);
    }
  }
  return deadlocks;
};
