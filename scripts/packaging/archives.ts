/** Builds the archives of the Puppet module and of the npm packages, with the build's version in their manifests. */
import { execFileSync } from 'node:child_process';
import { mkdtempSync, readdirSync, readFileSync, rmSync, statSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import process from 'node:process';
import { gzipSync } from 'node:zlib';
import { manifestWithVersion } from './contents.ts';
import { withManual } from './module-manual.ts';
import type { PackagedFile } from '../../src/cli/cluster/tar.ts';
import { tar } from '../../src/cli/cluster/tar.ts';

/** A file of a release, by its path in the output directory. */
export type ReleaseFile = readonly [path: string, content: Uint8Array];

export interface Build {
  /** The directory with the program's package.json. */
  readonly root: string;
  readonly version: string;
  readonly modifiedSeconds: number;
}

const manifests = new Set(['package.json', 'puppet/metadata.json']);

/** As in the `files` of package.json: one star is part of a name, and two stars are any number of directories. */
const matches = (path: string, pattern: string): boolean => {
  const source = pattern.replaceAll(/\*\*\/|\W/g, (part) => {
    if (part === '**/') return '(?:.*/)?';
    return part === '*' ? '[^/]*' : `\\${part}`;
  });
  return new RegExp(`^${source}$`).test(path);
};

/** The file, or the directory and everything in it. */
const filesAt = (build: Build, path: string, skipped: readonly string[]): readonly PackagedFile[] => {
  if (skipped.some((pattern) => matches(path, pattern))) return [];
  const source = join(build.root, path);
  const stats = statSync(source);
  if (stats.isDirectory()) {
    const names = readdirSync(source).sort();
    return [{ path, mode: 0o755 }, ...names.flatMap((name) => filesAt(build, `${path}/${name}`, skipped))];
  }
  const content = manifests.has(path) ? manifestWithVersion(source, build.version) : readFileSync(source);
  return [{ path, content, mode: (stats.mode & 0o100) === 0 ? 0o644 : 0o755 }];
};

/** The Forge and `puppet module install` want the module in a directory of its own, a Puppetfile wants it without one. */
export const moduleArchives = async (
  build: Build,
  publicKey?: Uint8Array,
): Promise<readonly ReleaseFile[]> => {
  const { version, modifiedSeconds } = build;
  const [, ...own] = filesAt(build, 'puppet', ['puppet/examples', 'puppet/files']);
  const files = [
    ...withManual(own, (path) => filesAt(build, path, ['puppet/files'])),
    ...filesAt(build, 'LICENSE', []),
    // A site without a repository copies the packages here.
    { path: 'files', mode: 0o755 },
    ...(publicKey === undefined ? [] : [{ path: 'files/repository.asc', mode: 0o644, content: publicKey }]),
  ];
  const title = `futurestore-futurestore-${version}`;
  const below = files.map((file) => ({ ...file, path: `${title}/${file.path}` }));
  return [
    [`${title}.tar.gz`, gzipSync(await tar([{ path: title, mode: 0o755 }, ...below], modifiedSeconds))],
    [`futurestore-puppetfile-${version}.tar.gz`, gzipSync(await tar(files, modifiedSeconds))],
  ];
};

/** The files that package.json selects for the npm package. */
export const npmFiles = (build: Build): readonly PackagedFile[] => {
  const { files: listed } = JSON.parse(readFileSync(join(build.root, 'package.json'), 'utf8')) as {
    readonly files: readonly string[];
  };
  const skipped = listed.filter((path) => path.startsWith('!')).map((path) => path.slice(1));
  return ['package.json', ...listed.filter((path) => !path.startsWith('!'))]
    .flatMap((path) => filesAt(build, path, [...skipped, 'puppet/files']))
    .filter(({ content }) => content !== undefined);
};

/** `npm pack` cannot make this archive: it reads the version from package.json before it runs any script. */
export const npmArchive = async (build: Build): Promise<ReleaseFile> => [
  `futurestore-${build.version}.tgz`,
  gzipSync(await tar(npmFiles(build), build.modifiedSeconds, 'package/')),
];

/** The client library alone, as `npm run pack:client` makes it. */
export const clientArchive = ({ root, version }: Build): ReleaseFile => {
  const directory = mkdtempSync(join(tmpdir(), 'futurestore-client-archive-'));
  try {
    const script = join(root, 'scripts', 'pack-client.mjs');
    execFileSync(process.execPath, [script, directory, version], { stdio: ['ignore', 'ignore', 'inherit'] });
    const [name = ''] = readdirSync(directory);
    return [`futurestore-client-${version}.tgz`, readFileSync(join(directory, name))];
  } finally {
    rmSync(directory, { recursive: true });
  }
};
