/** The folder `damaged` beside a database. It has the original of each repaired table, and says what was found. */
import { mkdir, open, readFile, rename, rm } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { codeOf } from '../values/index.ts';

/** The findings that the database's owner has not dealt with yet, one a line. A crash must not lose them, because a repair hides its cause. */
const findingsName = 'unhandled';

/** Undefined if the file is missing. */
export const readIfThere = (path: string): Promise<Buffer | undefined> =>
  readFile(path).catch((error: unknown) => (codeOf(error) === 'ENOENT' ? undefined : Promise.reject(error)));

/** Atomic and durable. */
export const replaceFile = async (path: string, content: string | Buffer): Promise<void> => {
  const file = await open(`${path}.new`, 'w', 0o600);
  try {
    await file.writeFile(content);
    await file.sync();
  } finally {
    await file.close();
  }
  await rename(`${path}.new`, path);
  const directory = await open(dirname(path));
  try {
    await directory.sync();
  } finally {
    await directory.close();
  }
};

export class DamageFolder {
  readonly path: string;

  constructor(directory: string) {
    this.path = join(directory, 'damaged');
  }

  async read(name: string): Promise<string | undefined> {
    return (await readIfThere(join(this.path, name)))?.toString();
  }

  async write(name: string, content: string | Buffer): Promise<void> {
    await mkdir(this.path, { recursive: true, mode: 0o700 });
    await replaceFile(join(this.path, name), content);
  }

  async findings(): Promise<readonly string[]> {
    return ((await this.read(findingsName)) ?? '').split('\n').filter((line) => line !== '');
  }

  /** Call it before anything is repaired. */
  async addFinding(what: string): Promise<void> {
    const findings = new Set([...(await this.findings()), what]);
    await this.write(findingsName, `${[...findings].join('\n')}\n`);
  }

  clearFindings(): Promise<void> {
    return rm(join(this.path, findingsName), { force: true });
  }
}
