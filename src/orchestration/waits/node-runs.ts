/** Puppet runs: what a node is doing now, the outcomes of its last Puppet runs, and the values that they read. */
import { withoutColours } from '../../lib/text/index.ts';
import { isObject } from '../../lib/values/index.ts';
import type { Future } from '../../protocol/index.ts';
import { parseNodeKey, parseTurnKey } from '../../protocol/keys/index.ts';
import type { StoredRecord } from './wait-graph.ts';

interface UsedFuture {
  readonly key: string;
  readonly generation: number;
}

export interface NodeRun {
  readonly node: string;
  readonly id: string;
  /** 'applying', 'waiting', or the outcome. */
  readonly status: string;
  /** The cause of the outcome, or what the run waits for. May be empty. */
  readonly detail: string;
  readonly changedAtMs: number;
  readonly isRunning: boolean;
  readonly used: readonly UsedFuture[];
  /** The outcome as the run wrote it. */
  readonly outcome?: RunOutcome;
}

export type RunOutcome = Readonly<Record<string, unknown>>;

const utf8 = new TextDecoder('utf-8', { fatal: true });

const outcomeOf = ({ value }: Future): RunOutcome | undefined => {
  try {
    const outcome: unknown = JSON.parse(utf8.decode(value ?? new Uint8Array()));
    return isObject(outcome) ? outcome : undefined;
  } catch {
    return undefined;
  }
};

const usedBy = ({ used }: RunOutcome): readonly UsedFuture[] => {
  if (!Array.isArray(used)) return [];
  return used.flatMap((entry: unknown) => {
    if (!isObject(entry)) return [];
    const { key, generation } = entry;
    return typeof key === 'string' && typeof generation === 'number' ? [{ key, generation }] : [];
  });
};

const stringOrEmpty = (value: unknown): string => (typeof value === 'string' ? value : '');

/** Such as 'Service[nginx] failed: timeout, and 2 more'. Undefined if no resource failed. */
const failedResourcesText = (failed: unknown): string | undefined => {
  const [first, ...others]: readonly unknown[] = Array.isArray(failed) ? failed : [];
  if (!isObject(first)) return undefined;
  const more = others.length > 0 ? `, and ${others.length} more` : '';
  return `${stringOrEmpty(first['resource'])} failed: ${stringOrEmpty(first['message'])}${more}`;
};

/** The cause of a run's outcome (format: puppet/README.md). It is derived for a stored outcome that has none. */
const causeOf = ({ cause, failed, completed, catalog }: RunOutcome): string => {
  if (typeof cause === 'string') return cause;
  const causes: string[] = [];
  if (isObject(catalog) && catalog['cached'] === 'on_failure')
    causes.push('the Puppet server sent no new catalog, so the cached catalog was applied');
  const failedResources = failedResourcesText(failed);
  if (failedResources !== undefined) causes.push(failedResources);
  if (completed === false) causes.push('the Puppet run did not finish');
  return causes.join('; ');
};

/** The key as users see it. A node waits for a turn by awaiting that turn's `granted` key. */
const awaitedName = (key: string): string => {
  const part = parseTurnKey(key);
  return part?.kind === 'granted' ? `turn ${part.turn}` : key;
};

const waitText = ({ record }: StoredRecord): string => {
  const keys = new Set(
    record.waits.flatMap((wait) =>
      wait.kind === 'sets' ? wait.sets.flat().map(awaitedName) : [wait.pattern],
    ),
  );
  const [first = '', ...others] = keys;
  return `for ${first}${others.length > 0 ? ` and ${others.length} more` : ''}`;
};

/**
 * Describes a Puppet run from its future, which is pending while Puppet runs and is then resolved with the outcome. `waiting` is the record
 * of what the run waits for, if it is blocked now.
 */
export const nodeRun = (future: Future, waiting: StoredRecord | undefined): NodeRun => {
  const part = parseNodeKey(future.key);
  const { node = '', run: id = '' } = part?.kind === 'run' ? part : {};
  const base = { node, id, changedAtMs: future.changedAtMs, used: [], detail: '' };
  switch (future.state) {
    case 'pending': {
      const isDisconnected = future.producerGoneSinceMs !== undefined;
      const detail = waiting === undefined ? '' : waitText(waiting);
      return {
        ...base,
        isRunning: true,
        status: waiting === undefined ? 'applying' : 'waiting',
        detail: isDisconnected ? 'the connection is lost' : detail,
      };
    }
    case 'rejected': {
      const { code = '', message = '' } = future.rejection ?? {};
      const status = code === 'PRODUCER_LOST' ? 'lost' : 'failed';
      return { ...base, isRunning: false, status, detail: `${code}: ${message}` };
    }
    case 'expired':
      return { ...base, isRunning: false, status: 'unknown', detail: 'the outcome has expired' };
    case 'resolved': {
      const outcome = outcomeOf(future);
      if (outcome === undefined)
        return { ...base, isRunning: false, status: 'unknown', detail: 'the outcome cannot be read' };
      // The field `outcome` is the module's conclusion. The fallback, `status`, comes from Puppet's own report.
      const status = stringOrEmpty(outcome['outcome']) || stringOrEmpty(outcome['status']) || 'unknown';
      return {
        ...base,
        isRunning: false,
        status,
        detail: withoutColours(causeOf(outcome)),
        used: usedBy(outcome),
        outcome,
      };
    }
    default:
      return future.state satisfies never;
  }
};
