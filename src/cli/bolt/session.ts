/**
 * Turns the calls of one Bolt process into orders.
 *
 * For a task, Bolt checks the connection, creates a temporary directory, copies files, makes one executable, runs it and removes the
 * directory. The preparations are staged, that is, collected on this machine, so that all of this is one order.
 *
 * A "line" is a shell command line from Bolt. Recognising a line as a preparation is only an optimisation: any other line runs
 * on the node as it is, after the directory that it names has been sent.
 */
import { basename, resolve } from 'node:path';
import type { CallStreams } from './call-server.ts';
import type { Login, Request } from './calls.ts';
import { describeCommand, describeProgram } from './history.ts';
import type { HistoryDescription } from './history.ts';
import { innerCommand, quoted, wordsOf } from './lines.ts';
import { StagedDirectory } from './staging.ts';

export interface NodeLine extends HistoryDescription {
  readonly line: string;
  /** Put in place before the line runs. */
  readonly files?: { readonly source: string; readonly destination: string };
}

/** Runs work on one node, as one user. Each method throws if the work did not run to its end. */
export interface NodeAccess {
  checkReachable(): Promise<void>;
  /** Returns the exit code. */
  run(line: NodeLine, streams: Partial<CallStreams>): Promise<number>;
  download(source: string, directory: string, signal: AbortSignal): Promise<void>;
}

interface TemporaryDirectory {
  readonly node: string;
  readonly staged: StagedDirectory;
  /** `staged`: it exists only on this machine. `sent`: it may exist on the node. `removed`: the order that did the work has removed it. */
  state: 'staged' | 'sent' | 'removed';
}

/** The shell line of an order that only delivers files. */
const noOpLine = 'true';

const uuid = /[\da-f]{8}(?:-[\da-f]{4}){3}-[\da-f]{12}/g;
/** An absolute path that ends in a UUID, such as `/tmp/UUID`. */
const temporaryPath = new RegExp(`^/(?:[^/]+/)*${uuid.source}$`);
/** What Bolt's setting `interpreters` puts before a program, such as `bash` or `python3.11`. */
const interpreter = /^(?:env|(?:ba|da|k|z)?sh|ruby|python|perl|php|node|pwsh)[\d.]*$/;

/** Whether the words start with this command, and have at least one further argument. */
const startsWith = (words: readonly string[], ...first: readonly string[]): boolean =>
  words.length > first.length && first.every((word, index) => words[index] === word);

/** Wraps a line to run as under sshd: in the user's shell and home directory. */
const inLoginShell = (line: string): string => `cd 2>/dev/null; "\${SHELL:-/bin/sh}" -c ${quoted(line)}`;

/** Stages a preparation: `mkdir` is done locally, and `chmod` and `chown` are saved for the node. False for any other line. */
const tryStageLine = (staged: StagedDirectory, line: string): boolean => {
  const words = wordsOf(line) ?? [];
  const last = words.at(-1) ?? '';
  if (startsWith(words, 'mkdir', '-p')) return words.slice(2).every((path) => staged.addDirectory(path));
  const isChmod = words.length === 3 && startsWith(words, 'chmod', 'u+x') && staged.sources.has(last);
  const isChown = words.length === 4 && startsWith(words, 'chown', '-R') && last === staged.path;
  if (isChmod) staged.executables.push(last);
  if (isChmod || isChown) staged.deferredLines.push(line);
  return isChmod || isChown;
};

/** Whether the command is exactly `rm -rf PATH`. */
const isRemovalOf = (path: string, command: string): boolean => {
  const words = wordsOf(command) ?? [];
  return words.length === 3 && startsWith(words, 'rm', '-rf') && words[2] === path;
};

interface DirectoryUse {
  /** How the line appears in the run history. */
  readonly description: HistoryDescription;
  /** After this line, Bolt only removes the directory, so the same order can do that. */
  readonly isFinalUse: boolean;
}

/** Recognises what a line does with a temporary directory: finish an upload, run an uploaded program, or anything else. */
const classifyLine = (staged: StagedDirectory, line: string): DirectoryUse => {
  // The command without the `sudo`, `env` and `sh -c` that Bolt may have put around it.
  const inner = innerCommand(line);
  // If the command is only a task's path, Bolt does not escape it, so it must not be split into words.
  const isBarePath = staged.executables.includes(inner.line);
  const words = isBarePath ? [inner.line] : (wordsOf(inner.line) ?? []);

  // Bolt uploads a file into the temporary directory, and then moves it to its destination.
  if (words.length === 4 && startsWith(words, 'mv', '-f')) {
    const [source = '', destination] = words.slice(2);
    if (staged.sources.has(source))
      return { description: { label: `bolt upload ${destination}` }, isFinalUse: true };
  }

  const command = words[0] ?? '';
  const program = words.find((word) => staged.executables.includes(word));
  if (program === undefined || command === 'chmod' || command === 'chown')
    return { description: describeCommand(inner), isFinalUse: false };
  const localFile = staged.sources.get(program) ?? program;
  // Any other command that names the program could be a further preparation.
  const runsProgram = command === program || interpreter.test(basename(command));
  return { description: describeProgram(localFile, inner), isFinalUse: runsProgram };
};

