/** Calls the API, and checks each response against the OpenAPI document that the console serves. */
import { Ajv2020 } from 'ajv/dist/2020.js';
import { expect } from 'vitest';
import type { Visitor } from './visitor.ts';

export interface JsonSchema {
  readonly type?: string;
  readonly const?: unknown;
  readonly enum?: readonly unknown[];
  readonly oneOf?: readonly JsonSchema[];
  readonly anyOf?: readonly JsonSchema[];
  readonly items?: JsonSchema;
  readonly properties?: Readonly<Record<string, JsonSchema>>;
  readonly required?: readonly string[];
  readonly pattern?: string;
  readonly minimum?: number;
  readonly maximum?: number;
  readonly minItems?: number;
  readonly minLength?: number;
}

type Content = Readonly<Record<string, { readonly schema?: JsonSchema }>>;

export interface Operation {
  readonly method: string;
  readonly path: string;
  readonly operationId: string;
  readonly parameters: readonly {
    readonly name: string;
    readonly in: 'path' | 'query' | 'header';
    readonly required: boolean;
    readonly schema: JsonSchema;
  }[];
  readonly requestBody?: { readonly required: boolean; readonly content: Content };
  readonly responses: Readonly<Record<string, { readonly content?: Content }>>;
}

interface Document {
  readonly paths: Readonly<Record<string, Readonly<Record<string, Operation>>>>;
  readonly components: { readonly responses: { readonly problem: { readonly content: Content } } };
}

export interface Answer {
  readonly status: number;
  readonly headers: Headers;
  readonly text: string;
  // oxlint-disable-next-line typescript/no-explicit-any -- checked against the document at run time
  readonly json: any;
}

export class Api {
  readonly document: Document;
  readonly operations: readonly Operation[];
  readonly #ajv = new Ajv2020({ strict: false });

  constructor(document: Document) {
    this.document = document;
    this.operations = Object.entries(document.paths).flatMap(([path, methods]) =>
      Object.entries(methods).map(([method, operation]) => ({
        ...operation,
        path,
        method: method.toUpperCase(),
      })),
    );
  }

  static async of(visitor: Visitor): Promise<Api> {
    return new Api((await (await visitor.fetch('/api/v1/openapi.json')).json()) as Document);
  }

  fits(schema: JsonSchema, value: unknown): boolean {
    return this.#ajv.validate(schema, value);
  }

  /** `request`: such as 'GET /runs?limit=2'. A string body is sent as it is. */
  async call(
    visitor: Visitor,
    request: string,
    body?: unknown,
    headers: Record<string, string> = {},
  ): Promise<Answer> {
    const [method = '', path = ''] = request.split(' ');
    const response = await visitor.fetch(`/api/v1${path}`, {
      method,
      headers: { ...(body !== undefined && { 'content-type': 'application/json' }), ...headers },
      ...(body !== undefined && { body: typeof body === 'string' ? body : JSON.stringify(body) }),
    });
    const { status } = response;
    const text = await response.text();
    const type = response.headers.get('content-type')?.split(';')[0] ?? '';
    const operation = this.operations.find(
      (one) =>
        one.method === method &&
        new RegExp(`^${one.path.replaceAll(/\{\w+\}/g, '[^/?]+')}(\\?|$)`).test(path),
    );
    const content =
      status >= 400
        ? this.document.components.responses.problem.content
        : operation?.responses[status]?.content;
    expect(Object.keys(content ?? {}), `${request}: ${status} ${text}`).toContain(type);
    const json: unknown = type.endsWith('json') ? JSON.parse(text) : undefined;
    expect(this.fits(content?.[type]?.schema ?? {}, json), `${request}: ${this.#ajv.errorsText()}`).toBe(
      true,
    );
    return { status, headers: response.headers, text, json };
  }
}
