/** The question service's copy of the questions and answers in the store. */
import type { Client } from '../../client/index.ts';
import type { Change } from '../../protocol/index.ts';
import { parseRerunKey, rerunAnswerKey, rerunQuestionKey } from '../../protocol/keys/index.ts';
import { readAnswer, readQuestion, type Answer, type AnswerRow, type Source } from '../reruns/index.ts';
import { queryOfQuestion, type QuestionQuery } from './question-queries.ts';
import type { Analysis } from './question-scans.ts';
import type { QuestionSecret } from './question-secret.ts';

export interface StoredAnswer {
  readonly revision: number;
  readonly answer: Answer | undefined;
  /** The sources that have a `trial` or `run`. */
  readonly marked: readonly Source[];
}

export interface TrackedQuestion {
  readonly id: string;
  readonly label: string;
  /** Undefined if the question cannot be decrypted. It may gain the column `certname` once it is parsed. */
  query: QuestionQuery | undefined;
  /** When it was last written before this service saw it, in cluster time. */
  readonly storedAtMs: number;
  /** The stored answer is too old unless it dates from this cluster time or later. */
  afterMs: number;
  analysis?: Analysis;
  /** For a query in PQL. */
  isParsed?: true;
  /** The rows of its previous answer. Undefined until this service has asked it. */
  rows?: readonly AnswerRow[];
  /** The nodes whose changes have affected it since it was last sent. */
  causes: Set<string>;
  /** The answer that its last write was to replace. While the mirror still has that one, it may be outdated. */
  replaced?: { readonly stored: StoredAnswer | undefined } | undefined;
}

interface MirrorListener {
  /** The question or its answer has changed. */
  changed(question: TrackedQuestion, isNew: boolean): void;
  removed(question: TrackedQuestion): void;
  /** One of the `records` has changed. */
  recordChanged(key: string): void;
}

export class QuestionMirror {
  isCaughtUp = false;
  readonly questions = new Map<string, TrackedQuestion>();
  readonly answers = new Map<string, StoredAnswer>();
  /** The ids of the answers that have `marked` sources. */
  readonly withMarks = new Set<string>();
  /** The service's other records, by key. */
  readonly records = new Map<string, { readonly revision: number; readonly value: Uint8Array }>();
  readonly #secret: QuestionSecret;
  readonly #listener: MirrorListener;

  constructor(secret: QuestionSecret, listener: MirrorListener) {
    this.#secret = secret;
    this.#listener = listener;
  }

  async follow(client: Pick<Client, 'subscribe'>, signal: AbortSignal): Promise<void> {
    for await (const event of client.subscribe([rerunQuestionKey('*'), rerunAnswerKey('*')], { signal })) {
      if (event.kind === 'future' || event.kind === 'deleted') this.#apply(event);
      else if (event.kind === 'caught_up') {
        // Only now is it known which questions have an answer.
        const wasCaughtUp = this.isCaughtUp;
        this.isCaughtUp = true;
        if (!wasCaughtUp) this.#announceAll();
      } else if (event.kind === 'reset') {
        this.isCaughtUp = false;
        for (const question of this.questions.values()) this.#listener.removed(question);
        for (const map of [this.questions, this.answers, this.withMarks, this.records]) map.clear();
      }
    }
  }

  /** Those with the most producers come first, as they are the most likely to have changed while the service was down. */
  #announceAll(): void {
    const sizeOf = ({ id }: TrackedQuestion): number => this.answers.get(id)?.answer?.sources.length ?? 0;
    for (const question of [...this.questions.values()].sort((one, other) => sizeOf(other) - sizeOf(one)))
      this.#listener.changed(question, true);
  }

  #apply(change: Change): void {
    const parsedKey = parseRerunKey(change.key);
    if (parsedKey?.kind === 'question') return this.#applyQuestion(parsedKey.id, change);
    if (parsedKey?.kind === 'answer') return this.#applyAnswer(parsedKey.id, change);
    if (change.kind === 'deleted') this.records.delete(change.key);
    else
      this.records.set(change.key, {
        revision: change.revision,
        value: change.future.value ?? new Uint8Array(0),
      });
    this.#listener.recordChanged(change.key);
  }

  #applyAnswer(id: string, change: Change): void {
    this.withMarks.delete(id);
    if (change.kind === 'deleted') this.answers.delete(id);
    else {
      const parsed = readAnswer(change.future.value);
      const answer = parsed.ok ? parsed.value : undefined;
      const marked = answer?.sources.filter(({ trial, run }) => (trial ?? run) !== undefined) ?? [];
      this.answers.set(id, { revision: change.revision, answer, marked });
      if (marked.length > 0) this.withMarks.add(id);
    }
    const question = this.questions.get(id);
    if (question !== undefined && this.isCaughtUp) this.#listener.changed(question, false);
  }

  #applyQuestion(id: string, change: Change): void {
    const existing = this.questions.get(id);
    if (change.kind === 'deleted') {
      this.questions.delete(id);
      if (existing !== undefined) this.#listener.removed(existing);
      return;
    }
    const parsed = readQuestion(change.future.value);
    if (!parsed.ok) return;
    const { label, encrypted, afterMs } = parsed.value;
    const text = existing === undefined ? this.#secret.decrypt(id, encrypted) : undefined;
    const query = text === undefined ? undefined : queryOfQuestion(text, id);
    const question = existing ?? {
      id,
      label,
      query,
      storedAtMs: change.future.changedAtMs,
      afterMs,
      causes: new Set(),
    };
    question.afterMs = afterMs;
    this.questions.set(id, question);
    if (this.isCaughtUp) this.#listener.changed(question, existing === undefined);
  }
}
