/** Shows a run in progress: a table on a terminal, lines elsewhere. */
import { runTitle, type PlanView } from '../../orchestration/plans/model/index.ts';
import { timeoutAtMs, type RunFacts } from '../../orchestration/plans/engine/index.ts';
import type { CommandEnvironment, OutputStream, FuturesClient } from '../command/environment.ts';
import { roughDuration, escapeForTerminal } from '../command/output.ts';
import { liveTable, windowText } from './live-table.ts';
import { plainLines } from './plain-lines.ts';
import { isRerunWait, rerunWaitProgressLines } from './rerun-wait-lines.ts';
import { activityText } from './run-report.ts';
import { runHeading, type ShownRun } from './shown-run.ts';

/** Limits redrawing, because changes arrive in bursts. */
const refreshEveryMs = 100;
/**
 * Deriving a view visits every target, so a large run gets one less often: every second with 5,000 targets, and at least every two seconds.
 * Otherwise, its cost would grow with the square of the run's size.
 */
const targetsPerRefresh = 500;
const refreshesPerViewMax = 20;
/** The table is redrawn this often even without changes, because it shows elapsed seconds. */
const refreshAnywayMs = 1_000;
/** Replaces `refreshAnywayMs` while progress bars are shown. */
const refreshBarsMs = 200;

const defaultColumns = 80;
const defaultRows = 24;

const wrappingOff = '\u001b[?7l';
const wrappingOn = '\u001b[?7h';
const eraseToEndOfScreen = '\u001b[J';
const cursorUp = (lines: number): string => `\u001b[${lines}A`;

/** A block of terminal lines that each write replaces. */
class RedrawnBlock {
  readonly #output: OutputStream;
  #lines = 0;

  constructor(output: OutputStream) {
    this.#output = output;
  }

  /** Turns off wrapping while it writes. A line with wide characters could otherwise use two rows, and too few would be erased. */
  write(lines: readonly string[]): void {
    const text = lines.map((line) => `${line}\n`).join('');
    this.#output.write(`${this.#eraseSequence()}${wrappingOff}${text}${wrappingOn}`);
    this.#lines = lines.length;
  }

  erase(): void {
    this.#output.write(this.#eraseSequence());
    this.#lines = 0;
  }

  #eraseSequence(): string {
    return this.#lines === 0 ? '' : `${cursorUp(this.#lines)}\r${eraseToEndOfScreen}`;
  }
}

/** The end of the run's window, and its timeout, change its view without any change in the store. */
const timeLimitsPassed = (facts: RunFacts, nowMs: number): number =>
  [facts.run.untilMs ?? Infinity, timeoutAtMs(facts, nowMs)].filter((atMs) => nowMs >= atMs).length;

export class RunDisplay {
  readonly #output: OutputStream;
  readonly #run: ShownRun;
  readonly #client: Pick<FuturesClient, 'state'>;
  readonly #clusterTime: () => number;
  /** The table's area on the terminal. Undefined if the output is not a terminal. */
  readonly #block: RedrawnBlock | undefined;
  readonly #progressBars: () => readonly string[];
  #timer: NodeJS.Timeout | undefined;
  #changeCountShown = 0;
  #shownAtMs = -Infinity;
  /** The latest view that was derived. The table is redrawn from it until the run changes. */
  #view: PlanView | undefined;
  #timeLimitsInView = 0;
  /** How many refreshes must pass before the next view. */
  #refreshesToSkip = 0;
  /** The view up to which lines have been printed. */
  #previousView: PlanView | undefined;

  constructor(
    { stdout }: Pick<CommandEnvironment, 'stdout'>,
    run: ShownRun,
    client: Pick<FuturesClient, 'state'>,
    clusterTime: () => number,
    bars: () => readonly string[] = () => [],
  ) {
    this.#progressBars = bars;
    this.#output = stdout;
    this.#run = run;
    this.#client = client;
    this.#clusterTime = clusterTime;
    this.#block = stdout.isTTY === true ? new RedrawnBlock(stdout) : undefined;
  }

