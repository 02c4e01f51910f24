/** Runs the modules' tests of `npm test` on a copy of the repository with one mutation. The built command stays unchanged. */
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import {
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  realpathSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join, relative } from 'node:path';
import { mutatedText, type Mutation } from './mutation.ts';

/** These compare the source with a text, so they notice a mutation without noticing its bug. */
const readersOfSource = new Set(['test/simulation/mutations/list.test.ts', 'test/bench/hops.test.ts']);

const vitestProgram = 'node_modules/vitest/vitest.mjs';

interface Results {
  readonly testResults: readonly {
    readonly name: string;
    readonly message: string;
    readonly assertionResults: readonly { readonly status: string }[];
  }[];
}

export class QuickTests {
  readonly #directory = realpathSync(mkdtempSync(join(tmpdir(), 'futurestore-mutate-tests-')));
  /** The test files to run. Vitest's --exclude would not do, because a project that has its own `exclude` ignores it. */
  readonly #files: Set<string>;

  constructor(root: string) {
    const listing = ['ls-files', '-z', '--cached', '--others', '--exclude-standard'];
    const files = execFileSync('git', listing, { cwd: root, encoding: 'utf8' }).split('\0').slice(0, -1);
    for (const name of [...files, 'dist', 'src/protocol/generated'])
      if (existsSync(join(root, name)))
        cpSync(join(root, name), join(this.#directory, name), { recursive: true });
    // Package by package, so that Vitest's caches are the copy's own.
    mkdirSync(join(this.#directory, 'node_modules'));
    for (const name of readdirSync(join(root, 'node_modules')).filter((one) => !one.startsWith('.')))
      symlinkSync(join(root, 'node_modules', name), join(this.#directory, 'node_modules', name));
    const list = [vitestProgram, 'list', '--project=modules', '--filesOnly', '--json'];
    const listed = execFileSync(process.execPath, list, { cwd: this.#directory, encoding: 'utf8' });
    const tests = (JSON.parse(listed) as { file: string }[]).map(({ file }) =>
      relative(this.#directory, file),
    );
    this.#files = new Set(tests.filter((file) => !readersOfSource.has(file)));
  }

  /** A test file below `directory` that fails with the mutation, and passes without it. */
  async catcherOf(mutation: Mutation, directory: string): Promise<string | undefined> {
    const path = join(this.#directory, 'src', mutation.file);
    const sound = readFileSync(path, 'utf8');
    for (;;) {
      writeFileSync(path, mutatedText(mutation, sound));
      const failed = await this.#firstFailure(directory).finally(() => writeFileSync(path, sound));
      if (failed === undefined || (await this.#firstFailure(failed)) === undefined) return failed;
      if (failed === directory)
        throw new Error(`the tests in ${directory} fail without a mutation: run npm test`);
      this.#files.delete(failed);
    }
  }

  close(): void {
    rmSync(this.#directory, { recursive: true, force: true });
  }

  /** The file that failed, or `filter` if the failure belongs to no file. */
  async #firstFailure(filter: string): Promise<string | undefined> {
    const files = [...this.#files].filter((file) => file.startsWith(filter));
    if (files.length === 0) return undefined;
    const output = join(this.#directory, 'results.json');
    rmSync(output, { force: true });
    const options = ['--project=modules', '--bail=1', '--reporter=json', `--outputFile=${output}`];
    const paths = files.map((file) => join(this.#directory, file));
    const vitest = spawn(process.execPath, [vitestProgram, 'run', ...paths, ...options], {
      cwd: this.#directory,
      stdio: 'ignore',
    });
    const [code] = await once(vitest, 'exit');
    if (code === 0) return undefined;
    if (!existsSync(output)) throw new Error(`Vitest gave no results for ${filter}: run npm test`);
    const failed = (JSON.parse(readFileSync(output, 'utf8')) as Results).testResults.find(
      ({ message, assertionResults }) =>
        message !== '' || assertionResults.some(({ status }) => status === 'failed'),
    );
    return failed === undefined ? filter : relative(this.#directory, failed.name);
  }
}
