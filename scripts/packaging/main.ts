/** `npm run package` builds everything that a site installs. It needs only npm and tar, and gpg to sign. */
import { join, resolve } from 'node:path';
import process from 'node:process';
import { parseArgs } from 'node:util';
import { builtVersion } from './contents.ts';
import { nodeBinary } from './node-binary.ts';
import { architectures, writeRelease } from './release.ts';
import { gpgSigner } from './signer.ts';

const known: readonly string[] = architectures.map(({ deb }) => deb);

const usage = `npm run package -- [options]
  --key ID               sign with this gpg key, and make the output an apt and dnf repository
  --architecture NAME    ${known.join(' or ')}; can be repeated (default: both)
  --without-node         depend on the system's Node.js instead of bundling one
  --tag TAG              fail unless this git tag, such as v0.6.0, names the version
  --output DIR           (default: dist/packages)`;

const report = (line: string): void => void process.stdout.write(`${line}\n`);

/** A series' first release is tagged `v0.6.0`, and a later one by its version, such as `v0.6.3300`. */
const checkTag = (tag: string, version: string): void => {
  const [number = ''] = version.split('+');
  const tags = [`v${number.replace(/^(\d+\.\d+).*/, '$1.0')}`, `v${number}`];
  if (!tags.includes(tag))
    throw new Error(`the tag ${tag} does not name the version ${version}: use ${tags.join(' or ')}`);
};

const main = async (): Promise<void> => {
  const { values } = parseArgs({
    options: {
      key: { type: 'string' },
      architecture: { type: 'string', multiple: true },
      'without-node': { type: 'boolean' },
      tag: { type: 'string' },
      output: { type: 'string', default: join('dist', 'packages') },
      help: { type: 'boolean' },
    },
  });
  if (values.help === true) return report(usage);
  const wanted = values.architecture ?? known;
  const unknown = wanted.find((name) => !known.includes(name));
  if (unknown !== undefined) throw new Error(`unsupported architecture ${unknown}\n${usage}`);
  // npm runs scripts in the repository's root.
  const root = resolve('.');
  const version = builtVersion(root);
  if (values.tag !== undefined) checkTag(values.tag, version);
  await writeRelease({
    root,
    version,
    // This variable makes unsigned packages reproducible.
    modifiedSeconds: Number(process.env['SOURCE_DATE_EPOCH'] ?? Math.floor(Date.now() / 1000)),
    output: resolve(values.output),
    architectures: wanted,
    ...(values['without-node'] !== true && { nodeFor: nodeBinary }),
    ...(values.key !== undefined && { signer: gpgSigner(values.key) }),
    report,
  });
  report(
    values.key === undefined
      ? `Built version ${version}, unsigned. For apt and dnf repositories, add --key ID.`
      : `Built version ${version}. Copy ${values.output} to a web server, and set futurestore::repository to its URL.`,
  );
  if (/^\d+\.\d+\.0\+/.test(version))
    process.stderr.write(
      `warning: git cannot count the commits here, so ${version} will not upgrade a build from a full clone. ` +
        'Build in a full clone (git fetch --unshallow) that you own, or set FUTURESTORE_VERSION.\n',
    );
};

try {
  await main();
} catch (error) {
  process.stderr.write(`npm run package: ${error instanceof Error ? error.message : String(error)}\n`);
  process.exitCode = 1;
}
