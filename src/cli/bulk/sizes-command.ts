/** The command sizes. It counts as `limits.store_size` does, and keeps only the largest rows in memory. */
import type { Command } from 'commander';
import type { Future } from '../../protocol/index.ts';
import { limits } from '../../protocol/index.ts';
import { sizeOfFuture } from '../../store/index.ts';
import {
  clientCommand,
  patternHelp,
  warningPrinter,
  wholeNumber,
  writeJson,
} from '../command/command-options.ts';
import type { ClientOptions } from '../command/command-options.ts';
import type { CommandEnvironment } from '../command/environment.ts';
import { amountOfBytes, Table } from '../command/output.ts';
import { withProgress } from '../command/progress.ts';
import { listValues, noMatchText, patternOf, withCluster } from './cluster.ts';
import { keysText } from './tally.ts';

interface SizesOptions extends ClientOptions {
  readonly depth?: string;
  readonly limit?: string;
  readonly includeSensitive?: true;
}

interface Size {
  /** A key, or a pattern. */
  readonly name: string;
  keys: number;
  bytes: number;
  /** How many values are missing in `bytes`. */
  unmeasured: number;
}

const defaultLimit = 20;

const noSize = (name: string): Size => ({ name, keys: 0, bytes: 0, unmeasured: 0 });

const addTo = (size: Size, future: Future): Size => {
  size.keys += 1;
  size.bytes += sizeOfFuture(future);
  if (future.state === 'resolved' && future.value === undefined) size.unmeasured += 1;
  return size;
};

class Largest {
  readonly #limit: number;
  #sizes: Size[] = [];

  constructor(limit: number) {
    this.#limit = limit;
  }

  add(size: Size): void {
    if (this.#sizes.push(size) >= 2 * this.#limit) this.#sizes = this.sizes;
  }

  /** Equal sizes stay in the order of their keys. */
  get sizes(): Size[] {
    return this.#sizes.toSorted((one, other) => other.bytes - one.bytes).slice(0, this.#limit);
  }
}

/** The pattern for all keys that share this key's first segments. Undefined if the key has no further segment. */
const prefixOf = (key: string, depth: number): string | undefined => {
  const segments = key.split('/', depth + 1);
  return segments.length > depth ? `${segments.slice(0, depth).join('/')}/**` : undefined;
};

interface Sizes {
  readonly total: Size;
  readonly prefixes: readonly Size[];
  readonly keys: readonly Size[];
}

const measure = (
  environment: CommandEnvironment,
  pages: AsyncIterable<readonly Future[]>,
  { pattern, depth, limit }: { readonly pattern: string; readonly depth: number; readonly limit: number },
): Promise<Sizes> =>
  withProgress(environment, async (progress) => {
    const total = noSize(pattern);
    const prefixes = new Largest(limit);
    const keys = new Largest(limit);
    // Keys arrive in order, so those of one prefix follow each other.
    let open: Size | undefined;
    for await (const futures of pages) {
      for (const future of futures) {
        addTo(total, future);
        keys.add(addTo(noSize(future.key), future));
        const prefix = prefixOf(future.key, depth);
        if (prefix === undefined) continue;
        if (open !== undefined && open.name !== prefix) prefixes.add(open);
        open = addTo(open?.name === prefix ? open : noSize(prefix), future);
      }
      progress.show(() => `${keysText(total.keys)} measured`);
    }
    if (open !== undefined) prefixes.add(open);
    return { total, prefixes: prefixes.sizes, keys: keys.sizes };
  });

const sizeText = ({ bytes, unmeasured }: Size): string =>
  `${amountOfBytes(bytes)}${unmeasured > 0 ? '+' : ''}`;

const writeTables = ({ stdout }: CommandEnvironment, { total, prefixes, keys }: Sizes): void => {
  stdout.write(`${sizeText(total)} in ${keysText(total.keys)}\n`);
  const table = (headings: readonly string[], rows: readonly (readonly string[])[]): void => {
    if (rows.length === 0) return;
    stdout.write('\n');
    new Table(stdout, headings).write(rows);
  };
  table(
    ['SIZE', 'KEYS', 'PREFIX'],
    prefixes.map((size) => [sizeText(size), String(size.keys), size.name]),
  );
  table(
    ['SIZE', 'KEY'],
    keys.map((size) => [sizeText(size), size.name]),
  );
};

const sizesAsJson = ({ total, prefixes, keys }: Sizes): object => {
  const ofPattern = ({ name, ...amounts }: Size): object => ({ pattern: name, ...amounts });
  return {
    total: ofPattern(total),
    prefixes: prefixes.map(ofPattern),
    keys: keys.map(({ name, bytes, unmeasured }) => ({ key: name, bytes, unmeasured })),
  };
};

const sizes = async (environment: CommandEnvironment, text: string, options: SizesOptions): Promise<void> => {
  const pattern = patternOf(text);
  const depth =
    options.depth === undefined
      ? pattern.literalPrefix.split('/').length
      : wholeNumber('--depth', options.depth, 1, limits.keySegmentsMax - 1);
  const limit = options.limit === undefined ? defaultLimit : wholeNumber('--limit', options.limit, 1);
  const includesSensitive = options.includeSensitive === true;
  await withCluster(environment, options, async (cluster) => {
    const pages = listValues(cluster, [pattern], () => includesSensitive);
    const measured = await measure(environment, pages, { pattern: text, depth, limit });
    if (options.json === true) await writeJson(environment, sizesAsJson(measured));
    else writeTables(environment, measured);
    const { keys, unmeasured } = measured.total;
    if (keys === 0) warningPrinter(environment)(noMatchText([pattern]));
    if (unmeasured === 0) return;
    const advice = includesSensitive
      ? 'use a profile that may get them'
      : 'add --include-sensitive, with a profile that may get them';
    warningPrinter(environment)(`the values of ${keysText(unmeasured)} are not measured (+): ${advice}`);
  });
};

export const addSizesCommand = (program: Command, environment: CommandEnvironment): void => {
  clientCommand(program, 'sizes', 'each')
    .description('show the largest prefixes and keys, without their values')
    .argument('[pattern]', patternHelp, '**')
    .option('--depth <n>', "the number of segments in a prefix (default: up to the pattern's first wildcard)")
    .option('--limit <n>', `the number of rows in each table (default: ${defaultLimit})`)
    .option('--include-sensitive', 'also read sensitive values to measure them; they are not printed')
    .action((pattern: string, options: SizesOptions) => sizes(environment, pattern, options));
};
