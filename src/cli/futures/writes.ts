/** Turns the arguments of a write into an operation, sends it, and prints its result. Shared by the commands and their fast path. */
import { defaultContentType, limits, rejectionCodes, resolveTo } from '../../protocol/index.ts';
import type { Operation, OperationResult, Preconditions } from '../../protocol/index.ts';
import { keyProblem } from '../../protocol/scopes/index.ts';
import type { ClientOptions } from '../command/command-options.ts';
import {
  durationOption,
  failure,
  optionalDuration,
  timeoutOf,
  wholeNumber,
  withFuturesClient,
  writeJson,
} from '../command/command-options.ts';
import type { CommandEnvironment } from '../command/environment.ts';
import { asText, escapeForTerminal, writtenAsJson } from '../command/output.ts';
import { standardInput } from '../command/standard-input.ts';

export interface WriteOptions extends ClientOptions {
  readonly ifRevision?: string;
}

const preconditionsOf = (options: WriteOptions): Preconditions =>
  options.ifRevision === undefined ? {} : { ifRevision: wholeNumber('--if-revision', options.ifRevision, 1) };

type Result = OperationResult & { readonly sealedFor?: readonly string[] };

const resultLine = (operation: Operation, result: Result): string => {
  if (operation.kind === 'delete') {
    return result.unchanged
      ? `${operation.key} did not exist`
      : `${operation.key} is deleted (revision ${result.revision})`;
  }
  const stateText = result.unchanged ? `was already ${result.state}` : `is ${result.state}`;
  const readersText = result.sealedFor === undefined ? '' : `, sealed for ${result.sealedFor.join(', ')}`;
  return `${operation.key} ${stateText} (generation ${result.generation}, revision ${result.revision})${escapeForTerminal(readersText)}`;
};

export const printWritten = async (
  environment: CommandEnvironment,
  options: ClientOptions,
  operation: Operation,
  result: Result,
): Promise<void> => {
  if (options.json === true) await writeJson(environment, writtenAsJson(operation.key, result));
  else environment.stdout.write(`${resultLine(operation, result)}\n`);
};

/** Writes with the client library or through the relay, and prints the result. */
export const write = async (
  environment: CommandEnvironment,
  options: ClientOptions,
  operation: Operation,
  sealedFor?: readonly string[],
): Promise<void> => {
  const timeoutMs = await timeoutOf(options);
  await withFuturesClient(environment, options, async (client) => {
    const result: Result | undefined =
      sealedFor !== undefined && operation.kind === 'resolve'
        ? await client.resolveSealed(operation, sealedFor, { timeoutMs })
        : (await client.batch([operation], { timeoutMs })).results[0];
    if (result === undefined)
      throw new Error("the server's response to a write has no result: please report this bug");
    await printWritten(environment, options, operation, result);
  });
};

/** Node.js reads arguments as UTF-8, and puts this character in place of bytes that are not. */
const replacementCharacter = '\ufffd';

/** The argument, or with '-' all of standard input, byte for byte. */
const readValue = async (environment: CommandEnvironment, argument: string): Promise<Uint8Array> => {
  if (argument.includes(replacementCharacter)) {
    const text = 'the value is not UTF-8 text: pipe it to standard input, and pass - as the value';
    throw await failure('INVALID_ARGUMENT', text);
  }
  if (argument !== '-') return Buffer.from(argument);
  const chunks: Uint8Array[] = [];
  let length = 0;
  for await (const chunk of standardInput(environment)) {
    chunks.push(chunk);
    length += chunk.byteLength;
    if (length > limits.valueBytesMax) {
      throw await failure(
        'VALUE_TOO_LARGE',
        `standard input exceeds the maximum value size of ${limits.valueBytesMax} bytes`,
      );
    }
  }
  return Buffer.concat(chunks);
};

export interface DeclareOptions extends WriteOptions {
  readonly deadline?: string;
  readonly renew?: true;
}

export const declareOperation = async (key: string, options: DeclareOptions): Promise<Operation> => ({
  kind: 'declare',
  key,
  preconditions: preconditionsOf(options),
  renew: options.renew === true,
  ...(await optionalDuration('deadlineMs', '--deadline', options.deadline)),
  // A tied future would be rejected as soon as this command ends.
  tied: false,
});

interface SettleOptions extends WriteOptions {
  readonly ttl?: string;
  readonly supersede?: true;
}

export interface ResolveOptions extends SettleOptions {
  readonly sensitive?: true;
  readonly contentType?: string;
  readonly sealedFor?: readonly string[];
}

/**
 * Checks the key before the client library does, because the library's error message quotes the key. If the user has
 * swapped the two arguments, that text is the value, which may be secret.
 */
const checkKey = async (key: string): Promise<void> => {
  const problem = keyProblem(key);
  if (problem !== undefined)
    throw await failure('INVALID_KEY', `the first argument must be a key, but it ${problem}`);
};

export const resolveOperation = async (
  environment: CommandEnvironment,
  key: string,
  argument: string,
  options: ResolveOptions,
): Promise<Operation> => {
  await checkKey(key);
  const ttl = await optionalDuration('ttlMs', '--ttl', options.ttl);
  const preconditions = preconditionsOf(options);
  const value = await readValue(environment, argument);
  const contentType = asText(value) === undefined ? 'application/octet-stream' : defaultContentType;
  return resolveTo(key, value, {
    preconditions,
    contentType: options.contentType ?? contentType,
    sensitive: options.sensitive === true,
    ...ttl,
    supersede: options.supersede === true,
  });
};

export interface RejectOptions extends SettleOptions {
  readonly message: string;
  readonly code?: string;
}

export const rejectOperation = async (key: string, options: RejectOptions): Promise<Operation> => ({
  kind: 'reject',
  key,
  preconditions: preconditionsOf(options),
  rejection: { code: options.code ?? rejectionCodes.unspecified, message: options.message },
  ...(await optionalDuration('ttlMs', '--ttl', options.ttl)),
  supersede: options.supersede === true,
});

export const deleteOperation = (key: string, options: WriteOptions): Operation => ({
  kind: 'delete',
  key,
  preconditions: preconditionsOf(options),
});

export interface TouchOptions extends WriteOptions {
  readonly ttl: string;
}

export const touchOperation = async (key: string, options: TouchOptions): Promise<Operation> => ({
  kind: 'touch',
  key,
  preconditions: preconditionsOf(options),
  ttlMs: await durationOption('--ttl', options.ttl),
});
