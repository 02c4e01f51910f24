/** Finds out why the servers refused a request for a published plan. Its event does not say. */
import { listAll, type StoreReader } from '../../orchestration/operations/index.ts';
import { readRequestAnswer } from '../../orchestration/plans/records/index.ts';
import type { RunEvent } from '../../protocol/events/index.ts';
import { refusedContentType, requestKey } from '../../protocol/keys/index.ts';
import { parsePrincipal } from '../../protocol/scopes/index.ts';

const timeoutMs = 10_000;

/** Undefined if the servers no longer have their answer, or if the requester got several at the same time. */
export const denialCause = async (
  client: Pick<StoreReader, 'list'>,
  { plan, by, atMs }: RunEvent,
): Promise<string | undefined> => {
  const requester = parsePrincipal(by);
  if (plan === undefined || requester === undefined) return undefined;
  const pattern = requestKey({ plan, ...requester, id: '*' });
  const [answer, other] = (await listAll(client, pattern, { timeoutMs, values: true })).filter(
    ({ contentType, changedAtMs }) => contentType === refusedContentType && changedAtMs === atMs,
  );
  if (answer?.value === undefined || other !== undefined) return undefined;
  const read = readRequestAnswer(answer.value);
  return read.ok ? read.value.refusal?.problems.join('; ') : undefined;
};
