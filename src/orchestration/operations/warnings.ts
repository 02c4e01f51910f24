/** Warnings for a front end that cannot print them as they arise, because it answers a request. */
import type { Notice, OperationContext } from './context.ts';

/** A context that is not usable yet, because nobody would see its warnings. */
export type SilentContext = Omit<OperationContext, 'notify' | 'beforeStart'>;

/** Nothing was done, because the user has not seen all warnings. */
export class UnseenWarningsError extends Error {
  constructor() {
    super('nothing was done, because there is a warning');
    this.name = 'UnseenWarningsError';
  }
}

/** Collects the warnings of one request, for its response. */
export class RequestWarnings {
  readonly #unseen = new Set<string>();
  readonly #wasSeen: ((text: string) => boolean) | undefined;

  /** A front end that can ask its user passes `wasSeen`. No run then starts while there is any other warning. */
  constructor(wasSeen?: (text: string) => boolean) {
    this.#wasSeen = wasSeen;
  }

  /** For the response. Empty if there are no warnings. */
  get fields(): { readonly warnings?: readonly string[] } {
    return this.#unseen.size === 0 ? {} : { warnings: [...this.#unseen] };
  }

  contextFrom(context: SilentContext): OperationContext {
    return {
      ...context,
      notify: ({ kind, text }: Notice) => {
        if (kind !== 'progress' && this.#wasSeen?.(text) !== true) this.#unseen.add(text);
      },
      beforeStart: () => {
        if (this.#wasSeen !== undefined && this.#unseen.size > 0) throw new UnseenWarningsError();
      },
    };
  }
}
