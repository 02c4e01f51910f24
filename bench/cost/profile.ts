/** Summarises a processor profile or an allocation profile, by module and by function. */
import { readFileSync } from 'node:fs';
import type { HeapProfiler, Profiler, Runtime } from 'node:inspector';

type Node = Profiler.ProfileNode;

const modulePattern = /(?:build|dist)\/(?:bench\/src\/)?((?:(?:store|orchestration)\/)?\w+)\/(.*)$/;

/** The file of a function, for example 'store/writes.js', 'ws/lib/sender.js' or 'node:net'. */
const placeOf = ({ url }: Runtime.CallFrame): string =>
  modulePattern.exec(url)?.slice(1).join('/') ?? /node_modules\/(.*)$/.exec(url)?.[1] ?? url;

/** Whether a node stands for waiting. The profiler also counts that below the call that started the profile. */
const isIdle = ({ callFrame: { functionName, url } }: Node): boolean =>
  functionName === '(idle)' || (functionName === 'dispatch' && url === '');

/** A table with the shares of the time in which the main thread was busy. */
export const profileLines = (file: string, functions: number): readonly string[] => {
  const { nodes, samples = [], timeDeltas = [] } = JSON.parse(readFileSync(file, 'utf8')) as Profiler.Profile;
  const byId = new Map(nodes.map((node) => [node.id, node]));
  const parents = new Map(nodes.flatMap(({ id, children = [] }) => children.map((child) => [child, id])));
  /** The module that contains the code, or that called it. */
  const moduleOf = (node: Node): string => {
    if (node.callFrame.functionName.startsWith('(')) return node.callFrame.functionName;
    let at: Node | undefined = node;
    while (at !== undefined) {
      const module = modulePattern.exec(at.callFrame.url)?.[1];
      if (module !== undefined) return module;
      at = byId.get(parents.get(at.id) ?? -1);
    }
    return '(node)';
  };
  const modules = new Map<string, number>();
  const places = new Map<string, number>();
  let all = 0;
  for (const [index, id] of samples.entries()) {
    const node = byId.get(id);
    const time = timeDeltas[index] ?? 0;
    if (node === undefined || isIdle(node)) continue;
    const module = moduleOf(node);
    const place = `${node.callFrame.functionName || '(anonymous)'} ${placeOf(node.callFrame)}`;
    all += time;
    modules.set(module, (modules.get(module) ?? 0) + time);
    places.set(place, (places.get(place) ?? 0) + time);
  }
  const lines = (times: ReadonlyMap<string, number>, count: number): string[] =>
    [...times]
      .sort((a, b) => b[1] - a[1])
      .slice(0, count)
      .map(([name, time]) => `${((time / all) * 100).toFixed(1).padStart(6)} %  ${name}`);
  return ['by module:', ...lines(modules, 20), 'by function:', ...lines(places, functions)];
};

/** A table of the bytes per operation that were allocated on the JavaScript heap. Contents of buffers are elsewhere. */
export const heapLines = (file: string, operations: number, functions: number): readonly string[] => {
  const { head } = JSON.parse(readFileSync(file, 'utf8')) as HeapProfiler.SamplingHeapProfile;
  const modules = new Map<string, number>();
  const places = new Map<string, number>();
  let all = 0;
  const visit = (node: HeapProfiler.SamplingHeapProfileNode, callers: string): void => {
    const { callFrame, selfSize } = node;
    const module = modulePattern.exec(callFrame.url)?.[1] ?? callers;
    const place = `${callFrame.functionName || '(anonymous)'} ${placeOf(callFrame)}:${callFrame.lineNumber + 1}`;
    all += selfSize;
    modules.set(module, (modules.get(module) ?? 0) + selfSize);
    places.set(place, (places.get(place) ?? 0) + selfSize);
    for (const child of node.children) visit(child, module);
  };
  visit(head, '(node)');
  const lines = (sizes: ReadonlyMap<string, number>, count: number): string[] =>
    [...sizes]
      .sort((a, b) => b[1] - a[1])
      .slice(0, count)
      .map(([name, bytes]) => `${(bytes / operations).toFixed(0).padStart(7)}  ${name}`);
  return [
    `bytes for each operation, ${(all / operations).toFixed(0)} in all, by module:`,
    ...lines(modules, 20),
    'by function:',
    ...lines(places, functions),
  ];
};
