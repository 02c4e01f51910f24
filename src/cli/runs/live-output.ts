/**
 * Streams the output of commands and scripts, with the node's name before each line. A node sends output only on request, so the
 * store holds none that is not being read.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import type { FollowedRun } from '../../orchestration/operations/index.ts';
import { printedLine } from '../../orchestration/outputs/index.ts';
import type { OutputReader } from '../../orchestration/outputs/index.ts';
import { nodeOfKey } from '../../protocol/keys/index.ts';
import { amountOfBytes, visible } from '../command/output.ts';

/** What is done sooner is shown as a whole at the end, with equal outputs together. */
const shownFromMs = 1_000;
const lookEveryMs = 250;
/** So many nodes are followed at the same time. The output of the others is shown at the end. */
const nodesMax = 100;
/** The end of the output comes with the end of the run. */
const endWithinMs = 5_000;

export class LiveOutput {
  readonly #run: FollowedRun;
  readonly #reader: OutputReader;
  readonly #print: (lines: readonly string[]) => void;
  readonly #stopped = new AbortController();
  readonly #begun = new Set<string>();
  readonly #reading = new Set<Promise<void>>();
  /** The orders whose whole output was shown. */
  readonly shown = new Set<string>();

  constructor(run: FollowedRun, reader: OutputReader, print: (lines: readonly string[]) => void) {
    this.#run = run;
    this.#reader = reader;
    this.#print = print;
  }

  /** Ends with `abort`. `clusterTime`: in milliseconds since 1970. */
  async follow(clusterTime: () => number): Promise<void> {
    const { signal } = this.#stopped;
    while (!signal.aborted) {
      for (const { order, sinceMs } of this.#run.atWork) {
        if (this.#reading.size >= nodesMax) break;
        if (this.#begun.has(order) || clusterTime() - sinceMs < shownFromMs) continue;
        this.#begun.add(order);
        const reading = this.#read(order)
          // What can't be shown now is shown at the end.
          .catch(() => undefined)
          .finally(() => this.#reading.delete(reading));
        this.#reading.add(reading);
      }
      await sleep(lookEveryMs, undefined, { signal }).catch(() => undefined);
    }
  }

  /** The run has ended. Waits for the end of what is being shown. */
  async stop(): Promise<void> {
    const late = sleep(endWithinMs, undefined, { ref: false });
    await Promise.race([Promise.all(this.#reading), late]);
  }

  abort(): void {
    this.#stopped.abort();
  }

  async #read(order: string): Promise<void> {
    const { signal } = this.#stopped;
    const node = visible(nodeOfKey(order) ?? '');
    const goesOn = (): boolean => this.#run.atWork.some((one) => one.order === order);
    for await (const { leftOut, lines, isLast } of this.#reader.lines(order, goesOn, signal)) {
      if (leftOut > 0) this.#print([`${node}: (${amountOfBytes(leftOut)} omitted)`]);
      this.#print(lines.map((line) => `${node}: ${printedLine(line)}`));
      if (isLast) this.shown.add(order);
    }
  }
}
