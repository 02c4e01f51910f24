/** The programs of a small site: a registry of services, settings that change in batches, flags, locks, and all their readers. */
import { deleteOperation, touchOperation, type Client, type Operation } from '../../src/client/index.ts';
import type { Rule } from '../history/index.ts';
import { readBesideBriefKeys } from './brief-keys.ts';
import { followMirror, followSubscription, listenThenAsk, type Follower } from './followers.ts';
import { Recorder, type Stage } from './recorder.ts';
import { Registry, type RegistryOptions } from './registry.ts';
import { RelayRecorder, type RelayPort } from './relay-recorder.ts';
import { protections, publication, ttlsMs, type Protection } from './traits.ts';

export interface SiteOptions extends RegistryOptions {
  /** A key segment that separates this site's keys from those of another run on the same cluster. */
  readonly name: string;
  /** The slow reader's work for each event, which must make it slower than the renewals. */
  readonly slowReaderMs: number;
  readonly writer: Client;
  readonly reader: Client;
  /** A client whose link may be narrow. */
  readonly distant: Client;
  /** Subscribes again and again, and leaves at `caught_up`. Its link may be narrow, too. */
  readonly visitor: Client;
  /** For clients with a narrow link: how long a message may wait on it. */
  readonly linksMs?: ReadonlyMap<Client, number>;
  readonly claimants: readonly Client[];
  /** Clients of one principal, which claim a key under its name. */
  readonly replicas?: readonly Client[];
  /** For stale reads: clients that each know only one server. */
  readonly pinned: readonly Client[];
  readonly relay: RelayPort | undefined;
  /** A program has failed. */
  readonly onError: (error: unknown) => void;
}

/** The rules for which every run of a site has cases, whichever faults it has. */
export const siteRules: readonly Rule[] = [
  'writes keep their order',
  'complete listings',
  'settled once',
  'numbers name one thing',
  'only written values',
  'no early expiry',
  'no expired values',
  'no expired stale reads',
  'await results',
  'awaits end',
  'subscription order',
  'subscription without gaps',
  'complete at caught_up',
  'one revision at caught_up',
  'caught_up arrives',
  'busy keys arrive',
  'subscriptions converge',
  'mirror states',
  'mirrors never go back',
  'mirrors drop expired values',
  'mirrors converge',
  'one claim holder',
  'claim validity',
  'fencing numbers grow',
];

const flags = 30;
const leases = 6;
const leaseMs = 2500;
const claimMs = 2000;
/** The site's clients are numbered from here, after those of other loads. */
const firstId = 1000;

export class Site {
  /** The directories that the followers read. */
  readonly directories: readonly string[];
  readonly claimedKey: string;
  readonly followers: Follower[] = [];
  /** How often the visitor has caught up. */
  visits = 0;
  readonly #stage: Stage;
  readonly #options: SiteOptions;
  readonly #writer: Recorder;
  readonly #registry: Registry;
  readonly #keys: Readonly<
    Record<'services' | 'settings' | 'flags' | 'address' | 'question' | 'brief' | 'primary', string>
  >;
  /** The programs that finish by themselves when the run is over. */
  readonly #running = new Set<Promise<unknown>>();
  #clients = firstId;
  #values = 0;
  #awaitedGeneration = 0;
  #publishedGeneration = Infinity;

  constructor(stage: Stage, options: SiteOptions) {
    this.#stage = stage;
    this.#options = options;
    this.#writer = this.#recorder(options.writer);
    // The default policy lets a relay read shared keys, and write those of its node.
    const [shared, own] = [
      `shared/${options.name}`,
      `nodes/${options.relay?.name ?? 'none'}/out/${options.name}`,
    ];
    this.#keys = {
      services: `${shared}/services`,
      settings: `${shared}/settings`,
      flags: `${shared}/flags`,
      address: `${shared}/address`,
      question: `${shared}/question`,
      brief: `${shared}/brief`,
      primary: `${own}/primary`,
    };
    this.#registry = new Registry(this.#writer, this.#keys.services, options);
    this.directories = [this.#keys.services, this.#keys.settings];
    this.claimedKey = `${own}/lock`;
  }

  /** Whether the program that follows the address has got the last one. */
  get hasLastAddress(): boolean {
    return this.#awaitedGeneration >= this.#publishedGeneration;
  }

  /** Writes the initial state, and starts all programs. */
  async start(): Promise<void> {
    const { relay, claimants, replicas = [] } = this.#options;
    await this.#registry.fill();
    this.#startWriters();
    this.#startReaders();
    for (const claimant of claimants.map((client) => this.#recorder(client))) {
      this.#contend(claimant);
      for (const lifetime of ['endless', 'long', 'kept'] as const)
        this.#takeTurns(claimant, `${this.claimedKey}-${lifetime}`, ttlsMs[lifetime]);
    }
    for (const replica of replicas)
      this.#contend(this.#recorder(replica), `${this.claimedKey}-replicas`, /* isReplica */ true);
    if (relay !== undefined) this.#startOnNode(relay);
  }

  /** Call it once the stage is over. Waits for the open requests, and publishes a last address. */
  async finish(): Promise<void> {
    while (this.#running.size > 0) await Promise.all(this.#running);
    const [result] = (await this.#writer.write([this.#replacement(this.#keys.address)])) ?? [];
    this.#publishedGeneration = result?.generation ?? Infinity;
  }

  #startWriters(): void {
    const { settings } = this.#keys;
    const [writer, registry] = [this.#writer, this.#registry];
    this.#repeat(100, () => registry.renewSome());
    this.#repeat(150, () => registry.renewNextShift());
    this.#repeat(700, () => registry.addOrRemove());
    this.#repeat(1000, () => registry.publishCarelessly());
    this.#repeat(400, () =>
      writer.write([
        this.#replacement(`${settings}/certificate`),
        this.#replacement(`${settings}/key`, 'secret'),
      ]),
    );
    this.#repeat(500, () => {
      const lease = this.#below(leases);
      const [key, protection] = [`${settings}/leases/${lease}`, protections[lease % protections.length]];
      return writer.write([
        this.#below(4) === 0 ? touchOperation(key, leaseMs) : this.#replacement(key, protection, leaseMs),
      ]);
    });
    this.#repeat(3000, () => writer.write([this.#replacement(this.#keys.address)]));
    this.#repeat(500, () => listenThenAsk(writer, this.#replacement(this.#keys.question)));
  }

