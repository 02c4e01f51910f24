/**
 * Calls from the main thread to a gateway thread. Each runs the `LocalGateway` method of the same name. To add one, add a line to `Calls`
 * and one to `perform`. Arguments and results must be plain data that JSON can hold.
 */
import { FuturestoreError, isErrorCode } from '../../../protocol/index.ts';
import type { AgentsMove } from '../../server/index.ts';
import type { RealmDocument } from '../../../protocol/scopes/index.ts';
import type { CertificateAndKey, Listening, SharedSocket } from '../sockets/listener.ts';
import type { GatewayCredentials } from '../identity/credentials-in-use.ts';
import type { LocalGateway } from '../gateway.ts';

export interface Calls {
  /** Listens on the socket that another thread has opened. With null, this thread opens it. */
  readonly listen: { readonly argument: SharedSocket | null; readonly result: Listening };
  /** `keepDescriptor`: don't close the shared socket, because another thread already has, and its number is in use again. */
  readonly stopAccepting: {
    readonly argument: { readonly keepDescriptor: boolean };
    readonly result: void;
  };
  /** Listens again after a drain. The argument is as for `listen`. */
  readonly admit: { readonly argument: SharedSocket | null; readonly result: Listening };
  readonly cancelDrain: { readonly argument: null; readonly result: void };
  /** Asks some agents to move to other servers, and returns how many. */
  readonly sendAway: {
    readonly argument: { readonly moves: readonly AgentsMove[]; readonly graceMs: number };
    readonly result: number;
  };
  /** Sends all agents to other servers, within this many milliseconds. */
  readonly drain: { readonly argument: number; readonly result: void };
  readonly close: { readonly argument: null; readonly result: void };
  readonly replaceCertificate: { readonly argument: CertificateAndKey; readonly result: void };
  /** Replaces the realms (trusted issuers of certificates and tokens) that came from the policy file. */
  readonly replaceFileRealms: {
    readonly argument: Readonly<Record<string, RealmDocument>>;
    readonly result: void;
  };
  /** Reads changed certificate revocation lists now. */
  readonly lookForLists: { readonly argument: null; readonly result: void };
  readonly credentials: { readonly argument: null; readonly result: GatewayCredentials };
}

export type CallName = keyof Calls;

type Perform<Name extends CallName> = (
  gateway: LocalGateway,
  argument: Calls[Name]['argument'],
) => Calls[Name]['result'] | Promise<Calls[Name]['result']>;

export const perform: { readonly [Name in CallName]: Perform<Name> } = {
  listen: (gateway, shared) => gateway.listen(shared ?? undefined),
  stopAccepting: (gateway, { keepDescriptor }) => gateway.stopAccepting(keepDescriptor),
  admit: async (gateway, shared) => {
    await gateway.admit(shared ?? undefined);
    if (gateway.listening === undefined)
      throw new Error('a gateway was asked to listen again, but never listened before');
    return gateway.listening;
  },
  cancelDrain: (gateway) => gateway.cancelDrain(),
  sendAway: (gateway, { moves, graceMs }) => gateway.sendAway(moves, graceMs),
  drain: (gateway, graceMs) => gateway.drain(graceMs),
  close: (gateway) => gateway.close(),
  replaceCertificate: (gateway, certificate) => gateway.replaceCertificate(certificate),
  replaceFileRealms: (gateway, realms) => gateway.replaceFileRealms(realms),
  lookForLists: (gateway) => gateway.lookForLists(),
  credentials: (gateway) => gateway.credentials(),
};

/** The parts of an error that are needed in the other thread. `port` and `syscall` belong to errors of `listen`. */
export interface ErrorData {
  readonly message: string;
  readonly code?: string;
  readonly syscall?: string;
  readonly port?: number;
}

export const errorToData = (error: unknown): ErrorData => {
  if (!(error instanceof Error)) return { message: String(error) };
  const { message, code, syscall, port } = error as Error & Partial<ErrorData>;
  return {
    message,
    ...(code !== undefined && { code }),
    ...(syscall !== undefined && { syscall }),
    ...(port !== undefined && { port }),
  };
};

export const errorFromData = (error: ErrorData): Error => {
  const { message, code, ...rest } = error;
  if (code !== undefined && isErrorCode(code)) return new FuturestoreError(code, message);
  return Object.assign(new Error(message), rest, code !== undefined && { code });
};
