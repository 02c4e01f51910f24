/** Ends the requests and subscriptions of a connection that are no longer allowed. */
import { denied, type Failure } from '../../../protocol/index.ts';
import type { Scope } from '../../../protocol/scopes/index.ts';
import type { ConnectionId, GatewayNotice } from '../../server/index.ts';
import type { Audit } from './audit.ts';
import { refusalOf } from './authorise.ts';
import { withVisibleValues } from './visible-values.ts';
import type { RequestsInFlight } from '../connection/requests-in-flight.ts';
import type { Outbox } from '../connection/outbox.ts';
import type { Subscriptions } from '../connection/subscriptions.ts';

export interface Withdrawal {
  /** What the principal may do now. */
  readonly scope: Scope;
  readonly connection: ConnectionId;
  readonly principal: string;
  readonly inFlight: RequestsInFlight;
  readonly subscriptions: Subscriptions;
  /** The connection's queue of unsent messages. */
  readonly outbox: Outbox;
  readonly audit: Audit;
  /** The gateway, which passes notices to the server. */
  readonly owner: { notify(notice: GatewayNotice): void };
}

/** Call it after the policies have changed. It also removes values that are now hidden from queued answers. */
export const withdraw = (from: Withdrawal): void => {
  withdrawReads(from);
  withdrawSubscriptions(from);
  from.outbox.changeAnswers((body) => withVisibleValues(body, from.scope));
};

const withdrawReads = (from: Withdrawal): void => {
  const { scope, connection, principal, inFlight, subscriptions, outbox, audit, owner } = from;
  for (const [request, body] of inFlight.reads()) {
    const refusal = refusalOf(body, scope, principal);
    // An established subscription is left to `withdrawSubscriptions`.
    if (refusal === undefined || subscriptions.has(request)) continue;
    const { failure, verb, key } = refusal;
    audit.refused({ failure, verb, key });
    const wasAlreadyAnswered = inFlight.markAnswered(request) === undefined;
    if (wasAlreadyAnswered) {
      // The server's answer is still queued, so the refusal can replace it.
      outbox.replaceAnswerWithFailure(request, failure);
    } else {
      // The server is still working on the request. Cancel it, and answer from the gateway.
      owner.notify({ kind: 'cancel', connection, request });
      inFlight.finish(request);
      audit.answered(request, { kind: 'failed', failure });
      outbox.add({ kind: 'own_answer', request, body: { kind: 'failed', failure } });
    }
  }
};

const visibilityChanged: Failure = {
  code: 'UNAVAILABLE',
  message: 'the policies have changed which sensitive values this subscription may see: subscribe again',
};

const withdrawSubscriptions = (from: Withdrawal): void => {
  const { scope, connection, principal, subscriptions, outbox, audit, owner } = from;
  for (const [subscription, patterns] of subscriptions.allPatterns()) {
    const refused = patterns.find((pattern) => !scope.allowsPattern('subscribe', pattern));
    const refusal = refused === undefined ? undefined : denied('subscribe', refused, principal);
    if (refusal !== undefined) audit.refused(refusal);
    else if (!subscriptions.changesVisibility(subscription, scope)) continue;
    owner.notify({ kind: 'cancel', connection, request: subscription });
    const bytes = outbox.dropPushes(subscription);
    // Report the dropped changes as delivered, so that the server's flow control frees their bytes.
    if (bytes > 0) owner.notify({ kind: 'delivered', connection, bytes });
    subscriptions.end(subscription, refusal?.failure ?? visibilityChanged);
  }
};