  #startReaders(): void {
    const { slowReaderMs, pinned, onError } = this.#options;
    const { services, settings } = this.#keys;
    const reader = this.#recorder(this.#options.reader);
    const distant = this.#recorder(this.#options.distant);
    this.followers.push(
      followSubscription(reader, `${services}/*`),
      followSubscription(reader, `${services}/*`, { pauseMs: slowReaderMs }),
      followSubscription(reader, `${settings}/**`, { pauseMs: leaseMs / 2 }),
      followSubscription(distant, `${settings}/**`),
      followMirror(distant, [`${services}/*`]),
      followMirror(reader, [`${settings}/**`]),
      followMirror(reader, [`${settings}/leases/*`, `${settings}/*`], { pauseMs: 900 }),
      followMirror(distant, [`${settings}/**`], { pollMs: 300 }),
    );
    for (const { done } of this.followers) done.catch(onError);
    const visitor = this.#recorder(this.#options.visitor);
    this.#repeat(3000, async () => {
      await followSubscription(visitor, `${services}/*`, { isBrief: true }).done;
      this.visits += 1;
    });
    this.#repeat(2000, () => reader.list(`${settings}/**`, 5));
    this.#repeat(5000, () => readBesideBriefKeys(this.#stage, this.#options.writer, this.#keys.brief));
    this.#followAddress(reader).catch(onError);
    for (const recorder of pinned.map((client) => this.#recorder(client)))
      this.#repeat(300, () =>
        recorder.get(`${settings}/leases/${this.#below(leases)}`, { stale: true, timeoutMs: 1000 }),
      );
  }

  /** Awaits the generation after the one that it has, again and again. */
  async #followAddress(recorder: Recorder): Promise<void> {
    for (let future = await recorder.await(this.#keys.address); future !== undefined;) {
      this.#awaitedGeneration = future.generation;
      future = await recorder.await(this.#keys.address, future.generation + 1);
    }
  }

  #startOnNode(port: RelayPort): void {
    const relay = new RelayRecorder(this.#stage, port, (this.#clients += 1));
    const flag = (): string => `${this.#keys.flags}/${this.#below(flags)}`;
    const { primary } = this.#keys;
    this.#repeat(250, () =>
      this.#writer.write([this.#below(3) === 0 ? deleteOperation(flag()) : this.#replacement(flag())]),
    );
    // Without waiting for the answer: during an outage, a key that is not cached would hold up the reads of those that are.
    this.#repeat(150, async () => this.#run(relay.get(flag())));
    this.#repeat(500, () => relay.awaitFollowed(this.#keys.address));
    this.#repeat(1000, async () => this.#run(relay.publish(primary, this.#value(), 1500)));
    this.#repeat(1000, () => this.#writer.write([this.#replacement(primary)]));
    this.#contend(relay);
  }

  /** A winner renews its claim a few times, and then lets it expire. */
  #contend(claimant: Recorder | RelayRecorder, key = this.claimedKey, isReplica = false): void {
    const name = `claimant ${this.#value()}`;
    this.#repeat(300, async () => {
      const claim =
        claimant instanceof Recorder
          ? claimant.claim(key, name, claimMs, isReplica)
          : claimant.claim(key, name, claimMs);
      const hasWon = (await claim) !== undefined;
      if (hasWon && this.#below(4) === 0) await this.#stage.sleep(1.5 * claimMs);
    });
  }

  /** A winner renews its claim a few times, and then hands over. So a snapshot has a holder whom another one follows before the restore. */
  #takeTurns(claimant: Recorder, key: string, ttlMs: number | undefined): void {
    const name = `claimant ${this.#value()}`;
    this.#repeat(600, async () => {
      const generation = await claimant.claim(key, name, ttlMs);
      if (generation === undefined || this.#below(3) > 0) return;
      await claimant.release(key, name, generation);
      await this.#stage.sleep(1000);
    });
  }

  #repeat(meanPauseMs: number, work: () => Promise<unknown>): void {
    const { isOver, sleep, random } = this.#stage;
    const loop = async (): Promise<void> => {
      while (!isOver()) {
        await work();
        await sleep(meanPauseMs * (0.5 + random()));
      }
    };
    this.#run(loop());
  }

  #run(work: Promise<unknown>): void {
    const running: Promise<unknown> = work
      .catch(this.#options.onError)
      .finally(() => this.#running.delete(running));
    this.#running.add(running);
  }

  #recorder(client: Client): Recorder {
    return new Recorder(this.#stage, client, (this.#clients += 1), this.#options.linksMs?.get(client));
  }

  #below(bound: number): number {
    return Math.floor(this.#stage.random() * bound);
  }

  /** A value that was never written before. */
  #value(): string {
    return `v${(this.#values += 1)}`;
  }

  #replacement(key: string, protection: Protection = 'plain', ttlMs?: number): Operation {
    return publication(key, this.#value(), { protection, ttlMs });
  }
}
