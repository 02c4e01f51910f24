/** Measures what a job costs a server and the programs that call it. All figures come from /proc. */
import { spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import process from 'node:process';
import { setTimeout as sleep } from 'node:timers/promises';
import { endedChildrenSeconds, peakResidentBytes, processorSeconds } from '../machine.ts';

export interface Cost {
  /** Of the server and its callers together. The benchmark's own process is not counted. */
  readonly cpuSeconds: number;
  /** The peak of the largest caller; 0 if there is none. */
  readonly callerBytes: number;
  readonly serverBytes: number;
}

/** A process has no figures once it has exited, so its peak is sampled. */
const sampleMs = 10;
/** Work that a job leaves behind, such as a compaction, belongs to it. It has ended when a pause is nearly free. */
const quiet = { pauseMs: 300, seconds: 0.015, pausesMax: 30 };
/** Only ends a job that hangs. */
const runMsMax = 900_000;

const peakOf = (pid: number): number => {
  try {
    return peakResidentBytes(pid) || 0;
  } catch {
    return 0;
  }
};

export class Meter {
  readonly #serverId: () => number | undefined;
  readonly #callers = new Set<number>();

  /** `serverId` is undefined while the server does not run. */
  constructor(serverId: () => number | undefined) {
    this.#serverId = serverId;
  }

  /** Counts a child of this process as a caller, until the result is disposed. */
  follow(pid: number): Disposable {
    this.#callers.add(pid);
    return { [Symbol.dispose]: () => void this.#callers.delete(pid) };
  }

  /** Starts a caller. */
  start(program: string, args: readonly string[], options: StartOptions = {}): Started {
    const child = spawn(program, args, {
      stdio: ['ignore', 'pipe', 'pipe'],
      cwd: options.cwd,
      env: { ...process.env, ...options.env },
      timeout: runMsMax,
    });
    const followed = this.follow(child.pid ?? 0);
    const chunks: Buffer[] = [];
    for (const stream of [child.stdout, child.stderr])
      stream.on('data', (chunk: Buffer) => chunks.push(chunk));
    const output = (): string => Buffer.concat(chunks).toString();
    const ended = once(child, 'close').finally(() => followed[Symbol.dispose]());
    const failure = (what: string): Error =>
      new Error(`${program} ${args.join(' ')} ${what}:\n${output().slice(-2000)}`);
    return {
      child,
      finished: async () => {
        await ended;
        if (child.exitCode !== 0) throw failure(`ended with ${child.exitCode ?? child.signalCode}`);
        return output();
      },
      printed: async (text) => {
        while (!output().includes(text)) {
          if (child.exitCode !== null || child.signalCode !== null) throw failure(`did not print ${text}`);
          await sleep(100);
        }
        return output();
      },
      [Symbol.asyncDispose]: async () => {
        child.kill('SIGKILL');
        await ended;
      },
    };
  }

  async measure(job: () => Promise<unknown>): Promise<Cost> {
    await this.#untilQuiet();
    // Resets each peak to the present size.
    for (const pid of this.#running()) writeFileSync(`/proc/${pid}/clear_refs`, '5');
    let callerBytes = 0;
    const sample = (): void => {
      callerBytes = Math.max(callerBytes, ...[...this.#callers].map(peakOf));
    };
    const sampling = setInterval(sample, sampleMs);
    const before = this.#usedSeconds();
    try {
      await job();
      await this.#untilQuiet();
    } finally {
      clearInterval(sampling);
    }
    const serverId = this.#serverId();
    return {
      cpuSeconds: this.#usedSeconds() - before,
      callerBytes,
      serverBytes: serverId === undefined ? 0 : peakOf(serverId),
    };
  }

  #running(): readonly number[] {
    return [this.#serverId() ?? [], ...this.#callers].flat();
  }

  /** When a process exits, its time moves to its parent's count, so the sum has no jump. */
  #usedSeconds(): number {
    const running = this.#running();
    return [process.pid, ...running].reduce(
      (sum, pid) => sum + endedChildrenSeconds(pid),
      processorSeconds(running),
    );
  }

  async #untilQuiet(): Promise<void> {
    for (let pause = 0; pause < quiet.pausesMax; pause += 1) {
      const before = this.#usedSeconds();
      await sleep(quiet.pauseMs);
      if (this.#usedSeconds() - before < quiet.seconds) return;
    }
  }
}

export interface StartOptions {
  readonly cwd?: string;
  readonly env?: Readonly<Record<string, string>>;
}

/** Disposing it kills it. Its output is standard output and error together. */
export interface Started extends AsyncDisposable {
  readonly child: ChildProcess;
  /** Returns the output, and fails unless the exit code is 0. */
  finished(): Promise<string>;
  /** Returns the output once it has this text. */
  printed(text: string): Promise<string>;
}
