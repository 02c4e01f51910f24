/**
 * Labels each node of the deadlock detector's graph as live or stuck, incrementally. A node here is a vertex, such as a key or a wait.
 *
 * An edge leads from its `source` (an input) to the `target` that depends on it (an output). A node is live, which means that it can still
 * be satisfied, if enough of its inputs are live. Otherwise it is stuck.
 *
 * Nodes and edges are integers that index arrays. A node's edges are linked lists, such as `firstOutput[node]` and then `nextOutput[edge]`,
 * which end with 0.
 */
import { labels } from './dependencies.ts';
import type { Dependencies } from './dependencies.ts';

// `listedStuck` exists only during an update: the node is stuck, and is already in the list `changedStuck`.
const { none: removed, live, stuck, listedStuck } = labels;

/** Beyond this many edges, searching costs more than recomputing the labels. */
const searchedEdgesMax = 1000;

const hasEnoughLiveInputs = ({ liveInputs, needed }: Dependencies, node: number): boolean =>
  (liveInputs[node] ?? 0) >= (needed[node] ?? 0);

/** A node that needs no inputs is always live. */
const needsInputs = ({ needed }: Dependencies, node: number): boolean => (needed[node] ?? 0) > 0;

/**
 * Updates the labels after the graph has changed, visiting only affected nodes. The live nodes are the least fixed point of "has
 * enough live inputs", so nodes that only support each other are stuck.
 *
 * Returns the stuck nodes whose conditions or inputs have changed. Every new deadlock contains at least one of them.
 */
export const updateLabels = (graph: Dependencies, edgesMax = searchedEdgesMax): number[] => {
  const { label, changed } = graph;
  graph.changed = [];
  // The suspects were live before their change, and may no longer be.
  const suspects = changed.filter((node) => label[node] === live && needsInputs(graph, node));
  const changedStuck: number[] = [];
  recheckStuckNodes(graph, changed, changedStuck);
  recheckSuspects(graph, suspects, edgesMax, changedStuck);
  return takeStillStuck(graph, changedStuck);
};

/** Changed nodes that were stuck become live if they now have enough live inputs, and so may their dependents. */
const recheckStuckNodes = (graph: Dependencies, changed: readonly number[], changedStuck: number[]): void => {
  const { label } = graph;
  const newlyLive: number[] = [];
  for (const node of changed) {
    if (label[node] === live || label[node] === removed) continue;
    if (hasEnoughLiveInputs(graph, node)) markLive(graph, node, newlyLive);
    else listIfStuck(graph, node, changedStuck);
  }
  propagate(graph, newlyLive, changedStuck);
};

/**
 * Suspects that have lost their support become stuck, and so may their dependents.
 *
 * Counting live inputs is not enough in a cycle. Suppose B is live because A is, and A now starts to wait for B: A has a live input, yet
 * both are stuck. So if a cycle is possible, all suspects are recomputed.
 */
const recheckSuspects = (
  graph: Dependencies,
  suspects: readonly number[],
  edgesMax: number,
  changedStuck: number[],
): void => {
  const toRelabel = mayDependOnSuspects(graph, suspects, edgesMax)
    ? suspects
    : suspects.filter((node) => !hasEnoughLiveInputs(graph, node));
  if (toRelabel.length > 0) relabel(graph, toRelabel, changedStuck);
  for (const node of toRelabel) listIfStuck(graph, node, changedStuck);
};

/** Returns the listed nodes that have not become live since, and resets their temporary label to `stuck`. */
const takeStillStuck = ({ label }: Dependencies, changedStuck: readonly number[]): number[] => {
  const stillStuck: number[] = [];
  for (const node of changedStuck) {
    if (label[node] !== listedStuck) continue;
    label[node] = stuck;
    stillStuck.push(node);
  }
  return stillStuck;
};

const markLive = ({ label }: Dependencies, node: number, newlyLive: number[]): void => {
  label[node] = live;
  newlyLive.push(node);
};

/** Puts a stuck node into the list once. */
const listIfStuck = ({ label }: Dependencies, node: number, changedStuck: number[]): void => {
  if (label[node] !== stuck) return;
  label[node] = listedStuck;
  changedStuck.push(node);
};

/** Propagates liveness from the nodes in `newlyLive` to their outputs. Newly live nodes are appended, and visited in turn. */
const propagate = (graph: Dependencies, newlyLive: number[], changedStuck: number[]): void => {
  const { label, liveInputs, firstOutput, nextOutput, target } = graph;
  for (const node of newlyLive)
    for (let edge = firstOutput[node] ?? 0; edge !== 0; edge = nextOutput[edge] ?? 0) {
      const output = target[edge] ?? 0;
      liveInputs[output] = (liveInputs[output] ?? 0) + 1;
      if (label[output] === live) continue;
      if (hasEnoughLiveInputs(graph, output)) markLive(graph, output, newlyLive);
      else listIfStuck(graph, output, changedStuck);
    }
};

/**
 * Searches the suspects' direct and indirect inputs for a suspect. Gives up and returns true after `edgesMax` edges.
 *
 * The search avoids relabelling in a common case: ten thousand clients wait for one client, which then starts to wait for something else.
 */
function mayDependOnSuspects(graph: Dependencies, suspects: readonly number[], edgesMax: number): boolean {
  const { firstInput, nextInput, source, firstOutput } = graph;
  // A suspect without outputs cannot be part of a cycle.
  const suspectsWithOutputs = new Set(suspects.filter((node) => firstOutput[node] !== 0));
  const toVisit = new Set(suspectsWithOutputs);
  let edges = 0;
  // The loop also visits the inputs that it adds.
  for (const node of toVisit) {
    for (let edge = firstInput[node] ?? 0; edge !== 0; edge = nextInput[edge] ?? 0) {
      const input = source[edge] ?? 0;
      edges += 1;
      if (edges > edgesMax || suspectsWithOutputs.has(input)) return true;
      if (needsInputs(graph, input)) toVisit.add(input);
    }
  }
  return false;
}

/** Marks the nodes and their live dependents as stuck, then restores those that still have enough live inputs. */
const relabel = (graph: Dependencies, nodes: readonly number[], changedStuck: number[]): void => {
  const { label, needed, liveInputs, firstOutput, nextOutput, target } = graph;
  const invalidated: number[] = [];
  const invalidate = (node: number): void => {
    label[node] = stuck;
    invalidated.push(node);
  };
  for (const node of nodes) if (label[node] === live) invalidate(node);
  // The loop also visits the outputs that it invalidates.
  for (const node of invalidated)
    for (let edge = firstOutput[node] ?? 0; edge !== 0; edge = nextOutput[edge] ?? 0) {
      const output = target[edge] ?? 0;
      liveInputs[output] = (liveInputs[output] ?? 0) - 1;
      if (label[output] === live && needed[output] !== 0) invalidate(output);
    }
  const newlyLive: number[] = [];
  for (const node of invalidated) if (hasEnoughLiveInputs(graph, node)) markLive(graph, node, newlyLive);
  propagate(graph, newlyLive, changedStuck);
};
