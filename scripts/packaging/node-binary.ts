/** Downloads the Node.js binary for any architecture from the npm registry. */
import { execFile } from 'node:child_process';
import { createHash } from 'node:crypto';
import { mkdtemp, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';

const execute = promisify(execFile);

/** From version 26 on, a relay can give back a part of the program's memory. */
export const bundledNodeVersion = '26.15.1';

/**
 * Of `bin/node`, by npm's name of the architecture. The npm packages are not published by the Node.js project: take the checksums for a
 * new version from the `bin/node` in its signed archives at nodejs.org.
 */
const pinnedSha256 = {
  x64: '6ed25b3b5f44fc7cc4802bd4e71535b0a55a0b693f4d60c7f134b0ee06042a33',
  arm64: '62ef2e996f2243b00e542354359321a1fad6325906847ae49f6df1db3c2b5f5b',
} as const;

export const sha256Of = (content: Uint8Array): string => createHash('sha256').update(content).digest('hex');

export interface NodeBinary {
  readonly version: string;
  readonly program: Uint8Array;
  readonly license: string;
}

/** Where the header of a 64-bit ELF file has its fields. */
const fields = {
  programs: 0x20,
  sections: 0x28,
  programBytes: 0x36,
  programCount: 0x38,
  sectionCount: 0x3c,
  names: 0x3e,
};

/**
 * Without the symbols for debuggers, which are a fifth of it. They are in sections behind all that is loaded into memory, so the
 * file can end there.
 */
export const withoutSymbols = (file: Uint8Array): Uint8Array => {
  const elf = Buffer.from(file);
  const [start, bytes, count] = [
    Number(elf.readBigUInt64LE(fields.programs)),
    elf.readUInt16LE(fields.programBytes),
    elf.readUInt16LE(fields.programCount),
  ];
  const ends = Array.from({ length: count }, (_, index) => {
    const at = start + index * bytes;
    return Number(elf.readBigUInt64LE(at + 0x08) + elf.readBigUInt64LE(at + 0x20));
  });
  elf.writeBigUInt64LE(0n, fields.sections);
  elf.writeUInt16LE(0, fields.sectionCount);
  elf.writeUInt16LE(0, fields.names);
  return elf.subarray(0, Math.max(...ends));
};

export const nodeBinary = async (
  architecture: keyof typeof pinnedSha256,
  npmOptions: readonly string[] = [],
): Promise<NodeBinary> => {
  const source = `node-linux-${architecture}@${bundledNodeVersion}`;
  const directory = await mkdtemp(join(tmpdir(), 'futurestore-node-'));
  try {
    const { stdout } = await execute(
      'npm',
      ['pack', '--silent', ...npmOptions, '--pack-destination', directory, source],
      {
        cwd: directory,
      },
    );
    await execute('tar', [
      '-xzf',
      join(directory, stdout.trim()),
      '-C',
      directory,
      'package/bin/node',
      'package/LICENSE',
    ]);
    const program = await readFile(join(directory, 'package', 'bin', 'node'));
    const [found, pinned] = [sha256Of(program), pinnedSha256[architecture]];
    if (found !== pinned)
      throw new Error(
        `the Node.js in ${source} has the SHA-256 ${found}, not the pinned ${pinned}: check your npm registry, or use --without-node`,
      );
    return {
      version: bundledNodeVersion,
      program: withoutSymbols(program),
      license: await readFile(join(directory, 'package', 'LICENSE'), 'utf8'),
    };
  } finally {
    await rm(directory, { recursive: true, force: true });
  }
};
