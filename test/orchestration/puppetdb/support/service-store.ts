/** As much of a store as the question service uses: conditional writes, and subscriptions that lag a little. */
import type { Client } from '../../../../src/client/index.ts';
import { readAnswer, type Answer } from '../../../../src/orchestration/reruns/index.ts';
import { FuturestoreError, type Operation } from '../../../../src/protocol/index.ts';
import type { DraftQuestion } from '../../reruns/support/memory-puppet-db.ts';

export const sleep = (delayMs: number): Promise<void> =>
  new Promise((resolve) => void setTimeout(resolve, delayMs));

interface Time {
  nowMs(): number;
  sleep(delayMs: number): Promise<void>;
}

export class ServiceStore {
  /** Every write, in order. Its revision is its position plus one. */
  readonly writes: { readonly key: string; readonly text: string; readonly atMs: number }[] = [];
  readonly #revisions = new Map<string, number>();
  readonly #time: Time;

  constructor(time: Time = { nowMs: () => Date.now(), sleep }) {
    this.#time = time;
  }

  readonly client = {
    clock: () => Promise.resolve(this.#time.nowMs()),
    batch: async (operations: readonly Operation[]) => {
      await Promise.resolve();
      for (const { key, preconditions } of operations) {
        const isConditional = preconditions.ifAbsent === true || preconditions.ifRevision !== undefined;
        if (isConditional && preconditions.ifRevision !== this.#revisions.get(key))
          throw new FuturestoreError('PRECONDITION_FAILED', `${key} has changed`);
      }
      for (const operation of operations)
        if (operation.kind === 'resolve') this.#put(operation.key, Buffer.from(operation.value).toString());
    },
    subscribe: (_: unknown, { signal }: { readonly signal: AbortSignal }) => this.#events(signal),
  } as unknown as Client;

  ask(question: DraftQuestion, afterMs = 0): void {
    this.#put(`reruns/questions/${question.question}`, JSON.stringify({ ...question, afterMs }));
  }

  text(key: string): string | undefined {
    return this.writes[(this.#revisions.get(key) ?? 0) - 1]?.text;
  }

  record(key: string): unknown {
    return JSON.parse(this.text(key) ?? 'null');
  }

  answerTo({ question }: DraftQuestion): Answer | undefined {
    const read = readAnswer(Buffer.from(this.text(`reruns/answers/${question}`) ?? ''));
    return read.ok ? read.value : undefined;
  }

  /** All answers that the question has had. */
  answersTo({ question }: DraftQuestion): readonly Answer[] {
    return this.writes
      .filter(({ key }) => key === `reruns/answers/${question}`)
      .map(({ text }) => JSON.parse(text) as Answer);
  }

  #put(key: string, text: string): void {
    this.#revisions.set(key, this.writes.push({ key, text, atMs: this.#time.nowMs() }));
  }

  async *#events(signal: AbortSignal): AsyncGenerator<object> {
    const eventOf = (revision: number): readonly object[] => {
      const { key = '', text = '', atMs } = this.writes[revision - 1] ?? {};
      const future = { value: Buffer.from(text), changedAtMs: atMs };
      return /^reruns\/(?:questions|answers)\//.test(key) ? [{ kind: 'future', key, revision, future }] : [];
    };
    let revision = this.writes.length;
    yield* [...this.#revisions.values()].flatMap(eventOf);
    yield { kind: 'caught_up' };
    for (; !signal.aborted; await this.#time.sleep(50))
      while (revision < this.writes.length) yield* eventOf((revision += 1));
  }
}
