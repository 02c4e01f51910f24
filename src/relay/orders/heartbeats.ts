/**
 * Times the heartbeats of a long Puppet run. They show the orchestrator that the node is merely slow: one that a change has cut off looks
 * the same until its session expires.
 */
import { autoRerunPlanName, runHeartbeatMs } from '../../orchestration/plans/model/index.ts';
import type { Operation } from '../../protocol/index.ts';
import { parseNodeKey, parseOrderKey } from '../../protocol/keys/index.ts';
import { Notifier } from '../notifier.ts';
import type { Cancel, Timers } from '../timers.ts';

/** A rerun can hang before Puppet has declared its run. */
const isRunKey = (key: string): boolean =>
  parseNodeKey(key)?.kind === 'run' || parseOrderKey(key)?.name.startsWith(`${autoRerunPlanName}.`) === true;

export class Heartbeats {
  readonly due = new Notifier();
  readonly #timers: Pick<Timers, 'every'>;
  #run: { readonly key: string; readonly cancel: Cancel } | undefined;

  constructor(timers: Pick<Timers, 'every'>, stopping: AbortSignal) {
    this.#timers = timers;
    stopping.addEventListener('abort', () => this.#run?.cancel());
  }

  onWriteCommitted({ kind, key }: Operation): void {
    if (kind === 'declare' && isRunKey(key)) this.#start(key);
    else if (key === this.#run?.key) this.#run.cancel();
  }

  #start(key: string): void {
    this.#run?.cancel();
    const { first, interval, last } = runHeartbeatMs;
    let elapsedMs = 0;
    const cancel = this.#timers.every(interval, () => {
      elapsedMs += interval;
      if (elapsedMs >= first) this.due.notify();
      if (elapsedMs >= last) cancel();
    });
    this.#run = { key, cancel };
  }
}
