/** Restores divide a history into eras, one for each cluster. The first is era 0. */
import { recordsOf, type History, type HistoryRestore } from './records.ts';

export class Eras {
  /** Restore number `n` ends era `n`. */
  readonly restores: readonly HistoryRestore[];

  constructor(history: History) {
    this.restores = recordsOf(history, 'restore').sort((a, b) => a.lostMs - b.lostMs);
  }

  get last(): number {
    return this.restores.length;
  }

  /** The first era whose cluster can have received a request. */
  ofCall(callMs: number): number {
    return this.restores.filter(({ lostMs }) => lostMs < callMs).length;
  }

  /** The era whose cluster has answered; undefined if the request was open during a restore, so that either may have. */
  ofAnswer({
    callMs,
    returnMs = Infinity,
  }: {
    readonly callMs: number;
    readonly returnMs?: number | undefined;
  }): number | undefined {
    const era = this.ofCall(callMs);
    return returnMs < (this.restores[era]?.startMs ?? Infinity) ? era : undefined;
  }

  ofCluster(clusterId: string | undefined): number {
    return this.restores.findIndex((restore) => restore.clusterId === clusterId) + 1;
  }
}
