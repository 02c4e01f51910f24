import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { Deadlocks } from '../../../src/orchestration/waits/deadlocks.ts';
import { Dependencies, labels } from '../../../src/orchestration/waits/dependencies.ts';
import { updateLabels } from '../../../src/orchestration/waits/live-labels.ts';
import { runs } from './support/runs.ts';

interface Node {
  readonly needed: number;
  readonly inputs: readonly number[];
}

/** The definition: begin with nothing, and add what has enough live inputs until nothing is added. */
const liveOf = (nodes: ReadonlyMap<number, Node>): ReadonlySet<number> => {
  const live = new Set<number>();
  for (let size = -1; size < live.size;) {
    size = live.size;
    for (const [node, { needed, inputs }] of nodes) {
      if (inputs.filter((input) => live.has(input)).length >= needed) live.add(node);
    }
  }
  return live;
};

/** The definition: each node depends on all others of its deadlock, and on no other stuck node. */
const deadlocksOf = (nodes: ReadonlyMap<number, Node>, live: ReadonlySet<number>): readonly string[] => {
  const reachable = (from: number): ReadonlySet<number> => {
    const found = new Set<number>();
    const next = [from];
    for (let node = next.pop(); node !== undefined; node = next.pop()) {
      for (const input of nodes.get(node)?.inputs ?? []) {
        if (live.has(input) || found.has(input)) continue;
        found.add(input);
        next.push(input);
      }
    }
    return found.add(from);
  };
  const stuck = [...nodes.keys()].filter((node) => !live.has(node));
  const deadlocks = stuck
    .map((node) => reachable(node))
    .filter((deadlock) => [...deadlock].every((member) => reachable(member).size === deadlock.size));
  return [...new Set(deadlocks.map(written))].sort();
};

const written = (deadlock: Iterable<number>): string => [...deadlock].sort((a, b) => a - b).join(' ');

const change = fc.record({
  kind: fc.constantFrom('add', 'inputs', 'inputs', 'needed', 'remove'),
  node: fc.nat(),
  needed: fc.constantFrom(0, 1, 1, 1, 2, 3),
  inputs: fc.array(fc.nat(), { maxLength: 4 }),
});

test('labels and deadlocks that are updated incrementally equal those computed from scratch', async () => {
  let circular = 0;
  await fc.assert(
    fc.property(
      fc.array(fc.array(change, { minLength: 1, maxLength: 6 }), { maxLength: 30, size: 'max' }),
      fc.constantFrom(0, 4, 1000),
      (batches, edgesMax) => {
        const graph = new Dependencies();
        const deadlocks = new Deadlocks();
        const nodes = new Map<number, Node>();
        const nodeAt = (index: number): number => [...nodes.keys()][index % nodes.size] ?? 0;
        for (const batch of batches) {
          for (const { kind, node: index, needed, inputs: indexes } of batch) {
            if (kind === 'add' || nodes.size === 0) {
              nodes.set(graph.addNode(needed), { needed, inputs: [] });
              continue;
            }
            const node = nodeAt(index);
            const present = nodes.get(node) ?? { needed: 0, inputs: [] };
            if (kind === 'inputs') {
              const inputs = indexes.map(nodeAt);
              graph.setInputs(node, inputs);
              nodes.set(node, { ...present, inputs });
            } else if (kind === 'needed') {
              graph.setNeeded(node, needed);
              nodes.set(node, { ...present, needed });
            } else if (graph.outputsOf(node).length === 0) {
              graph.removeNode(node);
              nodes.delete(node);
            }
          }
          const found = deadlocks.update(graph, updateLabels(graph, edgesMax));
          const live = liveOf(nodes);
          expect([...nodes.keys()].filter((node) => graph.label[node] === labels.live)).toEqual(
            [...nodes.keys()].filter((node) => live.has(node)),
          );
          for (const [node, { inputs }] of nodes) expect(graph.inputsOf(node)).toEqual(inputs);
          expect(found.map(written).sort()).toEqual(deadlocksOf(nodes, live));
          if (found.some((deadlock) => deadlock.length > 2)) circular += 1;
        }
      },
    ),
    runs(150),
  );
  expect(circular).toBeGreaterThan(30);
});
