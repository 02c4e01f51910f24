/** The slice: the seeds that `npm run verify` and CI run. */
import { readFileSync, writeFileSync } from 'node:fs';
import type { Case, Mode } from '../modes.ts';

/** From the repository's root, where npm runs its scripts. */
export const sliceFile = 'test/simulation/slice/seeds.txt';

/** The longest runs come first, so that parallel jobs finish together. */
const kinds = ['relays', 'readers', 'default', 'liveness', 'locks'] as const;

export type Kind = (typeof kinds)[number];

export const kindOf = (mode: Mode): Kind =>
  kinds.find((kind) => kind !== 'default' && mode[kind] === true) ?? 'default';

export const modeOfKind = (kind: Kind): Mode => (kind === 'default' ? {} : { [kind]: true });

export const seedsOfKind = (cases: readonly Case[], kind: Kind): number[] =>
  cases.filter(({ mode }) => kindOf(mode) === kind).map(({ seed }) => seed);

export const readSlice = (file = sliceFile): readonly Case[] =>
  readFileSync(file, 'utf8')
    .split('\n')
    .filter((line) => !/^(#|$)/.test(line))
    .flatMap((line) => {
      const [name, ...seeds] = line.trim().split(/ +/);
      const kind = kinds.find((one) => one === name);
      if (kind === undefined || !seeds.every((seed) => /^\d+$/.test(seed)))
        throw new Error(`${file}: "${line}" must be one of ${kinds.join(', ')}, followed by seeds`);
      return seeds.map((seed) => ({ seed: Number(seed), mode: modeOfKind(kind) }));
    });

export const writeSlice = (cases: readonly Case[], file = sliceFile): void => {
  const lines = kinds.map((kind) => [kind, ...seedsOfKind(cases, kind).sort((a, b) => a - b)].join(' '));
  writeFileSync(file, `# To choose new seeds: npm run simulate -- --find-slice\n${lines.join('\n')}\n`);
};
