/**
 * The graph behind deadlock detection. A node is a condition, such as "this key gets a value", and is live if it can still come true. For
 * that it needs a number of live inputs: all for an AND, one for an OR, any k of n, or none. This class only stores the graph; the separate
 * function `updateLabels` works out which nodes are live.
 *
 * Nodes and edges are integers that index typed arrays (columns); 0 means none. A hundred thousand waits thus use a few megabytes,
 * and can be visited in a few milliseconds.
 *
 * An edge leads from an input (`source`) to the node that needs it (`target`). Each edge is in two linked lists: the inputs of its target,
 * and the outputs of its source.
 */
import assert from 'node:assert/strict';

/** What a node's label can be. */
export const labels = {
  /** The number is not in use. */
  none: 0,
  /** Enough of its inputs are live. */
  live: 1,
  /** It can't become live, whatever happens. */
  stuck: 2,
  /** Only during `updateLabels`: the node is stuck, and its condition or an input has changed. */
  listedStuck: 3,
} as const;

const initialSize = 64;
/** Columns grow by a quarter. If they doubled, half of their memory could be unused. */
const growth = 1.25;

type NodeColumn = 'needed' | 'liveInputs' | 'firstInput' | 'firstOutput';
type EdgeColumn = 'source' | 'target' | 'nextInput' | 'nextOutput' | 'previousOutput';

const grown = (column: Int32Array, size: number): Int32Array<ArrayBuffer> => {
  const larger = new Int32Array(size);
  larger.set(column);
  return larger;
};

const grownBytes = (column: Uint8Array, size: number): Uint8Array<ArrayBuffer> => {
  const larger = new Uint8Array(size);
  larger.set(column);
  return larger;
};

export class Dependencies {
  // Columns indexed by node.
  label = new Uint8Array(initialSize);
  /** A tag that the caller chooses, to distinguish kinds of nodes without the cache miss of reading an object. */
  kind = new Uint8Array(initialSize);
  /** How many of the node's inputs must be live. */
  needed = new Int32Array(initialSize);
  /** How many of the node's inputs are live. */
  liveInputs = new Int32Array(initialSize);
  /** The head of the node's list of input edges, in insertion order. */
  firstInput = new Int32Array(initialSize);
  /** The head of the node's list of output edges. */
  firstOutput = new Int32Array(initialSize);

  // Columns indexed by edge.
  source = new Int32Array(initialSize);
  target = new Int32Array(initialSize);
  /** The next edge with the same target. */
  nextInput = new Int32Array(initialSize);
  /** The next edge with the same source. */
  nextOutput = new Int32Array(initialSize);
  /** Outputs are doubly linked, because a key can have ten thousand that are removed one by one. */
  previousOutput = new Int32Array(initialSize);

  /** The nodes whose condition has changed since the last `updateLabels`. May contain duplicates. */
  changed: number[] = [];

  #nodesEnd = 1;
  /** The head of the list of removed nodes, whose numbers are reused. The list borrows `firstInput` for its links. */
  #firstFreeNode = 0;
  #edgesEnd = 1;
  /** The same for edges. This list borrows `nextInput`. */
  #firstFreeEdge = 0;

  /** The exclusive upper bound of node numbers. */
  get nodeNumberLimit(): number {
    return this.#nodesEnd;
  }

  /** A new node is stuck until the next `updateLabels`. */
  addNode(needed: number, kind = 0): number {
    const node = this.#allocateNode();
    this.label[node] = labels.stuck;
    this.kind[node] = kind;
    this.needed[node] = needed;
    this.liveInputs[node] = 0;
    this.firstInput[node] = 0;
    this.firstOutput[node] = 0;
    this.changed.push(node);
    return node;
  }

  /** The node must have no outputs. */
  removeNode(node: number): void {
    assert.equal(this.firstOutput[node], 0, `node ${node} is removed, but others depend on it`);
    this.removeInputs(node);
    this.#freeNode(node);
  }

  setNeeded(node: number, needed: number): void {
    if (this.needed[node] === needed) return;
    this.needed[node] = needed;
    this.changed.push(node);
  }

