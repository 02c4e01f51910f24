/** Reads the policies for the acl commands, from a file or from the cluster. The cluster's have revision 0 until some are applied. */
import { isAbsolute } from 'node:path';
import { FuturestoreError } from '../../protocol/index.ts';
import type { AccessState } from '../../protocol/index.ts';
import { PolicyError, compilePolicies } from '../../protocol/scopes/index.ts';
import type { Policies, PolicyDocument } from '../../protocol/scopes/index.ts';
import type { ClientOptions } from '../command/command-options.ts';
import { failure, timeoutOf, withClient } from '../command/command-options.ts';
import type { CommandEnvironment } from '../command/environment.ts';
import { readCheckedPolicies } from '../daemons/policy-file-checks.ts';
import { readRawPolicyDocument } from '../daemons/server-files.ts';

export interface PolicySource extends ClientOptions {
  /** A policy file instead of the cluster's policies. */
  readonly policy?: string;
}

const noneAppliedMessage =
  'no policies have been applied, so each server uses its own policy file: name one with --policy, or apply it with futurestore acl apply';

export const parsedDocument = (document: Uint8Array): PolicyDocument =>
  JSON.parse(Buffer.from(document).toString('utf8')) as PolicyDocument;

export const appliedDocumentOf = async (state: AccessState): Promise<PolicyDocument> => {
  if (state.revision === 0) throw await failure('NOT_FOUND', noneAppliedMessage);
  return parsedDocument(state.document);
};

const compileOrThrow = async (document: PolicyDocument, what: string): Promise<Policies> => {
  try {
    return compilePolicies(document);
  } catch (error) {
    if (error instanceof PolicyError)
      throw await failure('CONFIGURATION_INVALID', `${what}: ${error.message}`);
    throw error;
  }
};

/** Reads a policy file for the whole cluster. It refuses a relative `crl` path, which would mean something else on each server. */
export const readFileToApply = (file: string): PolicyDocument => {
  const { document } = readCheckedPolicies(file);
  for (const [name, { tls }] of Object.entries(readRawPolicyDocument(file).realms)) {
    if (tls?.crl === undefined || isAbsolute(tls.crl)) continue;
    throw new FuturestoreError(
      'CONFIGURATION_INVALID',
      `${file}: realms.${name}.tls.crl is ${tls.crl}: use an absolute path, which must be the same on all servers`,
    );
  }
  return document;
};

/** The policies of the file that `--policy` names, else the cluster's. */
export const policiesFor = async (
  environment: CommandEnvironment,
  options: PolicySource,
): Promise<Policies> => {
  if (options.policy !== undefined) return readCheckedPolicies(options.policy);
  const timeoutMs = await timeoutOf(options);
  let state: AccessState | undefined;
  await withClient(environment, options, async (client) => {
    state = await client.access({ timeoutMs });
  });
  if (state === undefined) throw new Error('the server did not respond');
  return compileOrThrow(await appliedDocumentOf(state), 'the policies of the cluster');
};
