/** Captures what one command of an order prints: all of it in the order's output file, and its end in memory for the order's result. */
import { join } from 'node:path';
import { reportedBytesMax, type OrderResult } from '../../orchestration/plans/model/index.ts';
import { endOfOutput, writeResultFile, outputName, resultName, sensitiveName } from './kept-output.ts';
import type { OutputWriter } from './kept-output.ts';
import { fifos, Pipe } from './pipe.ts';
import { StreamTail } from './stream-tail.ts';
import type { Command, ProgramStreams } from './task.ts';
import { TaskOutput } from './task-output.ts';
import type { TaskEnding } from './task-output.ts';

/** How much of the end of the output is searched for Puppet's errors. */
const searchedBytesMax = 4 * 1024 * 1024;

/** How much of stderr is searched for the cause of a crash. A task's `_error` can quote all of it. */
const stderrBytesMax = 256 * 1024;

/** The part of an order's result that describes a program's output and exit. */
export type ProgramReport = Pick<
  OrderResult,
  'output' | 'exitCode' | 'data' | 'isDataPartial' | 'isResultOnNode' | 'hasSensitive'
>;

export class CommandCapture {
  readonly stdoutPipe: Pipe;
  readonly stderrPipe: Pipe;
  readonly #directory: string;
  /** Shared by all commands of the order. */
  readonly #output: OutputWriter;
  /** Where this command's part of `#output` starts. */
  readonly #startOffset: number;
  /** True for shell commands, scripts and Puppet tasks. False for others, such as Puppet runs. */
  readonly #isReportedInResult: boolean;
  readonly #isStreamedToCaller: boolean;
  readonly #stdoutTail = new StreamTail(reportedBytesMax);
  readonly #stderrTail = new StreamTail(reportedBytesMax);
  readonly #longStderrTail = new StreamTail(stderrBytesMax);
  /** Only for a Puppet task. It parses stdout as JSON, and removes the sensitive parts before anything is stored. */
  readonly #taskOutput: TaskOutput | undefined;

  /** With `callerStreams`, the output goes to the client that sent the order, and is not stored. */
  constructor(
    directory: string,
    { tells: outputKind }: Command,
    output: OutputWriter,
    callerStreams: ProgramStreams['raw'],
  ) {
    this.#directory = directory;
    this.#output = output;
    this.#startOffset = output.size;
    this.#isReportedInResult = outputKind !== undefined;
    this.#isStreamedToCaller = callerStreams !== undefined;

    const storeStdout = (bytes: Uint8Array): void => {
      output.write(bytes);
      this.#stdoutTail.write(bytes);
    };
    const storeStderr = (bytes: Uint8Array): void => {
      output.write(bytes);
      this.#stderrTail.write(bytes);
      this.#longStderrTail.write(bytes);
    };
    this.#taskOutput = outputKind === 'task' ? new TaskOutput(storeStdout) : undefined;
    const onStdout = (bytes: Uint8Array): void => {
      if (this.#taskOutput === undefined) storeStdout(bytes);
      else this.#taskOutput.write(bytes);
    };

    this.stderrPipe = new Pipe(join(directory, fifos.stderr), callerStreams?.stderr ?? storeStderr);
    // Only the result needs the two streams apart. Otherwise they share a pipe, which keeps their lines in order.
    this.stdoutPipe = this.#isReportedInResult
      ? new Pipe(join(directory, fifos.stdout), callerStreams?.stdout ?? onStdout)
      : this.stderrPipe;
  }

  /** Lists a shared pipe only once. */
  get pipes(): readonly Pipe[] {
    return [...new Set([this.stderrPipe, this.stdoutPipe])];
  }

  get endOfStdout(): string {
    return this.#stdoutTail.text;
  }

  get endOfStderr(): string {
    return this.#longStderrTail.text;
  }

  /** Reads the end of what this command has printed on both streams. */
  readCombinedOutput(): string {
    const commandBytes = this.#output.size - this.#startOffset;
    return this.#readEndOfFile(Math.min(searchedBytesMax, commandBytes));
  }

  /** Call it when the pipes are closed. Saves a Puppet task's JSON result, and returns a summary, which is empty for other programs. */
  finish(exitCode: number | null): Omit<TaskEnding, 'json' | 'sensitiveJson'> {
    // Rewrites the output file if it was replaced or truncated while the program ran.
    this.#output.repair();
    if (this.#taskOutput === undefined) return {};
    const { json, sensitiveJson, ...summary } = this.#taskOutput.end({ exitCode, stderr: this.endOfStderr });
    if (json !== undefined) writeResultFile(join(this.#directory, resultName), json);
    if (sensitiveJson !== undefined) writeResultFile(join(this.#directory, sensitiveName), sensitiveJson);
    return summary;
  }

  /** The output and the exit code for the order's result. `exitCode` is null after a signal. */
  report(exitCode: number | null): ProgramReport {
    if (!this.#isReportedInResult) return {};
    const exit = exitCode === null ? {} : { exitCode };
    if (this.#isStreamedToCaller) return exit;
    const { size: bytes, sum } = this.#output;
    const combined = {
      text: this.#readEndOfFile(reportedBytesMax),
      bytes,
      ...(bytes > reportedBytesMax && { sum }),
    };
    if (this.#stderrTail.size === 0) return { output: combined, ...exit };
    return { output: { ...combined, stdout: this.#stdoutTail.text, stderr: this.#stderrTail.text }, ...exit };
  }

  #readEndOfFile(bytesMax: number): string {
    return endOfOutput(join(this.#directory, outputName), this.#output.size, bytesMax);
  }
}
