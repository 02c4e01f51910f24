/**
 * The settings for reruns: the value of `reruns/settings`, which Puppet writes from Hiera.
 *
 * A rerun is an extra Puppet run on a node (a consumer), started because something that its last run read (an input) has changed. The node
 * that changed it is the producer.
 */
import { converted, list, object, oneOf, optional, text, wholeNumber } from '../../protocol/schemas/index.ts';
import type { RecordReadResult, Schema } from '../../protocol/schemas/index.ts';
import { recordReader } from './records.ts';

export interface RerunSettings {
  /** `report` compares inputs, but starts nothing. */
  readonly mode: 'on' | 'report' | 'off';
  /** The delay between the first change and the rerun, during which further changes are merged into it. */
  readonly mergeDelayMs: number;
  readonly concurrency: number;
  /** The minimum time between the end of a node's rerun and the start of its next. */
  readonly nodeIntervalMs: number;
  /** The longest that a rerun waits for a producer to finish its Puppet run, or to publish a declared value. */
  readonly producerWaitMs: number;
  /** A change that outdates more nodes is left to regular Puppet runs. */
  readonly consumersMax: number;
  /** Once a change has made this many consumers fail, the others are not rerun for it. */
  readonly failuresMax: number;
  /** How often one node may be rerun in a chain of reruns that cause each other. */
  readonly loopRunsMax: number;
  /** Resource types, in lower case, whose exports cause a rerun only after a successful Puppet run of their producer. */
  readonly waitForSuccess: readonly string[];
}

export const defaultSettings: RerunSettings = {
  mode: 'off',
  mergeDelayMs: 2000,
  concurrency: 10,
  nodeIntervalMs: 10_000,
  producerWaitMs: 300_000,
  consumersMax: 100,
  failuresMax: 3,
  loopRunsMax: 5,
  waitForSuccess: [],
};

const duration = optional(wholeNumber(0));
const count = optional(wholeNumber(1));

const schema: Schema<RerunSettings> = converted(
  object({
    mode: oneOf(['on', 'report', 'off']),
    merge_delay_ms: duration,
    concurrency: count,
    node_interval_ms: duration,
    producer_wait_ms: duration,
    consumers_max: count,
    failures_max: count,
    loop_runs_max: count,
    wait_for_success: optional(list(text)),
  }),
  (given) => ({
    mode: given.mode,
    mergeDelayMs: given.merge_delay_ms ?? defaultSettings.mergeDelayMs,
    concurrency: given.concurrency ?? defaultSettings.concurrency,
    nodeIntervalMs: given.node_interval_ms ?? defaultSettings.nodeIntervalMs,
    producerWaitMs: given.producer_wait_ms ?? defaultSettings.producerWaitMs,
    consumersMax: given.consumers_max ?? defaultSettings.consumersMax,
    failuresMax: given.failures_max ?? defaultSettings.failuresMax,
    loopRunsMax: given.loop_runs_max ?? defaultSettings.loopRunsMax,
    waitForSuccess: (given.wait_for_success ?? []).map((type) => type.toLowerCase().replace(/^::/, '')),
  }),
);

export const readRerunSettings = (value: Uint8Array | undefined): RecordReadResult<RerunSettings> =>
  value === undefined ? { ok: true, value: defaultSettings } : recordReader('the value', schema)(value);
