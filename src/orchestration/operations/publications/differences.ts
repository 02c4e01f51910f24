/** What publishing a plan again would change. */
import { defaultsGained, filesAsWritten } from '../../plans/language/index.ts';
import { jsonText, type Publication, type TaskDescription } from '../../plans/model/index.ts';

export interface Difference {
  /** `plan NAME`, `task NAME`, `nodes`, `fixed parameters`, `queue`, `defaults`, `publisher` or `signature`. */
  readonly what: string;
  /** Each starts with `-` for what is published, or with `+` for what would be. */
  readonly lines: readonly string[];
}

/** Limits the size of the diff table. Beyond it, everything between the first and the last change is shown as replaced. */
const pairsMax = 4_000_000;

const marked = (mark: '-' | '+', lines: readonly string[]): readonly string[] =>
  lines.map((line) => `${mark} ${line}`);

/** Removes the lines that both versions start with, and those that both end with. */
const withoutCommonEnds = (
  before: readonly string[],
  after: readonly string[],
): { readonly oldLines: readonly string[]; readonly newLines: readonly string[] } => {
  const shorterLength = Math.min(before.length, after.length);
  let start = 0;
  while (start < shorterLength && before[start] === after[start]) start += 1;
  let oldEnd = before.length;
  let newEnd = after.length;
  while (oldEnd > start && newEnd > start && before[oldEnd - 1] === after[newEnd - 1]) {
    oldEnd -= 1;
    newEnd -= 1;
  }
  return { oldLines: before.slice(start, oldEnd), newLines: after.slice(start, newEnd) };
};

/** The length of the longest common subsequence of `oldLines.slice(oldAt)` and `newLines.slice(newAt)`. */
type CommonLength = (oldAt: number, newAt: number) => number;

const tabulateCommonLengths = (oldLines: readonly string[], newLines: readonly string[]): CommonLength => {
  const width = newLines.length + 1;
  const table = new Uint32Array((oldLines.length + 1) * width);
  const commonLength: CommonLength = (oldAt, newAt) => table[oldAt * width + newAt] ?? 0;
  for (let oldAt = oldLines.length - 1; oldAt >= 0; oldAt -= 1)
    for (let newAt = newLines.length - 1; newAt >= 0; newAt -= 1)
      table[oldAt * width + newAt] =
        oldLines[oldAt] === newLines[newAt]
          ? commonLength(oldAt + 1, newAt + 1) + 1
          : Math.max(commonLength(oldAt + 1, newAt), commonLength(oldAt, newAt + 1));
  return commonLength;
};

/** The lines outside a longest common subsequence. From the lines a, b, c to a, c, d, these are `- b` and `+ d`. */
const changedLines = (before: readonly string[], after: readonly string[]): readonly string[] => {
  const { oldLines, newLines } = withoutCommonEnds(before, after);
  if (oldLines.length * newLines.length > pairsMax)
    return [...marked('-', oldLines), ...marked('+', newLines)];
  const commonLength = tabulateCommonLengths(oldLines, newLines);
  const changes: string[] = [];
  let oldAt = 0;
  let newAt = 0;
  // Where the lines differ, advance on the side that leaves more lines in common.
  while (oldAt < oldLines.length && newAt < newLines.length) {
    if (oldLines[oldAt] === newLines[newAt]) {
      oldAt += 1;
      newAt += 1;
    } else if (commonLength(oldAt + 1, newAt) >= commonLength(oldAt, newAt + 1)) {
      changes.push(`- ${oldLines[oldAt] ?? ''}`);
      oldAt += 1;
    } else {
      changes.push(`+ ${newLines[newAt] ?? ''}`);
      newAt += 1;
    }
  }
  return [...changes, ...marked('-', oldLines.slice(oldAt)), ...marked('+', newLines.slice(newAt))];
};

const byName = <Value>(values: Readonly<Record<string, Value>>): readonly (readonly [string, Value])[] =>
  Object.entries(values).toSorted(([one], [other]) => (one < other ? -1 : 1));

const taskLines = ({ files, metadata, aliases = {}, sums }: TaskDescription): readonly string[] => [
  `files ${files.toSorted().join(' ')}`,
  ...byName(sums).map(([file, sum]) => `${file} ${sum}`),
  ...byName(aliases).map(([name, type]) => `type ${name} = ${type}`),
  ...(metadata?.split('\n') ?? []),
];

/** Everything that affects a run, as lines by section (`Difference.what`). The publication's commit and time are omitted. */
const contentOf = (publication: Publication | undefined): ReadonlyMap<string, readonly string[]> => {
  if (publication === undefined) return new Map();
  const { nodes = [], fixed, beside, tasks } = publication;
  return new Map<string, readonly string[]>([
    ['nodes', nodes],
    ['fixed parameters', byName(fixed).map(([name, value]) => `${name}=${jsonText(value)}`)],
    ['queue', beside ? ['beside'] : []],
    ...byName(filesAsWritten(publication)).map(
      ([name, { text }]) => [`plan ${name}`, text.split('\n')] as const,
    ),
    ...byName(tasks).map(([name, task]) => [`task ${name}`, taskLines(task)] as const),
  ]);
};

export const differences = (before: Publication | undefined, after: Publication): readonly Difference[] => {
  const oldContent = contentOf(before);
  const newContent = contentOf(after);
  const sections = new Set([...newContent.keys(), ...oldContent.keys()]);
  const changes = [...sections].map((what) => ({
    what,
    lines: changedLines(oldContent.get(what) ?? [], newContent.get(what) ?? []),
  }));
  const defaults = { what: 'defaults', lines: marked('+', before ? defaultsGained(before, after) : []) };
  return [...changes, defaults].filter(({ lines }) => lines.length > 0);
};
