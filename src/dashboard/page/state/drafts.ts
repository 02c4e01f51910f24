/**
 * Keeps what a user has entered into a form until it is sent.
 *
 * Any field may hold a secret, so values stay in memory, where they survive Back but not a new login or a reload. The tab's storage has
 * only the names of the filled fields, so that the form can then say what was lost.
 */
const storageKeyOf = (form: string): string => `futurestore-draft ${form}`;

/** The unsent entries of one kind of form. `form` identifies a form, and is stored. */
export class Drafts<Draft> {
  readonly #drafts = new Map<string, Draft>();

  get(form: string): Draft | undefined {
    return this.#drafts.get(form);
  }

  keep(form: string, draft: Draft, filledFields: readonly string[]): void {
    if (filledFields.length === 0) return this.discard(form);
    this.#drafts.set(form, draft);
    sessionStorage.setItem(storageKeyOf(form), filledFields.join(', '));
  }

  discard(form: string): void {
    this.#drafts.delete(form);
    sessionStorage.removeItem(storageKeyOf(form));
  }

  /** What to tell a user who opens the form. Undefined if nothing was left unsent. */
  noticeOf(form: string): string | undefined {
    const fields = sessionStorage.getItem(storageKeyOf(form));
    if (fields === null) return undefined;
    return this.#drafts.has(form)
      ? `The form still has your earlier entries: ${fields}.`
      : `A new login or a reload has discarded your entries, because they may be secret. Enter them again: ${fields}.`;
  }
}
