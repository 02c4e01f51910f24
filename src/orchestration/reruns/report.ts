/** Reports each node's rerun status, its inputs and their producers, as plain data. */
import { compareInput, labelOf, producerOf, sourcesOf, type Comparison } from './compare.ts';
import type { NodeState } from './node-state.ts';
import type { Input } from './records.ts';
import type { RerunStatus } from './rerun-status.ts';
import type { RerunSite } from './site.ts';
import { rerunStatuses } from './status.ts';

interface InputReport {
  readonly kind: Input['kind'];
  /** The key, the pattern, or the label of a collection or query. */
  readonly name: string;
  /** Only for a collection or query, because different ones can have the same label. */
  readonly id?: string;
  readonly state: 'current' | 'changed' | 'unknown';
  /** The first `producersNamedMax` producers, by name. */
  readonly producers: readonly string[];
  readonly producerCount: number;
}

export interface NodeReport extends Pick<RerunStatus, 'status' | 'code' | 'detail' | 'failedNodes'> {
  readonly node: string;
  /** Why it needs a rerun. */
  readonly reason?: string;
  /** The id of the rerun in progress. */
  readonly run?: string;
  /** The time of the oldest change that it is known to lack. */
  readonly outdatedSinceMs?: number;
  /** It is held by something that a person should look at. */
  readonly needsAttention: boolean;
  readonly pausedBy?: string;
  readonly inputs: readonly InputReport[];
}

/** Limits the report's size: with exported `sshkey` resources, every node is a producer for every other. */
const producersNamedMax = 20;

const stateByComparison: Readonly<Record<Comparison, InputReport['state']>> = {
  same: 'current',
  changed: 'changed',
  // Different, but the stored answer may be older than the one that the node saw.
  unconfirmed: 'unknown',
  unknown: 'unknown',
};

const alarmingCodes: ReadonlySet<RerunStatus['code']> = new Set([
  'bad_change',
  'mass_loss',
  'producer_failed',
  'loop',
  'unknown',
  'unusable',
]);

/** The sorted names of the input's producers. A source is one contribution to the input: a key, or a node's rows in PuppetDB. */
const producersOf = (site: RerunSite, input: Input): readonly string[] => {
  const producers = new Set<string>();
  for (const source of sourcesOf(site, input)) {
    const isAnonymous = source.name === '';
    const isRemoved = source.digest === 0;
    if (!isAnonymous && !isRemoved) producers.add(producerOf(source));
  }
  return [...producers].sort();
};

/** `held` means that the node is not rerun automatically. */
const statusWithoutRecordedRun: RerunStatus = {
  status: 'held',
  code: 'unrecorded',
  detail: 'it has reported no Puppet run with inputs',
};

/** Reports the `selected` nodes, or all that have inputs, sorted by name. `site` is the store's parsed data about reruns. */
export const nodeReports = (
  site: RerunSite,
  nowMs: number,
  selected?: readonly string[],
): readonly NodeReport[] => {
  const statuses = new Map<string, RerunStatus>();
  for (const [node, status] of rerunStatuses(site, nowMs)) statuses.set(node.name, status);
  // A cache, because many nodes read the same input.
  const producersByInput = new Map<string, readonly string[]>();
  const inputReport = (node: string, state: NodeState, input: Input): InputReport => {
    const producers = producersByInput.get(input.name) ?? producersOf(site, input);
    producersByInput.set(input.name, producers);
    return {
      kind: input.kind,
      name: labelOf(site, input),
      ...(input.kind === 'question' && { id: input.name }),
      state: stateByComparison[compareInput(site, node, state, input)],
      producers: producers.slice(0, producersNamedMax),
      producerCount: producers.length,
    };
  };
  const nodes = selected ?? [...statuses.keys()];
  return nodes.toSorted().map((node) => {
    const { status, code, detail, need, outdatedSinceMs, failedNodes } =
      statuses.get(node) ?? statusWithoutRecordedRun;
    const { state, pausedBy } = site.nodes.get(node) ?? {};
    // The reason for the rerun in progress, or else for the one that the node needs next.
    const reason = code === 'running' ? state?.rerun?.reason : need?.reason;
    const inputs = state?.inputs.map((input) => inputReport(node, state, input)) ?? [];
    return {
      node,
      status,
      code,
      detail,
      ...(reason !== undefined && { reason }),
      ...(failedNodes !== undefined && { failedNodes }),
      ...(code === 'running' && state?.rerun && { run: state.rerun.id }),
      ...(outdatedSinceMs !== undefined && { outdatedSinceMs }),
      // A node that fails regardless of its inputs is no matter for reruns.
      needsAttention: alarmingCodes.has(code) || (code === 'failed' && state?.broken !== undefined),
      ...(pausedBy !== undefined && { pausedBy }),
      inputs,
    };
  });
};
