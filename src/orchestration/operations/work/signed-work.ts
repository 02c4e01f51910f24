/** Signs work that brings new code. Nodes refuse such work without an operator's signature. */
import { randomBytes } from 'node:crypto';
import { canonicalWorkJson } from '../../plans/records/index.ts';
import {
  runIdAt,
  signatureIdWith,
  type PackageFacts,
  type ProgramWork,
  type SignedText,
  type SignedWork,
  type Work,
} from '../../plans/model/index.ts';
import { signWork } from '../../work/index.ts';

/** How long a signature is valid. A day allows for nodes that are offline or waiting for a turn. */
export const signatureValidForMs = 24 * 3600 * 1000;

export interface Signer {
  /** What the key is called in the relays' profiles. */
  readonly name: string;
  readonly privateKey: string;
  readonly nowMs: number;
  /** Limits the signature to noop orders. */
  readonly noop: boolean;
  /** The only client that may fetch a task's `_sensitive` result. */
  readonly callerKey?: string | undefined;
}

/** The signature is for these nodes alone, and good for one order on each. */
export const signForNodes = async (
  kind: SignedWork['kind'],
  content: string,
  nodes: readonly string[],
  { name, privateKey, nowMs, noop, callerKey }: Signer,
): Promise<SignedText> =>
  signWork(
    {
      kind,
      nodes,
      ...(noop && { noop }),
      untilMs: nowMs + signatureValidForMs,
      // A unique id in the format of a run id. The caller's key is appended, so that the signature covers it.
      id: signatureIdWith(runIdAt(nowMs, randomBytes(6)), callerKey),
      content,
    },
    name,
    privateKey,
  );

export const signedProgram = async <Program extends ProgramWork>(
  work: Program,
  nodes: readonly string[],
  signer: Signer,
): Promise<Program> => ({
  ...work,
  signed: await signForNodes('program', canonicalWorkJson(work), nodes, signer),
});

export const signedUpdate = async (
  facts: PackageFacts,
  nodes: readonly string[],
  signer: Signer,
): Promise<Work> => ({
  kind: 'update',
  signed: await signForNodes('update', JSON.stringify(facts), nodes, signer),
});
