/** `npm run package` builds the deb and rpm packages and the Puppet module's archive. It needs only npm and tar. */
import { spawnSync } from 'node:child_process';
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join, relative, resolve } from 'node:path';
import process from 'node:process';
import { parseArgs, promisify } from 'node:util';
import { gzip } from 'node:zlib';
import { packageParts } from './contents.ts';
import { debOf } from './deb.ts';
import { nodeBinary } from './node-binary.ts';
import { rpmOf } from './rpm.ts';
import { sbomOf } from './sbom.ts';
import type { PackagedFile } from './tar.ts';
import { tar } from './tar.ts';

/** npm runs scripts in the repository's root. */
const root = resolve('.');
const { version: ownVersion } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8')) as {
  readonly version: string;
};

const architectures = [
  { npm: 'x64', deb: 'amd64', rpm: 'x86_64' },
  { npm: 'arm64', deb: 'arm64', rpm: 'aarch64' },
] as const;

const { values } = parseArgs({
  options: {
    key: { type: 'string' },
    architecture: { type: 'string', multiple: true },
    'without-node': { type: 'boolean' },
    output: { type: 'string', default: join('dist', 'packages') },
    help: { type: 'boolean' },
  },
});

const usage = `npm run package -- [options]
  --key ID               sign the packages with this gpg key
  --architecture NAME    ${architectures.map(({ deb }) => deb).join(' or ')}; can be repeated (default: both)
  --without-node         depend on the system's Node.js instead of bundling one
  --output DIR           (default: dist/packages)
`;

const sign =
  values.key === undefined
    ? undefined
    : (content: Uint8Array): Uint8Array => {
        const options = [
          '--batch',
          '--detach-sign',
          '--digest-algo',
          'SHA256',
          '--local-user',
          values.key ?? '',
        ];
        const { status, stdout, stderr, error } = spawnSync('gpg', options, { input: content });
        if (status !== 0)
          throw new Error(`gpg failed to sign: ${error?.message ?? stderr.toString().trim()}`);
        return stdout;
      };

/** The Forge and `puppet module install` want the module in a directory of its own, a Puppetfile wants it without one. */
const puppetModule = async (
  modifiedSeconds: number,
): Promise<readonly (readonly [name: string, content: Uint8Array])[]> => {
  const source = join(root, 'puppet');
  const metadata = JSON.parse(readFileSync(join(source, 'metadata.json'), 'utf8')) as {
    readonly name: string;
  };
  const title = `${metadata.name}-${ownVersion}`;
  const own = readdirSync(source, { recursive: true, withFileTypes: true })
    .map((entry): PackagedFile => {
      const file = join(entry.parentPath, entry.name);
      const path = relative(source, file);
      return {
        path,
        mode: entry.isDirectory() ? 0o755 : 0o644,
        ...(entry.isFile() && { content: readFileSync(file) }),
      };
    })
    .filter(({ path }) => !/^(examples|files)(\/|$)/.test(path))
    .toSorted((one, other) => (one.path < other.path ? -1 : 1));
  const license = { path: 'LICENSE', mode: 0o644, content: readFileSync(join(root, 'LICENSE')) };
  const files = [...own, license];
  // Packages for the nodes go into `files`.
  const below = [...files, { path: 'files', mode: 0o755 }].map((file) => ({
    ...file,
    path: `${title}/${file.path}`,
  }));
  const archive = (all: readonly PackagedFile[]): Promise<Uint8Array> =>
    promisify(gzip)(tar(all, modifiedSeconds));
  return [
    [`${title}.tar.gz`, await archive([{ path: title, mode: 0o755 }, ...below])],
    [`futurestore-puppetfile-${ownVersion}.tar.gz`, await archive(files)],
  ];
};

const megabytes = (bytes: number): string => `${(bytes / 1e6).toFixed(1)} MB`;

const main = async (): Promise<void> => {
  if (values.help === true) {
    process.stdout.write(usage);
    return;
  }
  const wanted = values.architecture ?? architectures.map(({ deb }) => deb);
  const unknown = wanted.find((name) => !architectures.some(({ deb }) => deb === name));
  if (unknown !== undefined) throw new Error(`unsupported architecture ${unknown}\n${usage}`);
  const output = resolve(values.output);
  mkdirSync(output, { recursive: true });
  const write = ([name, content]: readonly [string, Uint8Array]): void => {
    writeFileSync(join(output, name), content);
    process.stdout.write(`${relative('.', join(output, name))}  ${megabytes(content.length)}\n`);
  };
  // Whoever sets it gets the same packages again.
  const modifiedSeconds = Number(process.env['SOURCE_DATE_EPOCH'] ?? Math.floor(Date.now() / 1000));
  for (const archive of await puppetModule(modifiedSeconds)) write(archive);
  for (const { npm, deb, rpm } of architectures.filter((one) => wanted.includes(one.deb))) {
    const node = values['without-node'] === true ? undefined : await nodeBinary(npm);
    const parts = packageParts(root, node);
    const version = ownVersion.replace('-', '~');
    write([`futurestore_${version}_${deb}.deb`, await debOf(parts, deb, modifiedSeconds, sign)]);
    write([`futurestore-${version}-1.${rpm}.rpm`, await rpmOf(parts, rpm, modifiedSeconds, sign)]);
    write([`futurestore_${version}_${deb}.cdx.json`, sbomOf(root, node)]);
    const installed = parts.files.reduce((sum, { content }) => sum + (content?.length ?? 0), 0);
    const ofNode = node === undefined ? '' : `, of which Node.js is ${megabytes(node.program.length)}`;
    process.stdout.write(`  installed: ${megabytes(installed)}${ofNode}\n`);
  }
};

try {
  await main();
} catch (error) {
  process.stderr.write(`npm run package: ${error instanceof Error ? error.message : String(error)}\n`);
  process.exitCode = 1;
}
