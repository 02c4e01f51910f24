/**
 * Passes the requests of the client's public methods to the engine. On the way, it applies the default timeout, decrypts sealed values
 * (values that are encrypted for named readers), and reports writes and blocking awaits for deadlock detection.
 */
import { withAnySignal } from '../lib/signals/index.ts';
import { FuturestoreError } from '../protocol/index.ts';
import type { AnswerBody, Operation, OperationResult, RequestOf } from '../protocol/index.ts';
import { toOperationResult } from './answers.ts';
import { toWaitingRecordEntry } from './awaits.ts';
import type { AwaitOptions } from './awaits.ts';
import type { BlockingAwaits } from './blocking.ts';
import type { Engine } from './engine.ts';
import type { ClientEnvironment } from './base/index.ts';
import { awaitReadableAnswer, decryptAnswer } from './opened-values.ts';
import type { RequestContent, RequestOptions, WriteOptions } from './requests.ts';
import type { Seals } from './sealed/index.ts';

/** Loads the code and keys for sealed values on demand. */
export async function loadSeals(environment: ClientEnvironment): Promise<Seals> {
  const seals = await environment.seals?.();
  if (seals !== undefined) return seals;
  throw new FuturestoreError(
    'CONFIGURATION_INVALID',
    'this client has no reader certificates, so it cannot seal values',
  );
}

/** A request's timeout must be a positive whole number, even if no time is left. */
const asTimeoutMs = (remainingMs: number): number => Math.max(1, Math.ceil(remainingMs));

export class RequestSender {
  readonly #engine: Engine;
  readonly #environment: ClientEnvironment;
  readonly #blockingAwaits: BlockingAwaits;
  readonly #defaultTimeoutMs: number | undefined;
  #hasTiedFutures = false;

  constructor(
    engine: Engine,
    environment: ClientEnvironment,
    blockingAwaits: BlockingAwaits,
    defaultTimeoutMs: number | undefined,
  ) {
    this.#engine = engine;
    this.#environment = environment;
    this.#blockingAwaits = blockingAwaits;
    this.#defaultTimeoutMs = defaultTimeoutMs;
  }

  /** Identifies the present connection. While an answer is converted, that is the one on which it came. */
  get link(): number | undefined {
    const { state } = this.#engine;
    return state.kind === 'connected' || state.kind === 'moving' ? state.link : undefined;
  }

  /** Sends any request. `convert` turns the server's answer into the result. */
  request<R>(
    content: RequestContent,
    convert: (body: AnswerBody) => R | Promise<R>,
    options: WriteOptions,
    isUrgent = false,
  ): Promise<R> {
    const { timeoutMs = this.#defaultTimeoutMs, signal, name } = options;
    return this.#engine.request(content, convert, {
      isUrgent,
      ...(timeoutMs === undefined ? {} : { timeoutMs }),
      ...(signal === undefined ? {} : { signal }),
      ...(name === undefined || content.kind !== 'write' ? {} : { name }),
    });
  }

  /** Lets several requests share one timeout, which starts now. The returned function gives the options with the time that is left. */
  sharedDeadline(options: RequestOptions): () => RequestOptions {
    const { timeoutMs = this.#defaultTimeoutMs, signal } = options;
    const shared = signal === undefined ? {} : { signal };
    if (timeoutMs === undefined) return () => shared;
    const deadlineMs = this.#environment.now() + timeoutMs;
    return () => ({ ...shared, timeoutMs: asTimeoutMs(deadlineMs - this.#environment.now()) });
  }

  /** Sends a `get` or `list`, and decrypts the sealed values in its answer, unless `asStored` is set. */
  read<R>(
    content: RequestContent,
    convert: (body: AnswerBody) => R,
    options: RequestOptions & { readonly asStored?: boolean },
  ): Promise<R> {
    if (options.asStored === true) return this.request(content, convert, options);
    const decryptAndConvert = (body: AnswerBody): R | Promise<R> => {
      // `decryptAnswer` returns a promise only if the answer has sealed values.
      const decrypted = decryptAnswer(body, this.#environment);
      return decrypted instanceof Promise ? decrypted.then(convert) : convert(decrypted);
    };
    return this.request(content, decryptAndConvert, options);
  }

  /** Whether the session may outlast `close`, because a future that is tied to it is still pending. */
  get hasTiedFutures(): boolean {
    return this.#hasTiedFutures;
  }

  write<R>(
    operations: readonly Operation[],
    convert: (body: AnswerBody) => R,
    options: WriteOptions,
    isUrgent = false,
  ): Promise<R> {
    this.#hasTiedFutures ||= operations.some((operation) => operation.kind === 'declare' && operation.tied);
    const convertAndTrack = (body: AnswerBody): R => {
      const result = convert(body);
      // Deadlock detection needs to know which futures this client has declared and not yet settled.
      this.#blockingAwaits.written(operations);
      return result;
    };
    return this.request({ kind: 'write', operations }, convertAndTrack, options, isUrgent);
  }

  writeOne(operation: Operation, options: RequestOptions): Promise<OperationResult> {
    return this.write([operation], toOperationResult, options);
  }

  /** Sends an await. With the option `blocking`, a long wait is published to the cluster, and fails if it is part of a deadlock. */
  await<R>(content: RequestOf<'await'>, convert: (body: AnswerBody) => R, options: AwaitOptions): Promise<R> {
    const { blocking = false } = options;
    if (blocking === false) return this.#awaitAndDecrypt(content, convert, options);
    const blockingOptions = blocking === true ? {} : blocking;
    const send = (signal: AbortSignal): Promise<R> =>
      this.#awaitAndDecrypt(content, convert, { ...options, signal });
    return this.#blockingAwaits.await(toWaitingRecordEntry(content), blockingOptions, options, send);
  }

  #awaitAndDecrypt<R>(
    content: RequestOf<'await'>,
    convert: (body: AnswerBody) => R,
    options: RequestOptions,
  ): Promise<R> {
    const startedAtMs = this.#environment.now();
    const decryptAndConvert = (body: AnswerBody): R | Promise<R> => {
      const decrypted = decryptAnswer(body, this.#environment);
      if (decrypted instanceof Promise)
        return this.#waitUntilReadable(decrypted, content, options, startedAtMs).then(convert);
      return convert(decrypted);
    };
    return this.request(content, decryptAndConvert, options);
  }

  /** If the answer has a value that is sealed only for other readers, awaits a readable one within the original timeout. */
  async #waitUntilReadable(
    firstAnswer: Promise<AnswerBody>,
    content: RequestOf<'await'>,
    options: RequestOptions,
    startedAtMs: number,
  ): Promise<AnswerBody> {
    const body = await firstAnswer;
    // An await for at least N values counts unreadable ones too, so it is complete.
    if (content.atLeast !== undefined) return body;
    // A client without a private key can open no value, and would wait for ever.
    const { canOpen } = await loadSeals(this.#environment);
    if (!canOpen) return body;

    const { timeoutMs = this.#defaultTimeoutMs, signal: callerSignal } = options;
    const sendFollowUp = (request: RequestOf<'await'>, signal: AbortSignal): Promise<AnswerBody> => {
      const elapsedMs = this.#environment.now() - startedAtMs;
      return withAnySignal([callerSignal, signal], (either) =>
        this.request(request, (answer) => decryptAnswer(answer, this.#environment), {
          signal: either,
          ...(timeoutMs !== undefined && { timeoutMs: asTimeoutMs(timeoutMs - elapsedMs) }),
        }),
      );
    };
    return awaitReadableAnswer(body, content, sendFollowUp);
  }
}
