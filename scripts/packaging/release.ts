/** Writes everything that a site installs into one directory. With a signer, that directory is also an apt and a dnf repository. */
import { existsSync, mkdirSync, readdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { dirname, join, relative } from 'node:path';
import { aptEntry, aptIndex } from './apt-repository.ts';
import { clientArchive, moduleArchives, npmArchive, type Build, type ReleaseFile } from './archives.ts';
import { packageParts } from './contents.ts';
import { debOf } from './deb.ts';
import { dnfEntry, dnfIndex } from './dnf-repository.ts';
import { sha256Of, type NodeBinary } from './node-binary.ts';
import { rpmOf } from './rpm.ts';
import { sbomOf } from './sbom.ts';
import type { Signer } from './signer.ts';

export const architectures = [
  { npm: 'x64', deb: 'amd64', rpm: 'x86_64' },
  { npm: 'arm64', deb: 'arm64', rpm: 'aarch64' },
] as const;

interface Release extends Build {
  readonly output: string;
  /** By Debian's names. */
  readonly architectures: readonly string[];
  /** Absent: the packages need the system's Node.js. */
  readonly nodeFor?: (architecture: 'x64' | 'arm64') => Promise<NodeBinary>;
  readonly signer?: Signer;
  readonly report?: (line: string) => void;
}

const keyFile = 'repository.asc';

const megabytes = (bytes: number): string => `${(bytes / 1e6).toFixed(1)} MB`;

/** A web server may be serving the directory, so no file is ever half written. */
const writeTo = (output: string, [path, content]: ReleaseFile): void => {
  const file = join(output, path);
  mkdirSync(dirname(file), { recursive: true });
  writeFileSync(`${file}.new`, content);
  renameSync(`${file}.new`, file);
};

/** Covers the earlier versions in the directory too, since other Puppet environments and rollbacks still install them. */
export const writeIndexes = (output: string, signer?: Signer): void => {
  const entries = <Entry>(names: RegExp, entryOf: (file: ReleaseFile) => Entry): readonly Entry[] =>
    readdirSync(output)
      .filter((name) => /^futurestore[\w.+~-]+$/.test(name) && names.test(name))
      .sort()
      .map((name) => {
        try {
          return entryOf([name, readFileSync(join(output, name))]);
        } catch (cause) {
          const problem = cause instanceof Error ? cause.message : String(cause);
          throw new Error(`cannot index ${join(output, name)} (${problem}): remove it and try again`, {
            cause,
          });
        }
      });
  const checksums = Buffer.from(
    entries(
      /\.(deb|rpm|tgz|tar\.gz|cdx\.json)$/,
      ([name, content]) => `${sha256Of(content)}  ${name}\n`,
    ).join(''),
  );
  const files: ReleaseFile[] = [['SHA256SUMS', checksums]];
  if (signer !== undefined)
    files.push(
      ['SHA256SUMS.asc', signer.signArmored(checksums)],
      [keyFile, signer.publicKey],
      ...aptIndex(
        entries(/\.deb$/, aptEntry),
        architectures.map(({ deb }) => deb),
        signer,
      ),
      ...dnfIndex(entries(/\.rpm$/, dnfEntry), signer),
    );
  for (const file of files) writeTo(output, file);
};

export const writeRelease = async (release: Release): Promise<void> => {
  const { root, version, modifiedSeconds, output, signer, report } = release;
  if (signer === undefined && existsSync(join(output, keyFile)))
    throw new Error(`${output} is a signed repository: pass --key, or choose another --output`);
  const write = (path: string, content: Uint8Array): void => {
    writeTo(output, [path, content]);
    report?.(`${relative('.', join(output, path))}  ${megabytes(content.length)}`);
  };
  for (const archive of [
    ...(await moduleArchives(release, signer?.publicKey)),
    await npmArchive(release),
    clientArchive(release),
  ])
    write(...archive);
  for (const { npm, deb, rpm } of architectures.filter((one) => release.architectures.includes(one.deb))) {
    const node = await release.nodeFor?.(npm);
    const parts = packageParts(root, node, version);
    const plain = version.replace('-', '~');
    write(`futurestore_${plain}_${deb}.deb`, await debOf(parts, deb, modifiedSeconds, signer?.sign));
    write(`futurestore-${plain}-1.${rpm}.rpm`, await rpmOf(parts, rpm, modifiedSeconds, signer?.sign));
    write(`futurestore_${plain}_${deb}.cdx.json`, sbomOf(root, node, version));
    const installed = parts.files.reduce((sum, { content }) => sum + (content?.length ?? 0), 0);
    const ofNode = node === undefined ? '' : `, of which Node.js is ${megabytes(node.program.length)}`;
    report?.(`  installed: ${megabytes(installed)}${ofNode}`);
  }
  writeIndexes(output, signer);
};
