/**
 * The child processes that carry out orders on a simulated node. Like `src/relay/orders/carry-out.ts`, each reads its task from the order's
 * directory, writes its output and its result there, and outlives the relay.
 */
import { join } from 'node:path';
import {
  jsonText,
  withdrawnResult,
  type OrderResult,
  type Outcome,
} from '../../../src/orchestration/plans/model/index.ts';
import {
  outputName,
  runnerFiles,
  type Command,
  type Runners,
  type RunnerInput,
} from '../../../src/relay/index.ts';
import { Life, type VirtualTime } from '../clock.ts';
import type { Random } from '../random.ts';
import type { NodeDisk } from './node-disk.ts';
import { endlessCommand, safeCommand, type Work, type WorkObserver } from './work.ts';

/** Work takes at most ten times as long as one of these. */
const meanWorkMs = [150, 1000];
const meanStartMs = 20;
/** From SIGTERM to the exit. */
const meanStopMs = 100;
/** A package transaction delays the exit. */
const transactionMs = [2000, 8000] as const;
const meanPrintMs = 400;
const linesMax = 5;
const recordPrefix = 'order/';

/** An upload or a download starts no program. */
const transfer: Command = { title: 'transfer', program: '', arguments: [], environment: {} };

interface Runner {
  readonly id: string;
  readonly directory: string;
  readonly life: Life;
  work?: Work;
  isStopping?: true;
}

interface RunnerOptions {
  readonly node: string;
  readonly time: VirtualTime;
  readonly random: Random;
  readonly transactions: Random;
  readonly disk: NodeDisk;
  readonly observer: WorkObserver;
  readonly wallMs: () => number;
  readonly reboot: () => void;
}

export class NodeRunners {
  readonly #options: RunnerOptions;
  readonly #alive = new Set<Runner>();
  /** Reboots, which last until the machine is back. */
  #rebooting: Work[] = [];
  #count = 0;

  constructor(options: RunnerOptions) {
    this.#options = options;
  }

