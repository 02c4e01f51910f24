/**
 * Runs a CommonJS bundle with V8's code from an earlier call, which saves a quarter of a call's CPU time. The compile
 * cache of Node.js cannot: it lacks the functions that are compiled at their first use.
 */
import * as fs from 'node:fs';
import { createRequire } from 'node:module';
import { dirname } from 'node:path';
import process from 'node:process';
import { fileURLToPath } from 'node:url';
import { Script } from 'node:vm';
import { crc32 } from 'node:zlib';
import { setV8Flags } from '../../lib/garbage/index.ts';

const checksumBytes = 4;
const writableByOthers = 0o022;

/** V8 checks only its own version and the source's length, and can crash on damaged code. */
const checksumOf = (origin: number, code: Buffer): Buffer =>
  Buffer.from(Uint32Array.of(crc32(code, origin)).buffer);

const readCode = (file: string, origin: number): Buffer | undefined => {
  let descriptor: number | undefined;
  try {
    descriptor = fs.openSync(file, 'r');
    const { uid, mode } = fs.fstatSync(descriptor);
    if (uid !== process.getuid?.() || (mode & writableByOthers) !== 0) return undefined;
    const content = fs.readFileSync(descriptor);
    const code = content.subarray(0, -checksumBytes);
    return checksumOf(origin, code).equals(content.subarray(-checksumBytes)) ? code : undefined;
  } catch {
    return undefined;
  } finally {
    if (descriptor !== undefined) fs.closeSync(descriptor);
  }
};

/** A call that reads the file half-written finds a wrong checksum. */
const saveCode = (file: string, origin: number, script: Script): void => {
  try {
    fs.mkdirSync(dirname(file), { recursive: true, mode: 0o700 });
    fs.rmSync(file, { force: true });
    setV8Flags('commandDefaults');
    const code = script.createCachedData();
    fs.writeFileSync(file, Buffer.concat([code, checksumOf(origin, code)]), { flag: 'wx', mode: 0o600 });
  } catch {
    // The disk is full or read-only. The command works without the cache.
  }
};

/** `use` gets the bundle's exports, and returns an exit code. Only a call that succeeds has run the code worth saving. */
export const runCached = async (
  bundle: URL,
  cacheFile: string | undefined,
  use: (exports: unknown) => Promise<number>,
): Promise<number> => {
  const source = fs.readFileSync(bundle);
  // Saved code contains its file's name, so another installation must not use it.
  const origin = crc32(source, crc32(bundle.href));
  const cachedData = cacheFile === undefined ? undefined : readCode(cacheFile, origin);
  const wrapped = `(function (exports, require, __filename) {${source.toString()}\n})`;
  const script = new Script(wrapped, { filename: bundle.href, cachedData });
  const exports = {};
  const load = script.runInThisContext() as (...parameters: unknown[]) => void;
  load(exports, createRequire(bundle), fileURLToPath(bundle));
  const exitCode = await use(exports);
  const isCached = cachedData !== undefined && script.cachedDataRejected !== true;
  if (cacheFile !== undefined && !isCached && exitCode === 0) saveCode(cacheFile, origin, script);
  return exitCode;
};
