/** The dependencies that the relay passes to the code that handles orders, and the state that this code shares. */
import type { Notifier } from '../notifier.ts';
import type { ClusterClock } from '../clock.ts';
import type { Host } from '../host.ts';
import type { StateDirectory } from '../state-directory.ts';
import type { Connected, RelayLogger, Uplink } from '../uplink.ts';
import type { WriteQueue } from '../write-queue.ts';
import type { NodePackages } from './encrypted-catalogs.ts';
import type { OrderDirectories } from './order-directories.ts';
import type { OrderRecords } from './order-records.ts';
import type { Outputs } from './outputs.ts';
import type { PuppetConfiguration } from './puppet-settings.ts';
import type { OrderResultWriter } from './results.ts';
import type { Runners } from './runner-processes.ts';
import type { RunningWork } from './running-work.ts';
import type { SeenOrders } from './seen-orders.ts';
import type { OrderSettings } from './settings.ts';
import type { StreamEndpoint } from './stream-endpoint.ts';
import type { Updates, Versions } from './updates.ts';

export interface NodeOptions {
  /** Undefined: the node refuses all orders. */
  readonly settings: OrderSettings | undefined;
  /** The Facter names of the facts that the relay publishes. */
  readonly facts: readonly string[];
  /** The node's names according to its own profile. See `own-names.ts`. */
  readonly ownNames: readonly string[];
  /** The node's own certificate as PEM. Undefined for a relay that has only a token. */
  readonly certificate: () => string | undefined;
  /** Published, so that Bolt does not install a Puppet agent. */
  readonly hasPuppet?: boolean;
  /** The relay runs in the sandbox of our systemd units. See `sandbox.ts`. */
  readonly isSandboxed?: boolean;
  /** Starts and stops the processes that execute orders. */
  readonly runners: Runners;
  /** Default: the Puppet that `settings` names. */
  readonly puppet?: Pick<PuppetConfiguration, 'settings'>;
  /** Ends this process, so that another one takes its place. */
  readonly restart: () => void;
  /** The installed versions of the relay. */
  readonly versions: Versions;
  /**
   * Describes how other users could change the state directory, and so what the relay executes. If they could, the relay accepts no
   * orders. Called once, after the directory has been created.
   */
  readonly stateDirectoryProblem: () => string | undefined;
}

export interface OrdersOptions extends NodeOptions {
  readonly host: Host;
  readonly clock: ClusterClock;
  /** The connection to the servers. */
  readonly uplink: Uplink;
  readonly queue: WriteQueue;
  readonly state: StateDirectory;
  readonly logger: RelayLogger;
  readonly version: string;
  /** How long the servers keep the relay's session without a connection. */
  readonly sessionGraceMs: number;
  /** The relay's socket, for the programs that carry out an order. */
  readonly socket: string;
  readonly bootId: string;
}

export interface OrderServices extends Omit<OrdersOptions, 'stateDirectoryProblem'> {
  /** The result of `NodeOptions.stateDirectoryProblem`. If it is set, `settings` is undefined. */
  readonly stateDirectoryProblem: string | undefined;
  /** A random ID that distinguishes this relay process from earlier ones. */
  readonly incarnation: string;
  readonly stopping: AbortSignal;
  /** This node's orders, as the store shows them. */
  readonly seen: SeenOrders;
  /** Notifies when `seen` has changed. */
  readonly changed: Notifier;
  /** The progress of each order, on this node's disk. */
  readonly records: OrderRecords;
  readonly directories: OrderDirectories;
  /** Which orders still have processes. */
  readonly running: RunningWork;
  /** Writes the orders' results to the store. */
  readonly results: OrderResultWriter;
  readonly outputs: Outputs;
  readonly streams: StreamEndpoint;
  /** Installs other versions of the relay. */
  readonly updates: Updates;
  /** Fetches and decrypts the catalogs, scripts and parameters of orders. */
  readonly packages: NodePackages;
  readonly puppet: Pick<PuppetConfiguration, 'settings'>;
  /** This node's name. Empty until a server has reported it. */
  readonly node: () => string;
  /** Waits for a server, and until this version of the relay can no longer be rolled back. */
  readonly connected: () => Promise<Connected>;
}
