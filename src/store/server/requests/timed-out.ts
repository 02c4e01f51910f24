/** The failure of a request whose time is over: whether it may still take effect, and how to find out. */
import { requestKinds } from '../../../protocol/index.ts';
import type { Failure } from '../../../protocol/index.ts';
import type { GatewayRequest } from '../port.ts';

export const timedOut = (request: GatewayRequest): Failure => ({
  code: 'TIMED_OUT',
  message: timedOutText(request),
});

const timedOutText = (request: GatewayRequest): string => {
  const { kind } = request;
  if (kind === 'write')
    return 'the write was not confirmed within its timeout and may still take effect: resend it with the same sequence number, or read the key';
  if (kind !== 'session_open' && kind !== 'session_close') {
    const { checkWith } = requestKinds[kind];
    if (checkWith !== undefined)
      return `the ${kind} was not confirmed within its timeout and may still take effect: check with ${checkWith}`;
  }
  return `the ${kind} was not answered within its timeout`;
};
