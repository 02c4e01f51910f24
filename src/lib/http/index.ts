/** One HTTP request, whose response is read whole. It is limited in size and time, and follows no redirect. */
import { request as httpRequest, type IncomingHttpHeaders } from 'node:http';
import { request as httpsRequest, type RequestOptions } from 'node:https';
import { codeOf } from '../values/index.ts';

/** `signal` limits the whole exchange, and `timeout` each silence in it. `urlToHttpOptions` gives the fields for a URL. */
interface BoundedRequest extends RequestOptions {
  readonly body?: string | undefined;
  readonly responseBytesMax: number;
}

export interface WholeResponse {
  readonly status: number;
  readonly headers: IncomingHttpHeaders;
  readonly body: Buffer<ArrayBuffer>;
}

export class OversizedResponseError extends Error {}

/** Rejects with `OversizedResponseError`, or with an error that has the `code` of the network's error, if there was one. */
export const boundedRequest = ({
  body,
  responseBytesMax,
  ...options
}: BoundedRequest): Promise<WholeResponse> =>
  new Promise((resolve, reject) => {
    const request = (options.protocol === 'http:' ? httpRequest : httpsRequest)(options);
    const fail = (error: Error): void => {
      reject(error);
      request.destroy();
    };
    request.on('error', fail);
    const { timeout } = options;
    // Node's default agent has a timeout of its own, which is meant for idle connections.
    if (timeout !== undefined)
      request.once('timeout', () => fail(new Error(`no response within ${timeout / 1000} s`)));
    request.once('response', (response) => {
      const chunks: Buffer[] = [];
      let bytes = 0;
      response.on('data', (chunk: Buffer) => {
        bytes += chunk.length;
        if (bytes <= responseBytesMax) chunks.push(chunk);
        else fail(new OversizedResponseError(`the response is larger than ${responseBytesMax} bytes`));
      });
      // If the connection is lost in the middle of the body, only the response reports an error.
      response.on('error', (error) =>
        fail(
          Object.assign(new Error(`its response was cut off (${error.message})`), { code: codeOf(error) }),
        ),
      );
      response.once('end', () =>
        resolve({ status: response.statusCode ?? 0, headers: response.headers, body: Buffer.concat(chunks) }),
      );
    });
    request.end(body);
  });
