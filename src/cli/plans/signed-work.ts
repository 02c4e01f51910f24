/** Work that brings new code, with an operator's signature. Without it no node would carry it out. */
import { randomBytes } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { basename, extname, resolve } from 'node:path';
import { programText, runIdAt } from '../../orchestration/plans/index.ts';
import type {
  PackageFacts,
  ProgramWork,
  SignedText,
  SignedWork,
  Work,
} from '../../orchestration/plans/index.ts';
import { signWork } from '../../relay/index.ts';
import { UsageError } from '../exit-codes.ts';

/** Nodes can be away, or wait for their turn. */
export const validForMs = 24 * 3600 * 1000;

export interface Signer {
  /** The file with the private key. It is called like the key in the profiles of the relays. */
  readonly key: string;
  readonly workingDirectory: string;
  readonly nowMs: number;
  /** Then nobody can use the signature for more than to ask what would change. */
  readonly noop: boolean;
}

export const readText = async (file: string, workingDirectory: string): Promise<string> => {
  try {
    return await readFile(resolve(workingDirectory, file), 'utf8');
  } catch (error) {
    const code = error instanceof Error && 'code' in error ? String(error.code) : String(error);
    throw new UsageError(`the file ${file} cannot be read (${code})`);
  }
};

/** The signature is for these nodes alone, and good for one order on each. */
export const signed = async (
  kind: SignedWork['kind'],
  content: string,
  nodes: readonly string[],
  { key, workingDirectory, nowMs, noop }: Signer,
): Promise<SignedText> =>
  signWork(
    {
      kind,
      nodes,
      ...(noop && { noop }),
      untilMs: nowMs + validForMs,
      id: runIdAt(nowMs, randomBytes(6)),
      content,
    },
    basename(key, extname(key)),
    await readText(key, workingDirectory),
  );

export const signedProgram = async <Work extends ProgramWork>(
  work: Work,
  nodes: readonly string[],
  signer: Signer,
): Promise<Work> => ({ ...work, signed: await signed('program', programText(work), nodes, signer) });

export const signedUpdate = async (
  facts: PackageFacts,
  nodes: readonly string[],
  signer: Signer,
): Promise<Work> => ({
  kind: 'update',
  signed: await signed('update', JSON.stringify(facts), nodes, signer),
});
