/** The node record: what a relay reports about its node and about the orders that it accepts. */
import { workKinds, type WorkKind } from '../orders/work.ts';

/** Operators use node records to select nodes, and to see which orders they accept. */
export interface NodeRecord {
  readonly version: string;
  /** The order kinds that the relay's profile accepts. */
  readonly takes: readonly WorkKind[];
  /** Those of `takes` that the relay refuses, because it runs in its sandbox. */
  readonly sandboxed?: readonly string[];
  /** The order kinds and features that the relay's version supports. Only 0.5 reads it. */
  readonly knows?: readonly string[];
  /** The order kinds that need an operator's signature. Catalogs and updates always do. */
  readonly signed?: readonly string[];
  /** It runs its own version of the patch task, whichever version an order names. Only 0.5 reads it. */
  readonly runsOwnPatch?: true;
  /** Puppet was installed when the relay started. Absent: it was not, or the relay accepts no scripts. */
  readonly hasPuppet?: true;
  /** Where the classes for `apply` come from. Default: the node itself. */
  readonly classes?: ClassSource;
  /** The policy variables of the node's identity, such as `role`. */
  readonly variables: Readonly<Record<string, string>>;
  /** The facts that the relay's profile lists, such as `os.family`. Absent if it publishes none. */
  readonly facts?: Readonly<Record<string, string>>;
  /** Facts that the profile names, and that the node is known not to have. */
  readonly lacks?: readonly string[];
  /** Arrays and hashes whose leaves are all in `facts`. */
  readonly structured?: readonly string[];
  /** Changes with each start of the relay. */
  readonly start: string;
  /** How long the servers keep the session of the relay without a connection. Not every stored record has it. */
  readonly sessionGraceMs?: number;
  /** The public key (JWK) for encrypting packages to this node. Absent if the relay accepts no catalogs, or may not fetch packages. */
  readonly catalogKey?: CatalogKey;
  /** Only for a node without a relay. Its Puppet agent runs on its own schedule, and the outcomes come from PuppetDB. */
  readonly ownSchedule?: OwnSchedule;
}

/** The facts that are published unless others are configured. */
export const defaultFacts = ['os.family', 'os.name', 'os.release.major'] as const;

/** A relay before 0.5 gets no order but `update`. */
export const hasOldRelay = (record: NodeRecord | undefined): boolean =>
  record !== undefined && record.ownSchedule === undefined && /^0\.[0-4]\./.test(record.version);

/** `relay` is a phrase such as 'the relay on web1'. */
export const oldRelayText = (relay: string): string =>
  `${relay} runs a release before 0.5, which cannot work beside this one: upgrade it with its package or with futurestore update`;

/** The value of `NodeRecord.knows`. Servers and commands of 0.5 give a relay no work that is missing from it. */
export const relayAbilities: readonly string[] = [
  ...workKinds,
  'run_as',
  'env_vars',
  'parallel',
  'streams',
  'mode',
  'owner',
  'lockstep',
  'for_each',
  'always',
  'concurrency in percent',
  'signed_plans',
  'reruns',
];

/** Why a relay in its sandbox refuses these kinds of orders, and the remedy. */
export const sandboxProblem = (node: string, kinds: readonly string[]): string =>
  `${node} refuses ${kinds.join(', ')} orders, because its relay runs in a sandbox, where /home is empty and /tmp is private: ` +
  'link /etc/systemd/system/futurestore-relay.service.d/sandbox.conf to /dev/null (with npm, install futurestore-relay-with-orders.service instead), ' +
  "and run systemctl daemon-reload && systemctl restart futurestore-relay. To allow them in the sandbox, set orders.in_sandbox to true in the relay's profile";

/** The node's own modules, or those of its site's Puppet server. */
export const classSources = ['node', 'server'] as const;
export type ClassSource = (typeof classSources)[number];

export type CatalogKey = Readonly<Record<string, string>>;

export interface OwnSchedule {
  /** When its last run ended, in cluster time. Absent if none is known. */
  readonly lastReportMs?: number;
}

/** By node. */
export type NodeRecords = Pick<ReadonlyMap<string, NodeRecord | undefined>, 'get'>;

export interface KnownNode {
  readonly name: string;
  /** Absent if the node has no relay. */
  readonly nodeRecord?: NodeRecord;
}
