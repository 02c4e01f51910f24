/** For tests of orders: a Puppet that does what its manifest says in a comment, and a relay that carries out orders in this process. */
import { createHash, X509Certificate } from 'node:crypto';
import { chmodSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { vi } from 'vitest';
import {
  readOrderResult,
  writeOrder,
  orderContentType,
} from '../../../src/orchestration/plans/records/index.ts';
import { orderKey, orderResultKey, packagePartKey } from '../../../src/protocol/keys/index.ts';
import type {
  Order,
  OrderResult,
  StoredPackage,
  Work,
} from '../../../src/orchestration/plans/model/index.ts';
import type { Client } from '../../../src/client/index.ts';
import { encrypt } from '../../../src/client/sealed/index.ts';
import type { NodeOptions, OrderSettings, RelayOptions, Versions } from '../../../src/relay/index.ts';
import { executeOrder } from '../../../src/relay/orders/carry-out.ts';
import { readFileIfThere } from '../../../src/relay/orders/task.ts';
import { eventually } from './site.ts';
import type { Site } from './site.ts';

/**
 * It notes its arguments and its manifest in `runs`. The class decides what it does: `changes`, `fails`, or `waits` until it is
 * ended or the file `go` is there.
 */
const fakePuppet = (directory: string): string => `#!/bin/sh
directory='${directory}'
if [ "$1" = config ]; then
  while [ -e "$directory/slow" ]; do sleep 0.05; done
  printf 'agent_catalog_run_lockfile = %s/agent.lock\\nagent_disabled_lockfile = %s/disabled.lock\\n' "$directory" "$directory"
  printf 'lastrunfile = %s/summary\\nlastrunreport = %s/report\\nconfig = %s/puppet.conf\\n' "$directory" "$directory" "$directory"
  printf 'logdest = \\nmodulepath = \\nenvironment = \\nhostcert = \\nhostprivkey = \\nlocalcacert = \\nserver = \\nserver_list = \\nserverport = \\nnoop = false\\nreport = true\\n'
  exit
fi
report="$directory/report"
for last; do
  case "$last" in --lastrunreport=*) report="\${last#*=}";; esac
done
echo "$*" >> "$directory/runs"
echo "$PATH" > "$directory/path"
text="$(cat "$last" 2>/dev/null)"
echo "$text" >> "$directory/manifests"
status=changed
case "$text" in
  *waits*) while [ ! -e "$directory/go" ]; do sleep 0.05; done;;
  *fails*) status=failed; echo 'Error: Exec[a] returned 1 instead of one of [0]'; echo 'Error: second';;
esac
printf -- '--- !ruby/object:Puppet::Transaction::Report\\nstatus: %s\\ntransaction_completed: true\\n' $status > "$report"
`;

type Runners = NodeOptions['runners'];

/** Carries out orders in this process. They continue while the relay is replaced, as real ones do. */
export const runnersHere = (): Runners & { readonly isIdle: () => boolean; readonly endAll: () => void } => {
  const running = new Map<string, AbortController>();
  return {
    start: (directory, onExit) => {
      if (running.has(directory)) return;
      const cancelled = new AbortController();
      running.set(directory, cancelled);
      void executeOrder(directory, cancelled.signal)
        // A test that restarts the machine does not end it, but its directory is gone.
        .catch(() => undefined)
        .finally(() => {
          running.delete(directory);
          onExit();
        });
    },
    isRunning: (directory) => running.has(directory),
    end: (directory) => running.get(directory)?.abort(),
    cleanUp: () => true,
    list: () => [],
    isIdle: () => running.size === 0,
    endAll: () => running.forEach((cancelled) => cancelled.abort()),
  };
};

export const classOf = (name: string): Work => ({
  kind: 'apply',
  sections: [{ kind: 'class', name, parameters: {} }],
});

export class Node {
  readonly runners = runnersHere();
  /** A test says which one runs. */
  readonly versions: Versions & {
    running: string | undefined;
    trialMs: number;
    readonly installed: unknown[];
    readonly chosen: string[];
  } = {
    running: undefined,
    trialMs: 0,
    installed: [],
    chosen: [],
    install: (...version) => Promise.resolve(void this.versions.installed.push(version)),
    choose: (digest) => void this.versions.chosen.push(digest),
    keep: () => undefined,
  };
  readonly settings: OrderSettings;
  readonly #site: Site;
  readonly #client: Client;
  #orders = 0;

  constructor(site: Site) {
    this.#site = site;
    this.#client = site.connect();
    const puppet = join(site.directory, 'puppet');
    writeFileSync(puppet, fakePuppet(site.directory));
    chmodSync(puppet, 0o755);
    this.settings = { take: ['apply', 'agent'], services: [], keys: {}, puppet, systemctl: '/bin/false' };
  }

  get options(): Partial<RelayOptions> {
    return this.with({});
  }

  with(options: Partial<NodeOptions>): Partial<RelayOptions> {
    const { settings, runners, versions } = this;
    return {
      node: {
        settings,
        facts: [],
        ownNames: ['web1'],
        certificate: () => undefined,
        runners,
        versions,
        restart: () => undefined,
        stateDirectoryProblem: () => undefined,
        ...options,
      },
    };
  }

  /** Returns the key of the order. */
  async give(
    work: Work,
    {
      windowEndMs,
      callerKey,
      hasCheck,
      ...order
    }: Partial<Order> & {
      readonly windowEndMs?: number;
      readonly callerKey?: string;
      readonly hasCheck?: true;
    } = {},
  ): Promise<string> {
    this.#orders += 1;
    const key = orderKey('web1', 'r1', `step.${this.#orders}`);
    const value = writeOrder({
      work,
      noop: false,
      beginByMs: Math.min((await this.#client.clock()) + 600_000, (windowEndMs ?? Infinity) - 1),
      timeoutMs: 600_000,
      purpose: 'a test',
      ...order,
    });
    await this.#client.resolve(key, value, {
      ifAbsent: true,
      contentType: orderContentType(windowEndMs, callerKey, hasCheck),
    });
    return key;
  }

  /** Puts the files of a script or a task into the store, encrypted for the node. */
  async send(files: Readonly<Record<string, string>>): Promise<StoredPackage> {
    const encoded = Object.entries(files).map(([name, text]) => [name, btoa(text)] as const);
    const content = Buffer.from(JSON.stringify({ files: Object.fromEntries(encoded) }));
    const reader = { name: 'web1', key: new X509Certificate(this.#site.agent.cert).publicKey };
    const bytes = Buffer.from(JSON.stringify(await encrypt(content, [reader], {}, true)));
    const digest = createHash('sha256').update(bytes).digest('hex');
    await this.#client.resolve(packagePartKey(digest, 0), bytes);
    return { digest, parts: 1 };
  }

  async result(order: string): Promise<OrderResult> {
    const { value = new Uint8Array() } = await this.#client.await(orderResultKey(order));
    const read = readOrderResult(value);
    if (!read.ok) throw new Error(read.problem);
    return read.value;
  }

  /**
   * The result of an order of 77 s whose time is over as soon as `isFarEnough` holds. On a busy machine, no short time is
   * sure to be long enough for a shell to begin.
   */
  async resultWhenLate(work: Work, isFarEnough: () => boolean): Promise<OrderResult> {
    const timeoutMs = 77_000;
    const timers = vi.spyOn(globalThis, 'setTimeout');
    const order = await this.give(work, { timeoutMs });
    await eventually('the order is far enough', isFarEnough);
    for (const [over, ms] of timers.mock.calls) if (ms === timeoutMs) over();
    timers.mockRestore();
    return this.result(order);
  }

  /** The arguments of each run of Puppet. */
  get runs(): readonly string[] {
    return (readFileIfThere(this.#site.directory, 'runs') ?? '')
      .trim()
      .split('\n')
      .filter((line) => line !== '');
  }

  /** Where Puppet, and what it starts, finds programs. */
  get programs(): readonly string[] {
    return (readFileIfThere(this.#site.directory, 'path') ?? '').trim().split(':');
  }

  /** What Puppet was given to apply. */
  get manifests(): string {
    return (readFileIfThere(this.#site.directory, 'manifests') ?? '').trim();
  }

  /** Done when nothing is being carried out. */
  async idle(): Promise<void> {
    await eventually('no order is being carried out', () => this.runners.isIdle());
  }

  /** All processes are ended, as when the machine goes down, and another boot follows. */
  async reboot(awayMs: number): Promise<void> {
    this.runners.endAll();
    await this.idle();
    this.#site.machine.bootId += '+';
    this.#site.passes(awayMs);
  }

  /** Until `tell`, Puppet does not tell its settings. So orders are taken, and not begun. */
  hesitate(): void {
    writeFileSync(join(this.#site.directory, 'slow'), '');
  }

  tell(): void {
    rmSync(join(this.#site.directory, 'slow'));
  }

  /** Ends the waits of `waits`. */
  go(): void {
    writeFileSync(join(this.#site.directory, 'go'), '');
  }
}
