/** Builds the signed index of an apt repository. See https://wiki.debian.org/DebianRepository/Format. */
import type { ReleaseFile } from './archives.ts';
import { controlIn } from './deb.ts';
import { sha256Of } from './node-binary.ts';
import type { Signer } from './signer.ts';

/** A package's entry in the index. */
export const aptEntry = ([path, content]: ReleaseFile): string =>
  `${controlIn(content)}Filename: ${path}\nSize: ${content.length}\nSHA256: ${sha256Of(content)}\n\n`;

export const aptIndex = (
  entries: readonly string[],
  architectures: readonly string[],
  signer: Signer,
): readonly ReleaseFile[] => {
  const lists = architectures.map((architecture): ReleaseFile => [
    `main/binary-${architecture}/Packages`,
    Buffer.from(entries.filter((entry) => entry.includes(`\nArchitecture: ${architecture}\n`)).join('')),
  ]);
  // The date is never SOURCE_DATE_EPOCH, because apt ignores an index that is older than the one it has.
  const release = Buffer.from(`Origin: Futurestore
Label: Futurestore
Suite: stable
Codename: stable
Date: ${new Date().toUTCString()}
Architectures: ${architectures.join(' ')}
Components: main
Acquire-By-Hash: yes
SHA256:
${lists.map(([path, content]) => ` ${sha256Of(content)} ${content.length} ${path}\n`).join('')}`);
  const files: readonly ReleaseFile[] = [
    // A cache can serve an old `Packages` with the new `InRelease`. It cannot with these names, which apt prefers.
    ...lists.map(([path, content]): ReleaseFile => [
      path.replace(/Packages$/, `by-hash/SHA256/${sha256Of(content)}`),
      content,
    ]),
    ...lists,
    ['Release', release],
    ['Release.gpg', signer.signArmored(release)],
    ['InRelease', signer.clearSign(release)],
  ];
  return files.map(([path, content]) => [`dists/stable/${path}`, content]);
};
