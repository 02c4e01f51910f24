/** Builds a package for Debian and Ubuntu: an `ar` archive of two compressed tar archives. See `man 5 deb`. */
import { createHash } from 'node:crypto';
import { promisify } from 'node:util';
import { gunzipSync, gzip } from 'node:zlib';
import type { PackageParts } from './contents.ts';
import type { PackagedFile } from '../../src/cli/cluster/tar.ts';
import { tar } from '../../src/cli/cluster/tar.ts';

const compressed = promisify(gzip);

const member = (name: string, content: Uint8Array, modifiedSeconds: number): Uint8Array =>
  Buffer.concat([
    Buffer.from(
      `${name.padEnd(16)}${String(modifiedSeconds).padEnd(12)}${'0'.padEnd(6)}${'0'.padEnd(6)}${'100644'.padEnd(8)}${String(content.length).padEnd(10)}\`\n`,
    ),
    content,
    Buffer.from(content.length % 2 === 0 ? '' : '\n'),
  ]);

const controlOf = (
  { name, version, summary, description, files, systemNode }: PackageParts,
  architecture: string,
): string =>
  `Package: ${name}
Version: ${version.replace('-', '~')}
Architecture: ${architecture}
Maintainer: Futurestore
Installed-Size: ${Math.ceil(files.reduce((sum, { content }) => sum + Math.ceil((content?.length ?? 4096) / 1024), 0))}
Depends: libc6 (>= 2.28), libstdc++6 (>= 8), ${systemNode === undefined ? 'libatomic1' : `nodejs (>= ${systemNode})`}, passwd
Section: admin
Priority: optional
Description: ${summary}
${description
  .split('\n')
  .map((line) => ` ${line}`)
  .join('\n')}
`;

/** dpkg has a name for each moment, and tells by an argument what happens. */
const scriptsOf = ({ scripts }: PackageParts): readonly (readonly [string, string])[] => [
  ['postinst', scripts.installed],
  ['prerm', `if [ "$1" = remove ]; then\n${scripts.beforeRemoval}fi\n`],
  ['postrm', `${scripts.removed}if [ "$1" = purge ]; then\n${scripts.purged}fi\n`],
];

/** `sign`: makes a detached signature, as debsig-verify reads it. */
export const debOf = async (
  parts: PackageParts,
  architecture: string,
  modifiedSeconds: number,
  sign?: (content: Uint8Array) => Uint8Array,
): Promise<Uint8Array> => {
  const { files } = parts;
  const sums = files.flatMap(({ path, content, isConfiguration }) =>
    content === undefined || isConfiguration === true
      ? []
      : [`${createHash('md5').update(content).digest('hex')}  ${path}\n`],
  );
  const configuration = files.flatMap((file) => (file.isConfiguration === true ? [`/${file.path}\n`] : []));
  const text = (path: string, content: string, mode = 0o644): PackagedFile => ({
    path,
    content: Buffer.from(content),
    mode,
  });
  const control = await tar(
    [
      text('control', controlOf(parts, architecture)),
      text('conffiles', configuration.join('')),
      text('md5sums', sums.join('')),
      ...scriptsOf(parts).map(([name, script]) => text(name, `#!/bin/sh\nset -e\n${script}`, 0o755)),
    ],
    modifiedSeconds,
    './',
  );
  const members: readonly (readonly [string, Uint8Array])[] = [
    ['debian-binary', Buffer.from('2.0\n')],
    ['control.tar.gz', await compressed(control)],
    ['data.tar.gz', await compressed(await tar(files, modifiedSeconds, './'))],
  ];
  const signature = sign?.(Buffer.concat(members.map(([, content]) => content)));
  return Buffer.concat([
    Buffer.from('!<arch>\n'),
    ...[...members, ...(signature === undefined ? [] : [['_gpgorigin', signature] as const])].map(
      ([name, content]) => member(name, content, modifiedSeconds),
    ),
  ]);
};

/** The control file of a package that `debOf` has built, in this or an earlier version. */
export const controlIn = (content: Uint8Array): string => {
  const file = Buffer.from(content.buffer, content.byteOffset, content.length);
  const members = new Map<string, Buffer>();
  for (let at = '!<arch>\n'.length; at < file.length;) {
    const bytes = Number.parseInt(file.toString('latin1', at + 48, at + 58), 10);
    const end = at + 60 + bytes;
    if (!(bytes >= 0 && end <= file.length)) throw new Error('it is incomplete or not a Debian package');
    members.set(file.toString('latin1', at, at + 16).trim(), file.subarray(at + 60, end));
    at = end + (bytes % 2);
  }
  const control = members.get('control.tar.gz');
  const archive = control && gunzipSync(control);
  if (archive?.toString('latin1', 0, 10) !== './control\0') throw new Error('this command did not build it');
  return archive.toString('utf8', 512, 512 + Number.parseInt(archive.toString('latin1', 124, 135), 8));
};
