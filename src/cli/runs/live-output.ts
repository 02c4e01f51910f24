/**
 * Streams the output of commands and scripts, with the node's name before each line. A node sends output only on request, so the
 * store holds none that is not being read.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { bytesAfter } from '../../orchestration/operations/index.ts';
import { printedLine } from '../../orchestration/outputs/index.ts';
import type { OutputReader, Printed } from '../../orchestration/outputs/index.ts';
import { nodeOfKey } from '../../protocol/keys/index.ts';
import { amountOfBytes, escapeForTerminal } from '../command/output.ts';
import type { ShownRun } from './shown-run.ts';

/** Orders that finish sooner are shown at the end, with identical outputs grouped. */
const streamAfterMs = 1_000;
const pollMs = 250;
/** At most this many nodes are followed at the same time. The output of the others is shown at the end. */
const nodesMax = 100;
/** After the run has finished, the command stops reading when no node has sent anything for this long. */
const silenceMsMax = 10_000;

export class LiveOutput {
  readonly #run: ShownRun;
  readonly #reader: OutputReader;
  readonly #print: (lines: readonly string[]) => void;
  readonly #stopped = new AbortController();
  /** By order key: how many bytes have been printed, and whether the node's last chunk has arrived. */
  readonly #progress = new Map<string, Pick<Printed, 'offset' | 'isLast'>>();
  #chunksRead = 0;
  readonly #activeReads = new Set<Promise<void>>();
  /** The orders whose whole output was shown. */
  readonly fullyShownOrders = new Set<string>();

  constructor(run: ShownRun, reader: OutputReader, print: (lines: readonly string[]) => void) {
    this.#run = run;
    this.#reader = reader;
    this.#print = print;
  }

  /** Runs until `abort`. `clusterTime`: in milliseconds since 1970. */
  async follow(clusterTime: () => number): Promise<void> {
    const { signal } = this.#stopped;
    while (!signal.aborted) {
      for (const { order, sinceMs } of this.#run.runningOrders) {
        if (this.#activeReads.size >= nodesMax) break;
        const isAlreadyFollowed = this.#progress.has(order);
        if (isAlreadyFollowed) continue;
        const runningForMs = clusterTime() - sinceMs;
        if (runningForMs >= streamAfterMs) this.#startReading(order);
      }
      await sleep(pollMs, undefined, { signal }).catch(() => undefined);
    }
  }

  /** Prints the rest after the run has finished. Returns a warning for each output that is incomplete. */
  async finish(interrupted: AbortSignal): Promise<readonly string[]> {
    // Each round lasts until all reads are done, or for `silenceMsMax`. A round without a new chunk is the last.
    while (!interrupted.aborted) {
      const chunksBefore = this.#chunksRead;
      const roundTimeout = sleep(silenceMsMax, undefined, { ref: false, signal: interrupted }).catch(
        () => undefined,
      );
      await Promise.race([Promise.all(this.#activeReads), roundTimeout]);
      if (this.#chunksRead === chunksBefore) break;
    }
    const storedOrders = this.#run.liveFacts?.orders;
    const warnings: string[] = [];
    for (const [order, progress] of this.#progress) {
      const { offset: printedBytes, isLast: hasNodeSentAll } = progress;
      const missingBytes = bytesAfter(storedOrders?.get(order), printedBytes);
      if (hasNodeSentAll && missingBytes === 0) {
        this.fullyShownOrders.add(order);
        continue;
      }
      // If nothing was printed, no warning is needed: the run's final summary shows that output.
      if (printedBytes > 0) warnings.push(this.#incompleteOutputWarning(order, missingBytes, hasNodeSentAll));
    }
    return warnings;
  }

  #incompleteOutputWarning(order: string, missingBytes: number, hasNodeSentAll: boolean): string {
    const node = escapeForTerminal(nodeOfKey(order) ?? '');
    const what = missingBytes > 0 ? `lacks its last ${amountOfBytes(missingBytes)}` : 'may lack its end';
    const advice = hasNodeSentAll
      ? 'the node has lost them, and the summary shows what the result contains'
      : `fetch it with futurestore output ${this.#run.commandLineReference} ${node}`;
    return `the output of ${node} above ${what}: ${advice}`;
  }

  abort(): void {
    this.#stopped.abort();
  }

  #startReading(order: string): void {
    this.#progress.set(order, { offset: 0, isLast: false });
    const reading = this.#read(order)
      // `finish` reports what is missing.
      .catch(() => undefined)
      .finally(() => this.#activeReads.delete(reading));
    this.#activeReads.add(reading);
  }

  async #read(order: string): Promise<void> {
    const { signal } = this.#stopped;
    const node = escapeForTerminal(nodeOfKey(order) ?? '');
    const isRunning = (): boolean => this.#run.isOrderRunning(order);
    for await (const { omittedBytes, lines, ...progress } of this.#reader.lines(order, isRunning, signal)) {
      if (omittedBytes > 0) this.#print([`${node}: (${amountOfBytes(omittedBytes)} omitted)`]);
      this.#print(lines.map((line) => `${node}: ${printedLine(line)}`));
      this.#progress.set(order, progress);
      this.#chunksRead += 1;
    }
  }
}
