/**
 * Parses the JSON of what an operator signs, and of packages. A package is data that is stored once for all nodes instead of in each order,
 * such as a script, a catalog or a version of this program.
 */
import { FuturestoreError } from '../../../protocol/index.ts';
import {
  dictionary,
  flag,
  list,
  oneOf,
  optional,
  segment,
  strictObject,
  text,
} from '../../../protocol/schemas/index.ts';
import type { RecordReadResult } from '../../../protocol/schemas/index.ts';
import {
  jsonText,
  integerFromZero,
  readJson,
  type PackageFacts,
  type Sent,
  type StoredPackage,
  type Work,
  type SignedWork,
} from '../model/index.ts';
import { packageFields, storedPackage, taskParameters, work } from './work.ts';

/** The statement that an operator signs: these nodes may carry out this work, until this cluster time. */
const signedWork = strictObject({
  kind: oneOf(['catalog', 'encrypted_catalog', 'update', 'program', 'plan']),
  nodes: list(text, 1),
  /** The signature is valid only for dry runs. */
  noop: flag,
  untilMs: integerFromZero,
  /** Against replay: a node accepts each id once. For a plan it names the version instead, and can be reused. */
  id: segment,
  /** The work, as JSON whose form depends on `kind`. */
  content: text,
});
const packageFacts = strictObject({ version: text, ...packageFields });
/** What is sent with a script or task: its files in base64 by name, and its sensitive parameters. */
const sentPackage = strictObject({ files: dictionary(text), parameters: optional(taskParameters) });
const modes = dictionary(integerFromZero);

/** Parses the signed statement. It does not verify the signature. */
export const readSignedWork = (json: string): RecordReadResult<SignedWork> =>
  readJson(json, 'the signed text', signedWork);

/** The `content` for the kind `program`: the work without its signature. Passing it through the schema `work` makes the JSON canonical. */
export const canonicalWorkJson = (program: Work): string => {
  const read = readJson(jsonText({ ...program, signed: undefined }), 'the work', work);
  if (!read.ok) throw new FuturestoreError('INVALID_ARGUMENT', `The work is invalid: ${read.problem}`);
  return jsonText(read.value);
};

/** Parses the `content` for the kind `update`: a version, and the digest and number of parts of its package. */
export const readPackageFacts = (json: string): RecordReadResult<PackageFacts> =>
  readJson(json, 'the update', packageFacts);

/** Parses the `content` for the kind `encrypted_catalog`: the digest and number of parts of its package. */
export const readStoredPackage = (json: string): RecordReadResult<StoredPackage> =>
  readJson(json, 'the location of the catalog', storedPackage);

/** The limit for the JSON of a script's or task's files and sensitive parameters, which may be unsigned. */
export const sentBytesMax = 16 * 1024 * 1024;

/** Parses a decrypted package. */
export const readSentPackage = (json: string): RecordReadResult<Sent> =>
  readJson(json, 'the sent data', sentPackage, Infinity);

/** Parses the special entry among the sent files that holds the permission bits of the others, by name. */
export const readSentModes = (value: Uint8Array): RecordReadResult<Readonly<Record<string, number>>> =>
  readJson(value, 'the file modes', modes, sentBytesMax);
