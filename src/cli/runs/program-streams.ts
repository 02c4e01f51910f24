/**
 * The options `--stdin`, `--raw` and `--output-dir`: this machine's end of a program's input and output.
 */
import {
  accessSync,
  closeSync,
  constants,
  mkdirSync,
  mkdtempSync,
  openSync,
  readSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { fileProblem, nodeDirectory } from '../../orchestration/operations/index.ts';
import type { LocalEnd, ProgramOutput } from '../../orchestration/operations/index.ts';
import type { CommandEnvironment, OutputStream } from '../command/environment.ts';
import { UsageError } from '../command/exit-codes.ts';
import { standardInput } from '../command/standard-input.ts';

export interface StreamOptions {
  readonly stdin?: true;
  readonly raw?: true;
  readonly outputDir?: string;
}

/** The program runs on one or more nodes. These functions open its streams for one node. */
type OpenInput = () => AsyncIterable<Uint8Array>;
type OpenOutput = (node: string) => ProgramOutput;

const chunkBytes = 128 * 1024;

const withWriteErrors = <T>(what: string, work: () => T): T => {
  try {
    return work();
  } catch (error) {
    throw fileProblem(`cannot write ${what}`, error);
  }
};

/**
 * Copies the input to a temporary file, so that several nodes can read it at their own pace. The file is unlinked, so it is gone when
 * this process exits.
 */
const spoolToFile = async (stdin: AsyncIterable<Uint8Array>): Promise<OpenInput> => {
  const what = `the input to a temporary file in ${tmpdir()} (TMPDIR)`;
  const directory = withWriteErrors(what, () => mkdtempSync(join(tmpdir(), 'futurestore-')));
  const file = openSync(join(directory, 'input'), 'wx+', 0o600);
  rmSync(directory, { recursive: true });
  let size = 0;
  for await (const bytes of stdin) {
    withWriteErrors(what, () => writeFileSync(file, bytes));
    size += bytes.length;
  }
  return async function* () {
    const buffer = Buffer.allocUnsafe(Math.min(size, chunkBytes));
    for (let position = 0; position < size; position += buffer.length) {
      const bytesRead = readSync(file, buffer, 0, buffer.length, position);
      yield buffer.subarray(0, bytesRead);
    }
  };
};

/**
 * Returns a function that writes to the stream, and waits only if the stream's buffer is full. A failed write fails the order, which stops
 * the program. Otherwise a remote `tail -f` would keep running after the local pipe has closed.
 */
const sinkOf =
  (stream: OutputStream, name: string) =>
  (bytes: Uint8Array): Promise<void> =>
    new Promise((written, failed) => {
      const done = (error?: Error | null): void =>
        error ? failed(fileProblem(`cannot write to the caller's ${name}`, error)) : written();
      const isBufferFull = stream.write(bytes, done) === false;
      if (!isBufferFull) written();
    });

const rawOutput = (environment: CommandEnvironment): OpenOutput => {
  // Let `sinkOf` handle a failed write, which would otherwise be handled for the whole process.
  environment.handleOutputErrors?.();
  return () => ({
    stdout: sinkOf(environment.stdout, 'standard output'),
    stderr: sinkOf(environment.stderr, 'standard error'),
  });
};

const openOutputFiles = (directory: string): ProgramOutput => {
  const what = `to ${directory} on the caller's machine`;
  const open = (name: string): number =>
    withWriteErrors(what, () => openSync(join(directory, name), 'w', 0o600));
  withWriteErrors(what, () => mkdirSync(directory, { recursive: true }));
  const stdout = open('stdout');
  const stderr = open('stderr');
  return {
    stdout: (bytes) => withWriteErrors(what, () => writeFileSync(stdout, bytes)),
    stderr: (bytes) => withWriteErrors(what, () => writeFileSync(stderr, bytes)),
    close: () => [stdout, stderr].forEach((file) => closeSync(file)),
  };
};

/** Checks the directory now, because a program's output cannot be had again after it has run. */
const savedOutput = (workingDirectory: string, outputDir: string): OpenOutput => {
  if (outputDir === '')
    throw new UsageError('--output-dir must not be empty: use . for the working directory');
  const directory = resolve(workingDirectory, outputDir);
  withWriteErrors(`to ${directory}`, () => {
    mkdirSync(directory, { recursive: true });
    accessSync(directory, constants.W_OK);
  });
  return (node) => openOutputFiles(nodeDirectory(directory, node));
};

export const usesStreams = ({ stdin, raw, outputDir }: StreamOptions): boolean =>
  stdin !== undefined || raw !== undefined || outputDir !== undefined;

/** A single node reads the standard input directly. Several nodes need a copy. */
const inputFor = async (nodes: readonly string[], stdin: AsyncIterable<Uint8Array>): Promise<OpenInput> =>
  nodes.length === 1 ? () => stdin : spoolToFile(stdin);

export const localEndOf = async (
  environment: CommandEnvironment,
  { stdin, raw, outputDir }: StreamOptions,
  nodes: readonly string[],
): Promise<Pick<LocalEnd, 'input' | 'output'>> => {
  const streams: { input?: OpenInput; output?: OpenOutput } = {};
  if (raw) streams.output = rawOutput(environment);
  if (outputDir !== undefined) streams.output = savedOutput(environment.workingDirectory, outputDir);
  if (stdin) streams.input = await inputFor(nodes, standardInput(environment));
  return streams;
};
