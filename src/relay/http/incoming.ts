/** Reads a local program's request: its path, parameters and body, within their limits. */
import type { IncomingMessage } from 'node:http';
import { FuturestoreError, limits } from '../../protocol/index.ts';
import type { Position } from '../../protocol/index.ts';
import { parseExactly } from './exact-json.ts';

const invalid = (message: string): FuturestoreError => new FuturestoreError('INVALID_ARGUMENT', message);

export interface Target {
  readonly path: string;
  readonly query: URLSearchParams;
}

export const targetOf = (request: IncomingMessage): Target => {
  const [path = '/', ...query] = (request.url ?? '/').split('?');
  return { path, query: new URLSearchParams(query.join('?')) };
};

export const decodePath = (text: string): string => {
  try {
    return decodeURIComponent(text);
  } catch {
    throw invalid('the path is not valid percent-encoding');
  }
};

/** Throws INVALID_ARGUMENT for a parameter that the route does not have. */
export const checkQuery = (query: URLSearchParams, known: readonly string[]): void => {
  for (const name of query.keys()) {
    if (!known.includes(name))
      throw invalid(`unknown parameter ${JSON.stringify(name.slice(0, 100))}: see /v1/openapi.yaml`);
  }
};

export const booleanParameter = (query: URLSearchParams, name: string): boolean => {
  const text = query.get(name) ?? 'false';
  if (text !== 'true' && text !== 'false') throw invalid(`${name}: must be true or false`);
  return text === 'true';
};

export const numberParameter = (query: URLSearchParams, name: string, max: number): number | undefined => {
  const text = query.get(name);
  if (text === null) return undefined;
  const number = /^[0-9]{1,16}$/.test(text) ? Number(text) : Number.NaN;
  if (number <= max) return number;
  throw invalid(`${name}: must be a whole number up to ${max}`);
};

/** 'cluster:epoch:revision'. */
export const positionAsText = ({ clusterId, epoch, revision }: Position): string =>
  `${clusterId}:${epoch}:${revision}`;

export const startParameter = (query: URLSearchParams): 'present' | 'new' | Position => {
  const text = query.get('from') ?? 'present';
  if (text === 'present' || text === 'new') return text;
  const [, clusterId, epoch, revision] = /^([^:]{1,128}):([0-9]{1,16}):([0-9]{1,16})$/.exec(text) ?? [];
  if (clusterId === undefined)
    throw invalid('from: must be "present", "new", or a position from an earlier watch');
  return { clusterId, epoch: Number(epoch), revision: Number(revision) };
};

/** Reads bodies, and limits the memory that all bodies take while they arrive. */
export class BodyReader {
  readonly #bodyBytesMax: number;
  readonly #bytesMax: number;
  #bytes = 0;

  constructor(bounds: { readonly bodyBytesMax: number; readonly bodiesBytesMax: number }) {
    this.#bodyBytesMax = bounds.bodyBytesMax;
    this.#bytesMax = bounds.bodiesBytesMax;
  }

  /** Reads a JSON body. Throws LIMIT_EXCEEDED, TOO_MANY_REQUESTS or INVALID_ARGUMENT. */
  async json(request: IncomingMessage): Promise<unknown> {
    return parseExactly(textOf(await this.bytes(request)));
  }

  async bytes(request: IncomingMessage): Promise<Buffer> {
    const chunks: Buffer[] = [];
    let bytes = 0;
    try {
      // The request must survive an early end of this loop: the answer uses the same socket.
      const read = request.iterator({ destroyOnReturn: false }) as AsyncIterable<Buffer>;
      for await (const chunk of read) {
        bytes += chunk.length;
        this.#bytes += chunk.length;
        if (bytes > this.#bodyBytesMax) {
          const text = `the body exceeds ${this.#bodyBytesMax} bytes: the maximum value size is ${limits.valueBytesMax} bytes`;
          throw new FuturestoreError('LIMIT_EXCEEDED', text);
        }
        if (this.#bytes > this.#bytesMax) {
          const text = `the relay is already reading ${this.#bytesMax} bytes of requests: try again`;
          throw new FuturestoreError('TOO_MANY_REQUESTS', text);
        }
        chunks.push(chunk);
      }
      return Buffer.concat(chunks);
    } finally {
      this.#bytes -= bytes;
    }
  }
}

/** A byte-order mark, which some editors put in front of a file, is skipped. */
const utf8 = new TextDecoder('utf-8', { fatal: true });

const textOf = (bytes: Buffer): string => {
  try {
    return utf8.decode(bytes);
  } catch {
    throw invalid('the body is not UTF-8: send JSON in UTF-8, and other bytes as value_base64');
  }
};
