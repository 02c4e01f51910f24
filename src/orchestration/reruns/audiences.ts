/**
 * Counts the nodes that each change has outdated, and finds what is too large for reruns.
 *
 * A change is counted by parts, because one run of a new server can export both a host key for every node and a member for two balancers.
 * Its smallest parts are rerun, for as long as they fit into `consumersMax` together. Parts of equal size are treated alike.
 */
import type { Cause } from './causes.ts';
import { findingsOf } from './findings.ts';
import { isReachable } from './puppet-runs.ts';
import type { RerunSite, SiteNode } from './site.ts';

interface Part {
  /** The `part` of its causes. */
  readonly id: number;
  readonly change: string;
  /** When the change was first noticed. */
  sinceMs: number;
  /** The nodes that it has outdated. Collecting stops once they are too many. */
  readonly nodes: Set<SiteNode>;
  /** The inputs in which it has changed a source. */
  readonly inputs: Set<Cause['input']>;
}

/** A compilation can read a change this long before the PuppetDB service does. */
const noticedWithinMs = 10_000;

/** Tells a producer's runs apart, so that a small change is not counted with a large one that regular runs are still spreading. */
const runOf = ({ source }: Cause): number => (source?.name === '' ? undefined : source?.sinceMs) ?? 0;

const partKeyOf = (cause: Cause): string => `${cause.part} ${runOf(cause)}`;

/** The nodes whose last Puppet run has applied a change or part that was noticed at this time. */
export function* nodesThatApplied(site: RerunSite, id: number, sinceMs: number): Generator<SiteNode, void> {
  for (const node of site.appliedBy.get(id) ?? []) if ((node.state?.draft.atMs ?? 0) >= sinceMs) yield node;
}

/** The part's other nodes: those that have run since, and those whose findings omit it because they list only the newest causes. */
function* otherNodes(site: RerunSite, { id, sinceMs, inputs }: Part): Generator<SiteNode, void> {
  yield* nodesThatApplied(site, id, sinceMs);
  for (const input of inputs)
    for (const name of site.inputs.get(input)?.consumers ?? []) {
      const node = site.nodes.get(name);
      if (node === undefined || !isReachable(site, node)) continue;
      const hasRunSince = (node.state?.draft.atMs ?? 0) >= sinceMs - noticedWithinMs;
      if (hasRunSince || findingsOf(site, node).changed.some((one) => one.input.name === input.name))
        yield node;
    }
}

const partsOf = (site: RerunSite, nodes: Iterable<SiteNode>): ReadonlyMap<string, Part> => {
  const { consumersMax } = site.settings;
  const parts = new Map<string, Part>();
  for (const node of nodes) {
    if (!isReachable(site, node)) continue;
    for (const cause of findingsOf(site, node).causes) {
      const { part: id, change, sinceMs, input, source } = cause;
      const key = partKeyOf(cause);
      const part = parts.get(key) ?? {
        id,
        change: `${change} ${runOf(cause)}`,
        sinceMs,
        nodes: new Set(),
        inputs: new Set(),
      };
      if (part.nodes.size > consumersMax) continue;
      parts.set(key, part);
      part.nodes.add(node);
      part.sinceMs = Math.max(part.sinceMs, sinceMs);
      if (source !== undefined) part.inputs.add(input);
    }
  }
  // Without these, reruns would start once regular runs have reached enough nodes.
  for (const part of parts.values())
    for (const node of otherNodes(site, part)) {
      if (part.nodes.size > consumersMax) break;
      part.nodes.add(node);
    }
  return parts;
};

export class Audiences {
  /** The parts that are left to regular runs, by key and by id. */
  readonly #crowded = new Set<string | number>();

  /** `nodes` must include all that are outdated. */
  constructor(site: RerunSite, nodes: Iterable<SiteNode>) {
    const { consumersMax } = site.settings;
    const partsByChangeAndSize = new Map<string, Map<number, (readonly [key: string, id: number])[]>>();
    for (const [key, part] of partsOf(site, nodes)) {
      const bySize =
        partsByChangeAndSize.get(part.change) ?? new Map<number, (readonly [string, number])[]>();
      partsByChangeAndSize.set(part.change, bySize);
      const sameSize = bySize.get(part.nodes.size) ?? [];
      bySize.set(part.nodes.size, sameSize);
      sameSize.push([key, part.id]);
    }
    for (const bySize of partsByChangeAndSize.values()) {
      let room = consumersMax;
      for (const [size, parts] of [...bySize].sort(([one], [other]) => one - other))
        if (size * parts.length <= room) room -= size * parts.length;
        else for (const [key, id] of parts) this.#crowded.add(key).add(id);
    }
  }

  isCrowded(cause: Cause): boolean {
    return this.#crowded.has(partKeyOf(cause));
  }

  /** Whether that applies to this part of any of the producer's runs. */
  wasCrowded(part: Cause['part']): boolean {
    return this.#crowded.has(part);
  }
}
