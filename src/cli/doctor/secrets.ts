/** Checks that the policies in force keep sensitive values from other nodes and from viewers. */
import { hasErrorCode } from '../../protocol/index.ts';
import { openRules } from '../../protocol/scopes/index.ts';
import { openRuleAdvice } from '../access/open-secrets-advice.ts';
import { parsedDocument } from '../access/policy-sources.ts';
import type { Connection } from './connections.ts';
import { problemsOrOk, skipped, unknown, warning, type Finding } from './findings.ts';

export const checkSecrets = async ({
  client,
  server,
  timeoutMs,
}: Connection): Promise<readonly Finding[]> => {
  let state;
  try {
    state = await client.access({ timeoutMs });
  } catch (error) {
    if (!hasErrorCode(error, 'PERMISSION_DENIED')) throw error;
    return [
      skipped(`${server.principal} may not read the policies: as an administrator, run futurestore doctor`),
    ];
  }
  const isApplied = state.revision > 0;
  const document = isApplied ? state.document : state.fileDocument;
  if (document === undefined) return [unknown("the server's policy file is too large to be sent")];
  return problemsOrOk(
    openRules(parsedDocument(document)).map((rule) => warning(openRuleAdvice(rule, isApplied))),
    "no rule gives all nodes each other's sensitive values, or viewers all of them",
  );
};
