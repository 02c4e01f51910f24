/** Writes continuously to an etcd cluster through any available member, and tracks how many members are down. */
import { connect } from 'node:net';
import { sleep } from '../../test/support/process-cluster.ts';

const pauseMs = 100;

const base64 = (text: string): string => Buffer.from(text).toString('base64');
/** All keys that begin with `write/`. */
const ownKeys = { key: base64('write/'), range_end: base64('write0') };

export class EtcdClient {
  readonly #members: readonly string[];
  #hasLeft = false;
  readonly #away = new Set<string>();
  /** The most members that were away at the same time. */
  mostAway = 0;
  written = 0;
  /** Writes that no member has taken. */
  failed = 0;

  /** The URLs of members that are healthy. */
  constructor(members: readonly string[]) {
    this.#members = members;
    void this.#write();
    for (const member of members) void this.#watch(member);
  }

  async #write(): Promise<void> {
    for (let turn = 0; !this.#hasLeft; turn += 1) {
      if (await this.#put(base64(`write/${this.written}`), turn)) this.written += 1;
      else if (!this.#hasLeft) this.failed += 1;
      await sleep(pauseMs);
    }
  }

  /** As etcd's own clients do: if a member does not take it, the next one is asked. */
  async #put(key: string, first: number): Promise<boolean> {
    for (let tries = 0; tries < this.#members.length; tries += 1) {
      const member = this.#members[(first + tries) % this.#members.length] ?? '';
      const answer = await this.#ask(`${member}/v3/kv/put`, { key, value: key });
      if (answer?.ok === true) return true;
    }
    return false;
  }

  /**
   * Away: from when its process ends, until the member says that it is healthy. An election makes no member away. An idle connection tells
   * the end, because polling misses a restart that takes a tenth of a second.
   */
  async #watch(member: string): Promise<void> {
    const { hostname, port } = new URL(member);
    while (!this.#hasLeft) {
      const socket = connect(Number(port), hostname).unref().resume();
      const closed = new Promise((resolve) => socket.on('error', () => undefined).on('close', resolve));
      const isOpen = (): boolean => !socket.destroyed && !this.#hasLeft;
      while (isOpen() && (await this.#ask(`${member}/health`))?.text.includes('"true"') !== true)
        await sleep(pauseMs);
      if (isOpen()) this.#away.delete(member);
      await closed;
      this.#away.add(member);
      this.mostAway = Math.max(this.mostAway, this.#away.size);
      await sleep(pauseMs);
    }
  }

  /** Undefined: nobody answers. */
  async #ask(
    url: string,
    body?: object,
  ): Promise<{ readonly ok: boolean; readonly text: string } | undefined> {
    try {
      const response = await fetch(url, body && { method: 'POST', body: JSON.stringify(body) });
      return { ok: response.ok, text: await response.text() };
    } catch {
      return undefined;
    }
  }

  /** Of each member; undefined: it does not answer. */
  metrics(name: string): Promise<readonly (number | undefined)[]> {
    return Promise.all(
      this.#members.map(async (member) => {
        const found = new RegExp(`^${name} (.*)$`, 'm').exec(
          (await this.#ask(`${member}/metrics`))?.text ?? '',
        );
        return found === null ? undefined : Number(found[1]);
      }),
    );
  }

  /** How many of the writes etcd has, whichever member one asks. */
  async kept(): Promise<number> {
    for (const member of this.#members) {
      const answer = await this.#ask(`${member}/v3/kv/range`, { ...ownKeys, count_only: true });
      if (answer?.ok === true) return Number((JSON.parse(answer.text) as { readonly count?: string }).count);
    }
    throw new Error('no etcd member is responding');
  }

  /** What it still asks ends with etcd. */
  leave(): void {
    this.#hasLeft = true;
  }
}
