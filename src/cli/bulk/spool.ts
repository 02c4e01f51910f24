/**
 * A list that is too long for memory, in a temporary file. The file has no name, so it disappears however the process ends. It is encrypted
 * with a key that only this process has, because it holds secrets that may have come through a pipe.
 */
import assert from 'node:assert/strict';
import { createCipheriv, createDecipheriv, randomBytes } from 'node:crypto';
import { open, unlink, type FileHandle } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { errorMessage } from '../../lib/values/index.ts';

const algorithm = 'aes-256-ctr';

const unusable = (cause: unknown): never => {
  const problem = `cannot write a temporary file in ${tmpdir()} (${errorMessage(cause)})`;
  throw new Error(`${problem}, so nothing was changed: set TMPDIR to another directory`, { cause });
};

/** Items must be JSON data. Calls must not overlap. */
export class Spool<Item> {
  readonly #file: FileHandle;
  readonly #key = randomBytes(32);
  readonly #counter = randomBytes(16);
  readonly #cipher = createCipheriv(algorithm, this.#key, this.#counter);
  readonly #groupBytes: number[] = [];

  private constructor(file: FileHandle) {
    this.#file = file;
  }

  static async open<Item>(): Promise<Spool<Item>> {
    const path = join(tmpdir(), `futurestore-${randomBytes(8).toString('hex')}`);
    const file = await open(path, 'ax+', 0o600).catch(unusable);
    await unlink(path);
    return new Spool(file);
  }

  async add(group: readonly Item[]): Promise<void> {
    if (group.length === 0) return;
    const bytes = this.#cipher.update(JSON.stringify(group), 'utf8');
    await this.#file.appendFile(bytes).catch(unusable);
    this.#groupBytes.push(bytes.length);
  }

  async *groups(): AsyncGenerator<readonly Item[], void, undefined> {
    const decipher = createDecipheriv(algorithm, this.#key, this.#counter);
    let position = 0;
    for (const length of this.#groupBytes) {
      const { buffer, bytesRead } = await this.#file.read(Buffer.allocUnsafe(length), 0, length, position);
      assert.equal(bytesRead, length, 'a temporary file is shorter than what was written to it');
      position += length;
      yield JSON.parse(decipher.update(buffer).toString()) as Item[];
    }
  }

  close(): Promise<void> {
    return this.#file.close();
  }
}