  /** For one process of the relay, which knows its own children, and others only by their files. */
  of(relay: Life): Runners {
    const children = new Map<string, Runner>();
    return {
      start: (directory) => {
        if (relay.alive) children.set(directory, this.#start(directory));
      },
      isRunning: (directory) =>
        children.get(directory)?.life.alive === true || this.#begunBy(directory) !== undefined,
      end: (directory) => {
        const runner = this.#begunBy(directory);
        if (relay.alive && runner !== undefined) this.#stop(runner, 'cancelled');
      },
      cleanUp: () => true,
      list: () => [...this.#alive].flatMap(({ work }) => work?.orders.map((order) => ({ order })) ?? []),
    };
  }

  /** Returns whether any process was running. */
  killAll(): boolean {
    const runners = [...this.#alive].filter(({ work }) => work?.isReboot !== true);
    for (const runner of runners) this.#exit(runner, 'lost');
    return runners.length > 0;
  }

  machineDown(): void {
    this.killAll();
    for (const runner of this.#alive) {
      runner.life.alive = false;
      if (runner.work !== undefined) this.#rebooting.push(runner.work);
    }
    this.#alive.clear();
  }

  machineUp(): void {
    for (const work of this.#rebooting.splice(0)) this.#finish(work, 'changed');
  }

  /** No relay may find these processes again, so only their own timeout ends them. It comes soon here. */
  directoryReplaced(): void {
    for (const work of this.#rebooting) work.isOrphan = true;
    for (const runner of this.#alive) {
      if (runner.work !== undefined) runner.work.isOrphan = true;
      this.#after(runner, 20_000, () => this.#stop(runner, 'timed_out'));
    }
  }

  #begunBy(directory: string): Runner | undefined {
    const id = this.#options.disk.read(join(directory, runnerFiles.begun));
    return [...this.#alive].find((runner) => runner.id === id);
  }

  #start(directory: string): Runner {
    const { disk, node, random } = this.#options;
    // Only the relay's records say which orders a directory is for.
    const orders = [...disk.records]
      .filter(([name, text]) => name.startsWith(recordPrefix) && text.includes(directory))
      .map(([name]) => name.slice(recordPrefix.length));
    this.#count += 1;
    const id = `runner ${this.#count} of ${node}`;
    const runner: Runner = { id, directory, life: new Life(id) };
    this.#alive.add(runner);
    this.#after(runner, random.exponential(meanStartMs), () => this.#begin(runner, orders));
    return runner;
  }

  #begin(runner: Runner, orders: readonly string[]): void {
    const { node, time, disk, random, observer, reboot, wallMs } = this.#options;
    const { directory } = runner;
    disk.write(join(directory, runnerFiles.begun), runner.id, { exclusive: true });
    const text = disk.read(join(directory, runnerFiles.task)) ?? '';
    if (text === '') return this.#exit(runner, 'lost');
    const { commands, timeoutMs, window } = JSON.parse(text) as RunnerInput;
    if (wallMs() >= (window?.endMs ?? Infinity)) {
      disk.write(join(directory, runnerFiles.ended), jsonText(withdrawnResult));
      return this.#exit(runner, 'skipped');
    }
    const [command = transfer] = commands;
    disk.makeDirectory(join(directory, outputName));
    disk.write(join(directory, outputName, '0'), '');
    const isNoop = command.would !== undefined || command.puppet?.noop === true;
    const isReboot = command.reboots === true && !isNoop;
    const work: Work = { node, orders, startedAtMs: time.nowMs, isNoop, isReboot, printed: '' };
    runner.work = work;
    observer.started(work);
    if (isReboot) return this.#after(runner, random.exponential(meanStopMs), reboot);
    this.#print(runner, work, random.whole(0, linesMax));
    this.#after(runner, timeoutMs, () => this.#stop(runner, 'timed_out'));
    if (command.title === endlessCommand && !isNoop) return;
    const fails = command.title !== safeCommand && random.chance(0.12);
    const outcome = fails
      ? 'failed'
      : command.puppet !== undefined && random.chance(0.4)
        ? 'unchanged'
        : 'changed';
    this.#after(runner, random.exponential(random.pick(meanWorkMs)), () =>
      this.#leaveResult(runner, outcome),
    );
  }

  #print(runner: Runner, work: Work, lines: number): void {
    if (lines === 0) return;
    const { disk, random } = this.#options;
    this.#after(runner, random.exponential(meanPrintMs), () => {
      work.printed += `${runner.id} has ${lines} lines left\n`;
      disk.write(join(runner.directory, outputName, '0'), work.printed);
      this.#print(runner, work, lines - 1);
    });
  }

  #stop(runner: Runner, outcome: Outcome): void {
    if (runner.work?.isReboot === true || runner.isStopping === true) return;
    runner.isStopping = true;
    const { random, transactions } = this.#options;
    const stopMs = transactions.chance(0.3)
      ? transactions.whole(...transactionMs)
      : random.exponential(meanStopMs);
    this.#after(runner, stopMs, () => this.#leaveResult(runner, outcome));
  }

  #leaveResult(runner: Runner, outcome: Outcome): void {
    const { disk, random } = this.#options;
    const text = random.pick(['yes', 'no']);
    const result: OrderResult = { outcome, cause: 'chance', runs: [], output: { text, bytes: text.length } };
    disk.write(join(runner.directory, runnerFiles.ended), jsonText(result));
    this.#exit(runner, outcome);
  }

  #exit(runner: Runner, outcome: Outcome): void {
    runner.life.alive = false;
    this.#alive.delete(runner);
    if (runner.work !== undefined) this.#finish(runner.work, outcome);
  }

  #finish(work: Work, outcome: Outcome): void {
    work.outcome = outcome;
    this.#options.observer.finished(work);
  }

  /** A file that cannot be written ends the process without a result. */
  #after(runner: Runner, ms: number, step: () => void): void {
    this.#options.time.after(Math.ceil(ms), runner.life, 'timer', () => {
      try {
        step();
      } catch (error) {
        if (!(error instanceof Error && error.message.includes('(simulated)'))) throw error;
        this.#exit(runner, 'lost');
      }
    });
  }
}
