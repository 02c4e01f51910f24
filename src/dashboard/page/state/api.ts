/** Calls the HTTP API, for what is not live: published plans and the history. */
import { escapeInvisibleText } from '../../models/index.ts';
import { sessionStorageKey } from './authenticate.ts';

export const apiRoot = '/api/v1';

export type ApiResult<Value> =
  | { readonly ok: true; readonly value: Value; readonly warnings?: readonly string[] }
  /** `status` is 0 if there was no response. */
  | {
      readonly ok: false;
      readonly status: number;
      readonly reason?: string | undefined;
      readonly problems: readonly string[];
    };

interface Post {
  readonly body: object;
  readonly idempotencyKey?: string;
}

/** The request was not refused, so it may have had an effect. */
export const isUnanswered = ({ status }: { readonly status: number }): boolean =>
  status === 0 || status >= 500;

/** Sends a GET request, or a POST if `post` is given. Failures are returned, never thrown. */
export const callApi = async <Value>(path: string, post?: Post): Promise<ApiResult<Value>> => {
  const answer = await send(apiRoot + path, jsonOf<Value & { readonly warnings?: readonly string[] }>, post);
  if (answer.ok)
    return answer.value.warnings === undefined ? answer : { ...answer, warnings: answer.value.warnings };
  if (post === undefined || !isUnanswered(answer)) return answer;
  // Only a request that starts a run has an idempotency key.
  const effect =
    post.idempotencyKey === undefined
      ? 'Nothing was started.'
      : 'The run may have started. If you try again with the same values, no second run starts.';
  return { ...answer, problems: [effect, ...answer.problems] };
};

/** Saves a response as a file. A plain link would lack a local dashboard's token. */
export const download = (path: string, name: string): Promise<ApiResult<void>> =>
  send(apiRoot + path, async (response) => {
    const href = URL.createObjectURL(await response.blob());
    Object.assign(document.createElement('a'), { href, download: name }).click();
    // Some browsers read the file only after their save dialog.
    setTimeout(() => URL.revokeObjectURL(href), 60_000);
  });

export const logOut = (): Promise<ApiResult<void>> =>
  send('/auth/logout', async () => location.assign('/login'), { body: {} });

const jsonOf = async <Value>(response: Response): Promise<Value> =>
  JSON.parse(await response.text(), escapeInvisibleText) as Value;

async function send<Value>(
  url: string,
  read: (response: Response) => Promise<Value>,
  post?: Post,
): Promise<ApiResult<Value>> {
  // Only a local dashboard uses this token. A console authenticates with a cookie.
  const session = localStorage.getItem(sessionStorageKey) ?? '';
  const headers = {
    ...(session !== '' && { Authorization: `Bearer ${session}` }),
    ...(post && { 'Content-Type': 'application/json' }),
    ...(post?.idempotencyKey !== undefined && { 'Idempotency-Key': post.idempotencyKey }),
  };
  try {
    // Under the page's own referrer policy, browsers would hide the origin, which a console checks.
    const request =
      post && ({ method: 'POST', body: JSON.stringify(post.body), referrerPolicy: 'same-origin' } as const);
    const response = await fetch(url, { headers, ...request });
    if (response.ok) return { ok: true, value: await read(response) };
    const {
      detail,
      reason,
      problems = [detail],
    } = await jsonOf<{
      readonly detail: string;
      readonly reason?: string;
      readonly problems?: readonly string[];
    }>(response);
    return { ok: false, status: response.status, reason, problems };
  } catch {
    return {
      ok: false,
      status: 0,
      problems: ['There was no response. Check your connection, and try again.'],
    };
  }
}
