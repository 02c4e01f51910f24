/** The Puppet module's pages link to the manual, which has no public address. So the module's archives get a copy of it. */
import { posix } from 'node:path';
import type { PackagedFile } from '../../src/cli/cluster/tar.ts';

const module = 'puppet/';
const manual = 'manual';
/** The path of a relative Markdown link, without its anchor. */
const linkPath = /(?<=\]\()(?![a-z]+:)[^)#\s]+/g;

const pageText = ({ path, content }: PackagedFile): string | undefined =>
  path.endsWith('.md') && content !== undefined ? Buffer.from(content).toString() : undefined;

const targetOf = (page: string, link: string): string =>
  posix.join(posix.dirname(page), link).replace(/\/$/, '');

/**
 * The module's files by their paths in an archive, and below `manual/` everything that links lead to from there.
 * `own` and `filesAt` use the repository's paths.
 */
export const withManual = (
  own: readonly PackagedFile[],
  filesAt: (path: string) => readonly PackagedFile[],
): readonly PackagedFile[] => {
  const ownPaths = new Set(own.map(({ path }) => path));
  const copies = new Map<string, PackagedFile>();
  const directories = new Set<string>();

  const copy = (target: string): void => {
    if (copies.has(target)) return;
    for (let parent = posix.dirname(target); parent !== '.'; parent = posix.dirname(parent))
      directories.add(parent);
    const files = filesAt(target).filter(({ path }) => !copies.has(path));
    for (const file of files) copies.set(file.path, file);
    for (const file of files)
      for (const link of pageText(file)?.match(linkPath) ?? []) copy(targetOf(file.path, link));
  };

  const relinked = own.map((file) => {
    const path = file.path.slice(module.length);
    const text = pageText(file)?.replaceAll(linkPath, (link) => {
      const target = targetOf(file.path, link);
      if (ownPaths.has(target)) return link;
      copy(target);
      return posix.relative(posix.dirname(path), `${manual}/${target}`);
    });
    return { ...file, path, ...(text !== undefined && { content: Buffer.from(text) }) };
  });

  for (const path of directories) copies.set(path, { path, mode: 0o755 });
  const sorted = [...copies.values()].toSorted((one, other) => (one.path < other.path ? -1 : 1));
  return [
    ...relinked,
    { path: manual, mode: 0o755 },
    ...sorted.map((file) => ({ ...file, path: `${manual}/${file.path}` })),
  ];
};
