/** The options `--stdin`, `--raw` and `--output-dir`: this machine's end of a program's input and output. */
import { closeSync, mkdirSync, mkdtempSync, openSync, readSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { nodeDirectory } from '../../orchestration/operations/index.ts';
import type { LocalEnd, ProgramOutput } from '../../orchestration/operations/index.ts';
import type { CommandEnvironment, OutputStream } from '../command/environment.ts';

export interface StreamOptions {
  readonly stdin?: true;
  readonly raw?: true;
  readonly outputDir?: string;
}

const partBytes = 128 * 1024;

/** Several nodes read the input at their own pace. The file has no name, so it is gone when this process exits. */
const spooled = async (stdin: AsyncIterable<Uint8Array>): Promise<NonNullable<LocalEnd['input']>> => {
  const directory = mkdtempSync(join(tmpdir(), 'futurestore-'));
  const file = openSync(join(directory, 'input'), 'wx+', 0o600);
  rmSync(directory, { recursive: true });
  let size = 0;
  for await (const bytes of stdin) {
    writeFileSync(file, bytes);
    size += bytes.length;
  }
  return async function* () {
    const buffer = Buffer.allocUnsafe(Math.min(size, partBytes));
    for (let at = 0; at < size; at += buffer.length)
      yield buffer.subarray(0, readSync(file, buffer, 0, buffer.length, at));
  };
};

const sinkOf =
  (stream: OutputStream) =>
  async (bytes: Uint8Array): Promise<void> => {
    if (stream.write(bytes) === false) await new Promise<void>((done) => stream.write('', () => done()));
  };

const filesIn = (directory: string): ProgramOutput => {
  mkdirSync(directory, { recursive: true });
  const stdout = openSync(join(directory, 'stdout'), 'w', 0o600);
  const stderr = openSync(join(directory, 'stderr'), 'w', 0o600);
  return {
    stdout: (bytes) => writeFileSync(stdout, bytes),
    stderr: (bytes) => writeFileSync(stderr, bytes),
    close: () => [stdout, stderr].forEach((file) => closeSync(file)),
  };
};

export const usesStreams = ({ stdin, raw, outputDir }: StreamOptions): boolean =>
  (stdin ?? raw ?? outputDir) !== undefined;

/** One node gets the input as it comes. */
export const localEndOf = async (
  environment: CommandEnvironment,
  { stdin, raw, outputDir }: StreamOptions,
  nodes: readonly string[],
): Promise<Pick<LocalEnd, 'input' | 'output'>> => ({
  ...(stdin && { input: nodes.length === 1 ? () => environment.stdin : await spooled(environment.stdin) }),
  ...(raw && { output: () => ({ stdout: sinkOf(environment.stdout), stderr: sinkOf(environment.stderr) }) }),
  ...(outputDir !== undefined && {
    output: (node: string) => filesIn(nodeDirectory(resolve(environment.workingDirectory, outputDir), node)),
  }),
});
