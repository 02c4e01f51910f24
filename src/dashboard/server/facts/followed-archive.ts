/** Reads one run from a console's history, for as long as a page shows it. The servers delete runs, and their orders even sooner. */
import { isDeepStrictEqual } from 'node:util';
import { pause } from '../../../lib/waiting/index.ts';
import { errorMessage } from '../../../lib/values/index.ts';

interface Outcome {
  /** Absent while it is unknown. */
  readonly status?: string;
  readonly cause?: string;
}

export interface ArchivedStep extends Outcome {
  readonly name: string;
  readonly iteration?: { readonly loop: string; readonly node: string };
  readonly work: string;
  readonly nodes: readonly (Outcome & { readonly node: string })[];
}

export interface ArchivedRun {
  /** The id of the history's entry. */
  readonly id: string;
  readonly run?: string;
  readonly title: string;
  readonly status: string;
  readonly cause?: string;
  readonly noop?: boolean;
  readonly startedAtMs: number;
  readonly startedBy?: string;
  readonly triggeredBy?: string;
  readonly endedAtMs?: number;
  readonly resumes?: string;
  readonly version?: number;
  readonly commit?: string;
  readonly parameters?: Readonly<Record<string, string>>;
  readonly isPartial: boolean;
  readonly actions: readonly {
    readonly kind: string;
    readonly atMs: number;
    readonly by: string;
    readonly step?: string;
    readonly nodes?: readonly string[];
  }[];
  readonly steps: readonly ArchivedStep[];
}

/** What one node printed in a run. Each `note` says what is missing, and why. */
export interface ArchivedOutput {
  readonly outputs: readonly {
    readonly step: string;
    readonly phase?: string;
    readonly attempt: number;
    /** As printed, with any control characters. */
    readonly text: string;
    /** How much is missing before `text`. */
    readonly omittedBytes: number;
    readonly note?: string;
  }[];
  readonly note?: string;
}

/** The history, with one viewer's permissions. */
export interface RunArchive {
  run(plan: string, run: string): Promise<ArchivedRun | undefined>;
  output(run: ArchivedRun, node: string): Promise<ArchivedOutput>;
}

interface Options {
  readonly archive: RunArchive;
  readonly changed: () => void;
  readonly signal: AbortSignal;
}

const pollMs = 2000;
/** A finished run's entry can be large. It changes only with the viewer's permissions, or with a late event. */
const finishedPollMs = 30_000;
/** Output that lacks a part is read again this often, because the console may still be fetching it. */
const rereadMs = 20_000;
/** The history needs the servers for the viewer's permissions. During an outage, a page waits for it only this long. */
const patienceMs = 2000;

export class FollowedArchive {
  readonly #options: Options;
  /** By node. Undefined while it is loading. */
  readonly #outputs = new Map<
    string,
    { readonly output: ArchivedOutput; readonly atMs: number } | undefined
  >();
  /** Undefined if the history has no such run for the viewer. */
  run: ArchivedRun | undefined;
  isLoading = true;

  constructor(address: { readonly plan: string; readonly run: string }, options: Options) {
    this.#options = options;
    void this.#poll(address.plan, address.run);
    void pause(patienceMs, options.signal).then(() => this.#update(this.run));
  }

  /** Undefined while it is loading. The first call starts that. */
  output(node: string): ArchivedOutput | undefined {
    if (!this.#outputs.has(node) && this.run !== undefined) {
      this.#outputs.set(node, undefined);
      void this.#read(this.run, node);
    }
    return this.#outputs.get(node)?.output;
  }

  #update(run: ArchivedRun | undefined): void {
    if (!this.isLoading && isDeepStrictEqual(run, this.run)) return;
    if (run?.id !== this.run?.id) this.#outputs.clear();
    this.isLoading = false;
    this.run = run;
    this.#options.changed();
  }

  async #poll(plan: string, id: string): Promise<void> {
    const { archive, signal } = this.#options;
    let nextReadMs = 0;
    while (!signal.aborted) {
      if (performance.now() >= nextReadMs) {
        // The page reports a lost connection itself, and keeps what it shows.
        this.#update(await archive.run(plan, id).catch(() => this.run));
        const isFinished = this.run?.endedAtMs !== undefined && !this.run.isPartial;
        nextReadMs = isFinished ? performance.now() + finishedPollMs : 0;
      }
      const { run } = this;
      if (run !== undefined) for (const node of this.#nodesToReread()) await this.#read(run, node);
      await pause(pollMs, signal);
    }
  }

  #nodesToReread(): readonly string[] {
    return [...this.#outputs].flatMap(([node, read]) => {
      if (read === undefined) return [];
      const { outputs } = read.output;
      const isIncomplete = outputs.some(({ note }) => note !== undefined);
      return outputs.length === 0 || (isIncomplete && performance.now() - read.atMs > rereadMs) ? [node] : [];
    });
  }

  async #read(run: ArchivedRun, node: string): Promise<void> {
    const output = await this.#options.archive
      .output(run, node)
      .catch((error: unknown) => ({ outputs: [], note: `Cannot read the history: ${errorMessage(error)}` }));
    if (run.id !== this.run?.id) return;
    const before = this.#outputs.get(node)?.output;
    const isSame = before !== undefined && isDeepStrictEqual(before, output);
    this.#outputs.set(node, { output: isSame ? before : output, atMs: performance.now() });
    if (!isSame) this.#options.changed();
  }
}
