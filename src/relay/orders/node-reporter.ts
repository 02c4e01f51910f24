/**
 * Keeps three futures about this node current in the store: its node record (what its relay can do, and its Puppet facts), its certificate,
 * and its connection status. Each `maintain` method runs until the relay stops.
 */
import { relayAbilities, type NodeRecord } from '../../orchestration/plans/model/index.ts';
import type { Operation } from '../../protocol/index.ts';
import { parseNodeKey, parseOrderKey } from '../../protocol/keys/index.ts';
import { Heartbeats } from './heartbeats.ts';
import {
  maintainNodeRecord,
  maintainCertificate,
  maintainConnectionStatus,
  watchRegistration,
} from './node-record.ts';
import type { NodeFacts } from './node-facts.ts';
import type { OrderServices } from './order-parts.ts';
import type { OrderResultWriter } from './results.ts';
import { sandboxedKinds } from './sandbox.ts';
import { connectedServer } from './version-trial.ts';

/** These kinds of order come with encrypted content. A node that accepts one publishes the key to encrypt it with, as `catalogKey`. */
const kindsWithPackages: ReadonlySet<string> = new Set(['apply', 'script', 'task']);

const isOutcomeKey = (key: string): boolean =>
  parseNodeKey(key)?.kind === 'last_run' || parseOrderKey(key)?.kind === 'order_result';

export class NodeReporter {
  readonly #relay: OrderServices;
  readonly #facts: NodeFacts;
  readonly #heartbeats: Heartbeats;
  #lossCount = 0;
  readonly #losses = (): number => this.#lossCount;
  readonly #write = (operation: Operation): ReturnType<OrderResultWriter['write']> =>
    this.#relay.results.write(operation);

  constructor(relay: OrderServices, facts: NodeFacts) {
    this.#relay = relay;
    this.#facts = facts;
    this.#heartbeats = new Heartbeats(relay.host, relay.stopping);
  }

  load(): Promise<void> {
    return this.#facts.load(this.#relay.stopping);
  }

  /** Called for each committed write. Refreshes the facts after a Puppet run or an order, which may have changed them. */
  onWriteCommitted(operation: Operation): void {
    const { kind, key } = operation;
    this.#heartbeats.onWriteCommitted(operation);
    if (kind === 'resolve' && isOutcomeKey(key)) this.#facts.refresh(this.#relay.stopping);
  }

  async maintainNodeRecord(): Promise<void> {
    const { uplink, stopping, host, settings, packages } = this.#relay;
    await connectedServer(uplink, stopping);
    const acceptedKinds = settings?.take ?? [];
    const receivesPackages = acceptedKinds.some((kind) => kindsWithPackages.has(kind));
    const catalogKey = receivesPackages ? await packages.publicKey(stopping) : undefined;
    const fixedFields = this.#fixedFields(catalogKey);
    const facts = this.#facts;
    const nodeRecord = (): Omit<NodeRecord, 'variables'> => ({ ...fixedFields, ...facts.published });
    await maintainNodeRecord(uplink, this.#write, nodeRecord, stopping, {
      changeNotifiers: [facts.changed],
      renewals: this.#heartbeats.due,
      timers: host,
      losses: this.#losses,
    });
  }

  /** The fields of the node record that stay the same while the relay runs. */
  #fixedFields(catalogKey: NodeRecord['catalogKey']): Omit<NodeRecord, 'variables'> {
    const { version, settings, incarnation, sessionGraceMs, hasPuppet } = this.#relay;
    const { take: acceptedKinds = [], signed, classes } = settings ?? {};
    const sandboxed = sandboxedKinds(this.#relay);
    return {
      version,
      takes: acceptedKinds,
      ...(sandboxed.length > 0 && { sandboxed }),
      // What this version of the relay supports, whether or not its profile accepts it.
      knows: relayAbilities,
      // The node runs its own version of the built-in patch task, whichever version an order names.
      ...(acceptedKinds.includes('task') && { runsOwnPatch: true as const }),
      ...(acceptedKinds.includes('script') && hasPuppet === true && { hasPuppet: true as const }),
      // The kinds of order that need an operator's signature.
      ...(signed !== undefined && { signed }),
      // Ordered classes are compiled by the Puppet server, not on the node.
      ...(acceptedKinds.includes('apply') && classes === 'server' && { classes }),
      // A random id that changes with each restart of the relay.
      start: incarnation,
      sessionGraceMs,
      ...(catalogKey !== undefined && { catalogKey }),
    };
  }

  async maintainCertificate(): Promise<void> {
    const { uplink, certificate, stopping, host } = this.#relay;
    await maintainCertificate(uplink, this.#write, certificate, stopping, {
      timers: host,
      losses: this.#losses,
    });
  }

  maintainConnectionStatus(): Promise<unknown> {
    const { uplink, stopping, host } = this.#relay;
    return maintainConnectionStatus(uplink, this.#write, stopping, { timers: host, losses: this.#losses });
  }

  /** Has all three futures written again if the store has lost them. */
  maintainRegistration(): Promise<unknown> {
    const { uplink, stopping, host } = this.#relay;
    const onLost = (): void => {
      this.#lossCount += 1;
      uplink.changed.notify();
    };
    return watchRegistration(uplink, onLost, stopping, host);
  }
}