  /** Prints lines above the table, where they are not overwritten. */
  print(lines: readonly string[]): void {
    this.#block?.erase();
    this.#output.write(lines.map((line) => `${line}\n`).join(''));
    // Redraw at once, to avoid flicker.
    if (this.#block !== undefined) this.#writeTable(this.#block, this.#clusterTime());
  }

  begin(): void {
    this.#timer = setInterval(() => this.#refresh(), refreshEveryMs);
  }

  /** Erases the table or, without a terminal, prints the remaining lines. */
  end(): void {
    clearInterval(this.#timer);
    if (this.#block !== undefined) return this.#block.erase();
    this.#view = this.#run.view;
    this.#writeLines();
  }

  #refresh(): void {
    const nowMs = this.#clusterTime();
    const hasNewView = this.#updateView(nowMs);
    if (!hasNewView && !this.#isRedrawDue(nowMs)) return;
    this.#shownAtMs = nowMs;
    if (this.#block === undefined) this.#writeLines();
    else if (this.#isRerunWait) this.print(this.#newLines());
    else this.#writeTable(this.#block, nowMs);
  }

  /** Derives the view again if it is outdated, and the last one is old enough. Returns whether it has done so. */
  #updateView(nowMs: number): boolean {
    if (this.#refreshesToSkip > 0) {
      this.#refreshesToSkip -= 1;
      return false;
    }
    const { changeCount } = this.#run;
    // Lines report only what has happened in the store.
    const facts = this.#block && this.#run.liveFacts;
    const timeLimits = facts === undefined ? 0 : timeLimitsPassed(facts, nowMs);
    if (changeCount === this.#changeCountShown && timeLimits === this.#timeLimitsInView) return false;
    this.#changeCountShown = changeCount;
    this.#timeLimitsInView = timeLimits;
    this.#view = this.#run.view;
    const targetCount = this.#view?.steps.reduce((sum, { targets }) => sum + targets.length, 0) ?? 0;
    this.#refreshesToSkip = Math.min(Math.ceil(targetCount / targetsPerRefresh), refreshesPerViewMax) - 1;
    return true;
  }

  /** A wait for reruns prints lines on a terminal too, above a single line in place of the table. */
  get #isRerunWait(): boolean {
    const facts = this.#run.liveFacts;
    return facts !== undefined && isRerunWait(facts.run.plan);
  }

  #isRedrawDue(nowMs: number): boolean {
    if (this.#block === undefined) return false;
    const intervalMs = this.#progressBars().length > 0 ? refreshBarsMs : refreshAnywayMs;
    return nowMs - this.#shownAtMs >= intervalMs;
  }

  /** What has changed since the last call. */
  #newLines(): readonly string[] {
    const view = this.#view;
    if (view === undefined) return [];
    const before = this.#previousView;
    this.#previousView = view;
    return this.#isRerunWait
      ? rerunWaitProgressLines(before, view)
      : plainLines(before, view, this.#run.commandLineReference);
  }

  #writeLines(): void {
    for (const line of this.#newLines()) this.#output.write(`${line}\n`);
  }

  #writeTable(block: RedrawnBlock, nowMs: number): void {
    const view = this.#view;
    const { liveFacts: facts, waits } = this.#run;
    if (view === undefined || facts === undefined) return;
    if (this.#isRerunWait) return block.write([this.#title(facts, nowMs)]);
    const columns = this.#output.columns || defaultColumns;
    const rows = this.#output.rows || defaultRows;
    // The table leaves space for the progress bars, and one row for the cursor.
    const bars = this.#progressBars();
    block.write([
      ...liveTable({
        view,
        run: this.#run.commandLineReference,
        title: this.#title(facts, nowMs),
        nowMs,
        waits,
        columns,
        rows: rows - 1 - bars.length,
      }),
      ...bars,
    ]);
  }

  #title(facts: RunFacts, nowMs: number): string {
    const { run, startedAtMs } = facts;
    const { kind, lastError } = this.#client.state;
    const isDisconnected = kind !== 'connected' && lastError !== undefined;
    const connection = isDisconnected
      ? `; no connection to the servers: ${escapeForTerminal(lastError.message)}`
      : '';
    if (this.#isRerunWait) return `waited ${roughDuration(nowMs - startedAtMs)} so far${connection}`;
    const heading = runHeading(this.#run.address, runTitle(run.plan));
    return `${heading} ${activityText(facts, nowMs)}${windowText(run, nowMs)}${connection}`;
  }
}
