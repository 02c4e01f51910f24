/** The Node.js that the packages include, which is downloaded once into `build`. */
import { existsSync, mkdirSync, renameSync, writeFileSync } from 'node:fs';
import { dirname, resolve } from 'node:path';
import process from 'node:process';
import { bundledNodeVersion, nodeBinary } from '../../scripts/packaging/node-binary.ts';

/** Returns the path of the program. Throws if it cannot be downloaded. */
export const bundledNode = async (): Promise<string> => {
  const { arch } = process;
  if (arch !== 'x64' && arch !== 'arm64') throw new Error(`there are no packages for ${arch}`);
  const file = resolve('build', `node-${bundledNodeVersion}`, 'node');
  if (existsSync(file)) return file;
  const { program } = await nodeBinary(arch);
  mkdirSync(dirname(file), { recursive: true });
  writeFileSync(`${file}.partial`, program, { mode: 0o755 });
  renameSync(`${file}.partial`, file);
  return file;
};
