/** `POST /v1/lookup`: a Puppet server reads values for the node whose catalog it is compiling, with that node's permissions. */
import * as v from 'valibot';
import type { RequestOptions } from '../../client/index.ts';
import { denied, FuturestoreError, limits, requestProblem, type Future } from '../../protocol/index.ts';
import { ownScope, type OwnPolicies } from '../../protocol/scopes/index.ts';
import type { ReadingClient } from '../uplink.ts';
import { parseBody, timeoutMs } from './bodies.ts';

const lookupBody = v.pipe(
  v.strictObject({
    node: v.string(),
    /** The extensions of the node's certificate, on which its policies can depend. */
    extensions: v.optional(v.record(v.string(), v.string()), {}),
    key: v.optional(v.string()),
    pattern: v.optional(v.string()),
    after: v.optional(v.string(), ''),
    timeout_ms: timeoutMs,
  }),
  v.check(
    ({ key, pattern }) => (key === undefined) !== (pattern === undefined),
    'needs either key or pattern',
  ),
);

type Lookup = v.InferOutput<typeof lookupBody>;

interface Found {
  /** Only those with a value. */
  readonly futures: readonly Future[];
  readonly next?: string;
}

export const lookupRequest = (body: unknown): Lookup => parseBody(lookupBody, body);

/** Never answers from the relay's cache, which may be outdated. */
export const lookUp = async (
  client: ReadingClient,
  lookup: Lookup,
  options: RequestOptions,
): Promise<Found> => {
  const { key, pattern = '', after } = lookup;
  const paging = { after, limit: limits.listPageFuturesMax, values: true, stale: false };
  // Validate the key or pattern first, or the permission check would report a malformed one as denied. The validator takes a whole
  // request, so build one with a dummy id. It is never sent.
  const problem = requestProblem({
    id: 1,
    body: key === undefined ? { kind: 'list', pattern, ...paging } : { kind: 'get', key, stale: false },
  });
  if (problem !== undefined) throw new FuturestoreError(problem.code, problem.message);
  await checkPermission(client, lookup, options);
  if (key !== undefined) return { futures: resolvedFutures([await client.get(key, options)]) };
  const { futures, next } = await client.list(pattern, { ...options, ...paging });
  return { futures: resolvedFutures(futures), ...(next !== undefined && { next }) };
};

/** Throws unless the node may do this lookup. The reads use the relay's identity, so the node's policies are evaluated here. */
const checkPermission = async (
  client: ReadingClient,
  lookup: Lookup,
  options: RequestOptions,
): Promise<void> => {
  const { node, extensions, key, pattern = '' } = lookup;
  const { document } = await client.rightsOf(node, extensions, options);
  const policies = JSON.parse(new TextDecoder().decode(document)) as OwnPolicies;
  // The document describes only this node, so its only realm is the node's.
  const [realm = ''] = Object.keys(policies.realms);
  const scope = ownScope(policies, { realm, name: node });
  const verbs = key === undefined ? (['list', 'get'] as const) : (['get'] as const);
  const missing = verbs.find((verb) => !scope.allowsPattern(verb, key ?? pattern));
  if (missing === undefined) return;
  const { code, message } = denied(missing, key ?? pattern, `${realm}:${node}`).failure;
  throw new FuturestoreError(code, message);
};

/** The resolved futures. Throws if one of their values cannot be returned, because a result without it would look complete. */
const resolvedFutures = (futures: readonly (Future | undefined)[]): readonly Future[] =>
  futures.flatMap((future) => {
    if (future?.state !== 'resolved') return [];
    const { key } = future;
    if (future.sensitive || future.sealed !== undefined) {
      const text = `${key} is sensitive, and catalogs are stored unencrypted: read it on the node, with a Deferred`;
      throw new FuturestoreError('INVALID_ARGUMENT', text);
    }
    if (future.value !== undefined) return [future];
    throw new FuturestoreError(
      'PERMISSION_DENIED',
      `this relay may list ${key}, but also needs permission to get it`,
    );
  });
