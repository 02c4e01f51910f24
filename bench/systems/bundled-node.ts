/** The Node.js that the packages include, which is downloaded once into `build`. */
import { spawnSync } from 'node:child_process';
import { existsSync, mkdirSync, renameSync, writeFileSync } from 'node:fs';
import { dirname, resolve } from 'node:path';
import process from 'node:process';
import { bundledNodeVersion, nodeBinary } from '../../scripts/packaging/node-binary.ts';

/** Left to itself, npm retries for minutes. */
const npmOptions = ['--fetch-retries=0', '--fetch-timeout=60000'];
const answerWithinMs = 15_000;

/** Returns the path of the program. Throws if it cannot be downloaded. */
export const bundledNode = async (): Promise<string> => {
  const { arch, platform } = process;
  if (platform !== 'linux') throw new Error(`there are no packages for ${platform}`);
  if (arch !== 'x64' && arch !== 'arm64') throw new Error(`there are no packages for ${arch}`);
  const file = resolve('build', `node-${bundledNodeVersion}`, 'node');
  if (existsSync(file)) return file;
  console.log(`Downloading Node.js ${bundledNodeVersion} with npm, once, to run the servers as packaged.`);
  const question = ['view', ...npmOptions, `node-linux-${arch}@${bundledNodeVersion}`, 'version'];
  if (spawnSync('npm', question, { timeout: answerWithinMs, killSignal: 'SIGKILL' }).status !== 0)
    throw new Error(`npm's registry did not offer it within ${answerWithinMs / 1000} s: check npm ping`);
  const { program } = await nodeBinary(arch, npmOptions);
  mkdirSync(dirname(file), { recursive: true });
  writeFileSync(`${file}.partial`, program, { mode: 0o755 });
  renameSync(`${file}.partial`, file);
  return file;
};
