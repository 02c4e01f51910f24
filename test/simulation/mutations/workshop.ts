/** Where a mutated copy of the code is built and tried, apart from the real build. */
import { cpSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { transformSync } from 'rolldown/utils';
import { flagsOf } from '../modes.ts';
import { mutatedText, type Mutation } from './mutation.ts';
import { modeOf } from './seeds.ts';
import { runTrial, type Seeds } from './trial-process.ts';

/**
 * A run that takes more processor time counts as hanging, and the mutation as found. A normal run takes about a second, but a long one
 * with reruns can take a minute.
 */
const seedMsMax = 180_000;

export interface Trial extends Seeds {
  /** Seeds that also fail without the mutation, and so say nothing about it. */
  readonly unsound: readonly number[];
}

/** A directory with a copy of the built simulation, used for one mutation after the other. */
export class Workshop {
  readonly #directory: string;
  readonly #built: string;
  readonly #root: string;
  /** By seed and flags: whether it passes without a mutation. Most mutations are found by the same few seeds. */
  readonly #soundSeeds = new Map<string, boolean>();

  /** `root` is the repository, with its dependencies and the built simulation. */
  constructor(root: string) {
    this.#root = root;
    this.#directory = mkdtempSync(join(tmpdir(), 'futurestore-mutate-'));
    this.#built = join(this.#directory, 'build');
    for (const name of ['package.json', join('build', 'simulation')])
      cpSync(join(root, name), join(this.#directory, name), { recursive: true });
    symlinkSync(join(root, 'node_modules'), join(this.#directory, 'node_modules'));
  }

  /** Runs seeds with the mutation until one fails that does not fail without it. */
  async try(mutation: Mutation, seeds: readonly number[], mode = modeOf(mutation)): Promise<Trial> {
    const restore = this.#mutate(mutation);
    try {
      const unsound: number[] = [];
      const flags = flagsOf(mode);
      let done = 0;
      while (done < seeds.length) {
        const { failure, seeds: begun } = await this.#run(this.#built, seeds.slice(done), flags);
        done += begun;
        if (failure === undefined) break;
        if (await this.#isSound(failure.seed, flags)) return { seeds: done, failure, unsound };
        unsound.push(failure.seed);
      }
      return { seeds: done, failure: undefined, unsound };
    } finally {
      restore();
    }
  }

  close(): void {
    rmSync(this.#directory, { recursive: true, force: true });
  }

  async #isSound(seed: number, flags: readonly string[]): Promise<boolean> {
    const name = [seed, ...flags].join(' ');
    const isSound =
      this.#soundSeeds.get(name) ??
      (await this.#run(join(this.#root, 'build'), [seed], flags)).failure === undefined;
    this.#soundSeeds.set(name, isSound);
    return isSound;
  }

  /** Builds only the mutated file, and checks no types. Returns a function that restores the file. */
  #mutate(mutation: Mutation): () => void {
    const { name, file } = mutation;
    const text = readFileSync(join(this.#root, 'src', file), 'utf8');
    const { code, errors } = transformSync(file, mutatedText(mutation, text), {
      target: 'es2023',
      typescript: { rewriteImportExtensions: 'rewrite' },
    });
    if (errors.length > 0)
      throw new Error(`${name}: the mutated code cannot be built: ${errors[0]?.message}`);
    const path = join(this.#built, 'simulation', 'src', file.replace(/\.ts$/, '.js'));
    const sound = readFileSync(path);
    writeFileSync(path, code);
    return () => writeFileSync(path, sound);
  }

  #run(built: string, seeds: readonly number[], flags: readonly string[]): Promise<Seeds> {
    const script = join(built, 'simulation', 'test', 'simulation', 'mutations', 'trial.js');
    return runTrial({ script, directory: this.#directory, flags, seeds, seedMsMax });
  }
}