  /** Replaces all inputs of the node. A repeated input counts once per occurrence. */
  setInputs(node: number, inputs: readonly number[]): void {
    this.removeInputs(node);
    // From the last to the first, because each edge is put at the beginning of the list.
    for (let index = inputs.length - 1; index >= 0; index -= 1) this.#addEdge(inputs[index] ?? 0, node);
    this.changed.push(node);
  }

  removeInputs(node: number): void {
    let edge = this.firstInput[node] ?? 0;
    this.firstInput[node] = 0;
    this.liveInputs[node] = 0;
    while (edge !== 0) {
      const next = this.nextInput[edge] ?? 0;
      this.#removeEdge(edge);
      edge = next;
    }
  }

  inputsOf(node: number): readonly number[] {
    const inputs: number[] = [];
    for (let edge = this.firstInput[node] ?? 0; edge !== 0; edge = this.nextInput[edge] ?? 0) {
      inputs.push(this.source[edge] ?? 0);
    }
    return inputs;
  }

  outputsOf(node: number): readonly number[] {
    const outputs: number[] = [];
    for (let edge = this.firstOutput[node] ?? 0; edge !== 0; edge = this.nextOutput[edge] ?? 0) {
      outputs.push(this.target[edge] ?? 0);
    }
    return outputs;
  }

  #addEdge(source: number, target: number): void {
    const edge = this.#allocateEdge();
    this.source[edge] = source;
    this.target[edge] = target;
    // Prepend the edge to the target's inputs.
    this.nextInput[edge] = this.firstInput[target] ?? 0;
    this.firstInput[target] = edge;
    // Prepend it to the source's outputs.
    const next = this.firstOutput[source] ?? 0;
    this.nextOutput[edge] = next;
    this.previousOutput[edge] = 0;
    if (next !== 0) this.previousOutput[next] = edge;
    this.firstOutput[source] = edge;
    if (this.label[source] === labels.live) this.liveInputs[target] = (this.liveInputs[target] ?? 0) + 1;
  }

  /** Unlinks the edge only from its source's list, because all inputs of a node are removed together. */
  #removeEdge(edge: number): void {
    const next = this.nextOutput[edge] ?? 0;
    const previous = this.previousOutput[edge] ?? 0;
    if (next !== 0) this.previousOutput[next] = previous;
    if (previous === 0) this.firstOutput[this.source[edge] ?? 0] = next;
    else this.nextOutput[previous] = next;
    this.#freeEdge(edge);
  }

  #freeEdge(edge: number): void {
    this.nextInput[edge] = this.#firstFreeEdge;
    this.#firstFreeEdge = edge;
  }

  #freeNode(node: number): void {
    this.label[node] = labels.none;
    this.firstInput[node] = this.#firstFreeNode;
    this.#firstFreeNode = node;
  }

  #allocateNode(): number {
    const unused = this.#firstFreeNode;
    if (unused !== 0) {
      this.#firstFreeNode = this.firstInput[unused] ?? 0;
      return unused;
    }
    if (this.#nodesEnd === this.needed.length) {
      const size = Math.ceil(this.#nodesEnd * growth);
      const columns: readonly NodeColumn[] = ['needed', 'liveInputs', 'firstInput', 'firstOutput'];
      for (const column of columns) this[column] = grown(this[column], size);
      this.label = grownBytes(this.label, size);
      this.kind = grownBytes(this.kind, size);
    }
    this.#nodesEnd += 1;
    return this.#nodesEnd - 1;
  }

  #allocateEdge(): number {
    const unused = this.#firstFreeEdge;
    if (unused !== 0) {
      this.#firstFreeEdge = this.nextInput[unused] ?? 0;
      return unused;
    }
    if (this.#edgesEnd === this.source.length) {
      const size = Math.ceil(this.#edgesEnd * growth);
      const columns: readonly EdgeColumn[] = [
        'source',
        'target',
        'nextInput',
        'nextOutput',
        'previousOutput',
      ];
      for (const column of columns) this[column] = grown(this[column], size);
    }
    this.#edgesEnd += 1;
    return this.#edgesEnd - 1;
  }
}
