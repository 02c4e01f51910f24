/** The interface of a console part, such as the API or the history: it receives a host and returns routes. `parts.ts` lists the parts. */
import type { IncomingMessage, ServerResponse } from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Person } from './people/person.ts';
import type { ConsoleSettings } from './settings.ts';

export type Logger = Readonly<Record<'info' | 'warn' | 'error', (fields: object, message: string) => void>>;

/** What a part runs in: the `console` for a team, or the `local` dashboard of one user, which has no settings or identity of its own. */
export type Host = {
  readonly logger: Logger;
  /** Aborted when the console stops. */
  readonly signal: AbortSignal;
} & (
  | {
      readonly kind: 'console';
      readonly settings: ConsoleSettings;
      /** The console's own identity, for background work. */
      readonly own: Person;
    }
  | { readonly kind: 'local' }
);

/** One HTTP request, as a route's handler gets it. */
export interface Call {
  readonly request: IncomingMessage;
  /** It has the security headers already. */
  readonly response: ServerResponse;
  /** Only its path and query come from the request. */
  readonly url: URL;
  /** The values of the `:name` segments in the route's path. */
  readonly params: Readonly<Record<string, string>>;
  /** Aborted when the response is complete, the caller has left or lost access, or the console stops. */
  readonly signal: AbortSignal;
  readonly body: () => Promise<Buffer>;
  readonly json: () => Promise<unknown>;
}

/** A public route needs no login. Any other gets the authenticated caller as `person`. */
export type Route = {
  readonly method: 'GET' | 'POST' | 'PUT' | 'DELETE';
  /** A segment `:name` is a parameter. A last `*` matches the rest of the path. */
  readonly path: string;
  /** Default: 64 KiB. */
  readonly bodyBytesMax?: number;
} & (
  | { readonly isPublic?: false; handle(call: Call & { readonly person: Person }): Promise<void> | void }
  | { readonly isPublic: true; handle(call: Call): Promise<void> | void }
);

interface Part {
  readonly routes?: readonly Route[];
  /** Why the console is not ready. Anyone can read it. */
  problem?(): string | undefined;
  close?(): Promise<void> | void;
}

export type StartPart = (host: Host) => Part | Promise<Part>;

export interface StartedParts {
  readonly routes: readonly Route[];
  problem(): string | undefined;
  close(): Promise<void>;
}

/** If a part fails to start, the earlier ones are closed. */
export const startParts = async (parts: readonly StartPart[], host: Host): Promise<StartedParts> => {
  const started: Part[] = [];
  const closing = new AbortController();
  const close = async (): Promise<void> => {
    closing.abort();
    for (const part of started.toReversed()) await part.close?.();
  };
  const signal = AbortSignal.any([host.signal, closing.signal]);
  try {
    for (const start of parts) started.push(await start({ ...host, signal }));
  } catch (error) {
    await close();
    throw error;
  }
  return {
    routes: started.flatMap(({ routes = [] }) => routes),
    problem: () => started.map((part) => part.problem?.()).find((text) => text !== undefined),
    close,
  };
};

/** Waits briefly for a part's loop to end. While no server answers, its last request ends only when the connection is closed. */
export const waitBriefly = async (running: Promise<unknown>): Promise<void> => {
  await Promise.race([running, sleep(2000, undefined, { ref: false })]);
};
