/**
 * Packs this program and all its dependencies as installed on this machine. A node therefore needs no registry, and an
 * operator's signature covers every file.
 */
import { existsSync, readdirSync, readFileSync, realpathSync } from 'node:fs';
import { dirname, extname, join } from 'node:path';
import type { Files } from './archive.ts';

/** Other files are documentation, types and sources. */
const runtimeExtensions = new Set([
  '.js',
  '.cjs',
  '.mjs',
  '.json',
  '.node',
  '.rb',
  '.sh',
  '.yaml',
  '.proto',
  '.html',
  '.css',
  '.svg',
]);

/** The direct dependencies that are packed separately. All others are bundled into `dist`. */
const unbundledDependencies = ['classic-level', 'preact'];

/** The program's own directory in the archive. Every other directory's archive path ends with a slash. */
const archiveRoot = '';

/** Maps each package's archive path, such as `node_modules/preact/`, to its source: its directory on this machine. */
type Layout = Map<string, string>;

interface Manifest {
  readonly dependencies?: Readonly<Record<string, string>>;
  readonly optionalDependencies?: Readonly<Record<string, string>>;
}

const manifestIn = (directory: string): Manifest =>
  JSON.parse(readFileSync(join(directory, 'package.json'), 'utf8')) as Manifest;

/** Where Node.js finds a package that a file in the directory imports. */
const findPackage = (name: string, directory: string): string | undefined => {
  const found = join(directory, 'node_modules', name);
  if (existsSync(join(found, 'package.json'))) return realpathSync(found);
  const parent = dirname(directory);
  return parent === directory ? undefined : findPackage(name, parent);
};

/** Like `findPackage`, but within the archive: the source of the package that an import from `archivePath` would get. */
const findInLayout = (layout: Layout, name: string, archivePath: string): string | undefined => {
  const source = layout.get(`${archivePath}node_modules/${name}/`);
  if (source !== undefined || archivePath === archiveRoot) return source;
  const enclosingPackage = archivePath.slice(0, archivePath.lastIndexOf('node_modules/'));
  return findInLayout(layout, name, enclosingPackage);
};

/** Hoists a dependency to the top of the archive. If its importer would find another version, it is nested inside the importer instead. */
const placeDependency = (layout: Layout, importerPath: string, name: string, source: string): void => {
  const visibleSource = findInLayout(layout, name, importerPath);
  if (visibleSource === undefined) layout.set(`node_modules/${name}/`, source);
  else if (visibleSource !== source) layout.set(`${importerPath}node_modules/${name}/`, source);
};

/** Places the program and all its dependencies. */
const layOutPackages = (root: string): Layout => {
  const layout: Layout = new Map<string, string>([[archiveRoot, root]]);
  // The loop also visits the packages that it adds, and so reaches indirect dependencies.
  for (const [archivePath, source] of layout) {
    const { dependencies = {}, optionalDependencies = {} } = manifestIn(source);
    const names =
      archivePath === archiveRoot
        ? unbundledDependencies
        : Object.keys({ ...dependencies, ...optionalDependencies }).sort();
    for (const name of names) {
      const dependencySource = findPackage(name, source);
      if (dependencySource !== undefined) placeDependency(layout, archivePath, name, dependencySource);
      else if (!Object.hasOwn(optionalDependencies, name))
        throw new Error(`${name} is missing on this machine: reinstall futurestore`);
    }
  }
  return layout;
};

/** Whether this directory has native binaries for a system other than Linux. */
const isForeignPrebuild = (directory: string, name: string): boolean =>
  directory.endsWith('/prebuilds') && !name.startsWith('linux');

const addFiles = (files: Map<string, Uint8Array>, source: string, archivePath: string): void => {
  for (const entry of readdirSync(source, { withFileTypes: true })) {
    const { name } = entry;
    const path = join(source, name);
    if (entry.isDirectory()) {
      if (name !== 'node_modules' && !isForeignPrebuild(source, name))
        addFiles(files, path, `${archivePath}${name}/`);
    } else if (entry.isFile() && runtimeExtensions.has(extname(name)))
      files.set(`${archivePath}${name}`, readFileSync(path));
  }
};

const addProgramFiles = (files: Map<string, Uint8Array>, source: string): void => {
  for (const file of ['package.json', 'puppet/bolt_plugin.json'])
    files.set(file, readFileSync(join(source, file)));
  // The Puppet module's tasks and plans are built in, so they work without the module.
  for (const part of ['dist', 'proto', 'puppet/orchestration', 'puppet/tasks'])
    addFiles(files, join(source, part), `${part}/`);
};

/** `root`: the directory with the program's package.json. */
export const ownFiles = (root: string): Files => {
  const files = new Map<string, Uint8Array>();
  for (const [archivePath, source] of layOutPackages(root)) {
    if (archivePath === archiveRoot) addProgramFiles(files, source);
    else addFiles(files, source, archivePath);
  }
  // Omit the output of `npm run package`.
  const entries = [...files].filter(([path]) => !path.startsWith('dist/packages/'));
  return new Map(entries.sort(([path], [otherPath]) => (path < otherPath ? -1 : 1)));
};