export class BoltSession {
  readonly #stateDirectory: string;
  readonly #workingDirectory: string;
  /** Bolt's temporary directories, by the UUID that Bolt has named them with. */
  readonly #directories = new Map<string, TemporaryDirectory>();

  /** Files are staged in `stateDirectory`. Bolt's local paths are relative to `workingDirectory`. */
  constructor(stateDirectory: string, workingDirectory: string) {
    this.#stateDirectory = stateDirectory;
    this.#workingDirectory = workingDirectory;
  }

  /** Returns the exit code. */
  async handle({ node }: Login, request: Request, access: NodeAccess, streams: CallStreams): Promise<number> {
    if (request.kind === 'line') return this.#handleLine(node, request.line, access, streams);
    const { source, destination } = request;
    const pathOnNode = request.kind === 'upload' ? destination : source;
    const directory = this.#directoryNamedIn(node, pathOnNode);
    if (request.kind === 'upload') {
      const files = { source: resolve(this.#workingDirectory, source), destination };
      const wasStaged =
        directory?.state === 'staged' && directory.staged.addUpload(files.source, destination);
      if (wasStaged) return 0;
      await this.#sendIfStaged(directory, access, streams);
      return access.run(
        { label: `bolt upload ${destination}`, line: noOpLine, files },
        { signal: streams.signal },
      );
    }
    await this.#sendIfStaged(directory, access, streams);
    await access.download(source, resolve(this.#workingDirectory, destination), streams.signal);
    return 0;
  }

  async #handleLine(node: string, line: string, access: NodeAccess, streams: CallStreams): Promise<number> {
    // Bolt tests a connection by running `exit`.
    if (line === 'exit') return access.checkReachable().then(() => 0);
    const inner = innerCommand(line);
    const directory = this.#directoryNamedIn(node, line);
    if (directory === undefined) {
      if (this.#tryStageNewDirectory(node, line)) return 0;
      return access.run({ ...describeCommand(inner), line: inLoginShell(line) }, streams);
    }
    const { staged, state } = directory;
    if (isRemovalOf(staged.path, inner.line)) {
      this.#directories.delete(basename(staged.path));
      staged.discard();
      const mayExistOnNode = state === 'sent';
      if (!mayExistOnNode) return 0;
      // If the work has failed because the node is offline, Bolt should not wait for it again.
      await access.checkReachable();
      return access.run({ label: 'bolt cleanup', line: inLoginShell(line) }, streams);
    }
    if (state === 'staged' && tryStageLine(staged, line)) return 0;
    const { description, isFinalUse } = classifyLine(staged, line);
    const work = { ...description, line: inLoginShell(line) };
    if (state !== 'staged') return access.run(work, streams);
    return this.#runWithFiles(directory, work, access, streams, { removesDirectory: isFinalUse });
  }

  /** Stages the directory that a line such as `mkdir -m 700 /tmp/UUID` creates. False for any other line. */
  #tryStageNewDirectory(node: string, line: string): boolean {
    const words = wordsOf(line) ?? [];
    const path = words[3] ?? '';
    if (words.length !== 4 || !startsWith(words, 'mkdir', '-m', '700') || !temporaryPath.test(path))
      return false;
    if (this.#directories.has(basename(path))) return false;
    const staged = new StagedDirectory(path, this.#stateDirectory);
    this.#directories.set(basename(path), { node, staged, state: 'staged' });
    return true;
  }

  #directoryNamedIn(node: string, text: string): TemporaryDirectory | undefined {
    return (text.match(uuid) ?? []).map((id) => this.#directories.get(id)).find((one) => one?.node === node);
  }

  async #sendIfStaged(
    directory: TemporaryDirectory | undefined,
    access: NodeAccess,
    { signal }: CallStreams,
  ) {
    if (directory?.state !== 'staged') return;
    const work = { label: `bolt upload ${directory.staged.path}`, line: noOpLine };
    const exitCode = await this.#runWithFiles(
      directory,
      work,
      access,
      { signal },
      { removesDirectory: false },
    );
    if (exitCode !== 0) throw new Error(`cannot prepare ${directory.staged.path} on ${directory.node}`);
  }

  /** Sends one order that delivers the staged directory, runs the deferred preparations, and then runs `work`. */
  async #runWithFiles(
    directory: TemporaryDirectory,
    work: NodeLine,
    access: NodeAccess,
    streams: Partial<CallStreams>,
    { removesDirectory }: { readonly removesDirectory: boolean },
  ): Promise<number> {
    const { path, localDirectory, deferredLines } = directory.staged;
    // A shell that is killed by a signal skips its EXIT trap, so the second trap turns signals into an exit.
    const removalTraps = [`trap ${quoted(`rm -rf ${quoted(path)}`)} EXIT`, `trap 'exit 143' HUP INT TERM`];
    const line = [
      ...(removesDirectory ? removalTraps : []),
      ...deferredLines.map((one) => `${one} || exit`),
      work.line,
    ].join('\n');
    directory.state = 'sent';
    const exitCode = await access.run(
      { ...work, line, files: { source: localDirectory, destination: path } },
      streams,
    );
    if (removesDirectory) directory.state = 'removed';
    return exitCode;
  }
}
