/** All kinds of faults: which servers each one hits, what it does, and how it ends. */
import { setTimeout as sleep } from 'node:timers/promises';
import { exitCodes } from '../../src/cli/command/exit-codes.ts';
import { damageSomething, isWorthDamage } from './damage.ts';
import type { Network, Party } from './network.ts';
import { nodeFaultKinds } from './node-faults.ts';
import type { ChaosNodes } from './nodes.ts';
import type { ChaosServers, End } from './servers.ts';

export interface FaultContext {
  readonly servers: ChaosServers;
  readonly random: () => number;
  readonly electionTimeoutMs: number;
  /** The running servers that no other fault uses at present. */
  readonly free: readonly number[];
  readonly nodes: ChaosNodes | undefined;
  /** The nodes that no other fault uses at present. */
  readonly freeNodes: readonly string[];
  /** The length of the run. */
  readonly seconds: number;
  /** The share of the run that is over, from 0 to 1. */
  readonly progress: number;
  /** Whether no other fault uses the network at present. */
  readonly networkFree: boolean;
}

export interface FaultPlan {
  readonly servers: readonly number[];
  readonly node?: string;
  readonly network?: true;
  /** A majority serves throughout, and every client can reach it. */
  readonly isGraceful?: true;
  readonly target: string;
  /** Resolves when the fault has ended, with its outcome in words. Rejects if there was a violation. */
  run(): Promise<string>;
}

export interface FaultKind {
  readonly name: string;
  /** What the fault needs, if not every machine has it. */
  readonly needs?: 'network' | 'delay' | 'loss' | 'narrow' | 'disks' | 'replacement' | 'nodes';
  /** Returns undefined if the fault is not possible now. */
  plan(context: FaultContext): Promise<FaultPlan | undefined>;
}

const among = <T>(random: () => number, list: readonly T[]): T | undefined =>
  list[Math.floor(random() * list.length)];

const shuffled = <T>(random: () => number, list: readonly T[]): T[] =>
  list
    .map((item) => ({ item, order: random() }))
    .sort((a, b) => a.order - b.order)
    .map(({ item }) => item);

/** From much less than an election timeout up to five of them. */
const holdMs = ({ random, electionTimeoutMs }: FaultContext): number =>
  Math.round(electionTimeoutMs * (0.2 + 4.8 * random() ** 2));

const some = async (context: FaultContext): Promise<number | undefined> =>
  among(context.random, context.free);

const freeLeader = async ({ servers, free }: FaultContext): Promise<number | undefined> => {
  const leader = await servers.leader();
  return leader !== undefined && free.includes(leader) ? leader : undefined;
};

const majority = async ({ servers, free, random }: FaultContext): Promise<number[] | undefined> => {
  const size = Math.floor(servers.processes.ids.length / 2) + 1;
  return free.length < size ? undefined : shuffled(random, free).slice(0, size);
};

const names = (ids: readonly number[]): string =>
  ids.length === 1 ? `server ${ids[0]}` : `servers ${ids.join(', ')}`;

const killing = (
  name: string,
  choose: (context: FaultContext) => Promise<readonly number[] | number | undefined>,
): FaultKind => ({
  name,
  plan: async (context) => {
    const chosen = await choose(context);
    if (chosen === undefined) return undefined;
    const ids = typeof chosen === 'number' ? [chosen] : chosen;
    const downMs = context.random() < 0.3 ? 0 : holdMs(context);
    return {
      servers: ids,
      target: names(ids),
      run: async () => {
        await Promise.all(ids.map((id) => context.servers.kill(id)));
        await sleep(downMs);
        await Promise.all(ids.map((id) => context.servers.start(id)));
        return `down for ${downMs} ms`;
      },
    };
  },
});

const pausing = (
  name: string,
  choose: (context: FaultContext) => Promise<number | undefined>,
): FaultKind => ({
  name,
  plan: async (context) => {
    const id = await choose(context);
    if (id === undefined) return undefined;
    const pausedMs = holdMs(context);
    return {
      servers: [id],
      target: names([id]),
      run: async () => {
        context.servers.processes.pause(id, 'SIGSTOP');
        await sleep(pausedMs);
        context.servers.processes.pause(id, 'SIGCONT');
        return `stopped for ${pausedMs} ms`;
      },
    };
  },
});

const everyServer = ({ servers, free }: FaultContext): readonly number[] | undefined =>
  free.length === servers.processes.ids.length ? free : undefined;

const rollingRestart: FaultKind = {
  name: 'rolling-restart',
  plan: async (context) => {
    const { servers } = context;
    const ids = everyServer(context);
    const run = async (): Promise<string> => {
      for (const id of ids ?? []) {
        servers.expectEnd(id);
        await servers.processes.signal(id, 'SIGTERM');
        await servers.start(id);
        await servers.processes.ready([id]);
      }
      return 'one after the other';
    };
    return ids && { servers: ids, isGraceful: true, target: names(ids), run };
  },
};

/** Long enough for TTLs to end in mirrors, in a relay's queue and on a server that returns first. Only in long runs. */
const outage: FaultKind = {
  name: 'outage',
  plan: async (context) => {
    const { servers, seconds, random } = context;
    const ids = seconds >= 60 ? everyServer(context) : undefined;
    const [first, ...others] = shuffled(random, ids ?? []);
    if (ids === undefined || first === undefined) return undefined;
    const [downMs, aloneMs] = [9_000, 3_000];
    const run = async (): Promise<string> => {
      await Promise.all(ids.map((id) => servers.kill(id)));
      await sleep(downMs);
      await servers.start(first);
      await sleep(aloneMs);
      await Promise.all(others.map((id) => servers.start(id)));
      return `down for ${downMs} ms, then server ${first} alone for ${aloneMs} ms`;
    };
    return { servers: ids, target: names(ids), run };
  },
};

const noticeMs = 20_000;

/** A server with a full disk must end, say why, and be able to start again with its data. */
const diskFull: FaultKind = {
  name: 'disk-full',
  needs: 'disks',
  plan: async (context) => {
    const id = await some(context);
    if (id === undefined) return undefined;
    const { servers } = context;
    const freeBytes = (1 + Math.floor(context.random() * 16)) * 4096;
    return {
      servers: [id],
      target: names([id]),
      run: async () => {
        servers.expectEnd(id);
        await servers.shrinkDisk(id, freeBytes);
        const ended = await servers.ended(id, noticeMs);
        if (!ended) await servers.kill(id);
        const words = servers.lastWords(id);
        await servers.growDisk(id);
        await servers.start(id);
        if (!ended) return `${freeBytes} bytes free were enough for ${noticeMs} ms; killed`;
        if (!/ENOSPC|No space left/i.test(words)) throw new Error(`a full disk was not named: ${words}`);
        return 'ended, said why, came back';
      },
    };
  },
};

/** For machines without small disks: limits the size of files instead. */
const fileLimit: FaultKind = {
  name: 'file-limit',
  plan: async (context) => {
    const id = await some(context);
    if (id === undefined) return undefined;
    const { servers } = context;
    const limitBytes = 1024 * 1024 + Math.floor(context.random() * 1024) * 1024;
    return {
      servers: [id],
      target: names([id]),
      run: async () => {
        await servers.kill(id);
        servers.startLimited(id, limitBytes);
        const ended = await servers.ended(id, noticeMs);
        if (!ended) await servers.kill(id);
        const words = servers.lastWords(id);
        await servers.start(id);
        if (!ended) return `${limitBytes} bytes were enough for ${noticeMs} ms; killed`;
        if (!/EFBIG|File too large/i.test(words)) throw new Error(`a full disk was not named: ${words}`);
        return 'ended, said why, came back';
      },
    };
  },
};

const damageFrom = 0.6;
/** A new log begins with each start of the server, and grows with the load. */
const worthWaitMs = 8_000;

/** A damaged server must refuse to start, name what is damaged, and say so again at the next start. */
const damage: FaultKind = {
  name: 'damage',
  plan: async (context) => {
    const { servers, free, random, progress } = context;
    // Without a replacement the cluster lacks this server from then on, so other faults come first.
    if (servers.noReplacement !== undefined && progress < damageFrom) return undefined;
    const minority = Math.floor((servers.processes.ids.length - 1) / 2);
    const id = among(random, free);
    if (id === undefined || servers.away.size >= minority) return undefined;
    return {
      servers: [id],
      target: names([id]),
      run: async () => {
        const endMs = performance.now() + worthWaitMs;
        while (!isWorthDamage(servers.dataDirectory(id)) && performance.now() < endMs) await sleep(100);
        await servers.kill(id);
        const done = damageSomething(servers.dataDirectory(id), random);
        if (done === undefined) {
          await servers.start(id);
          return 'nothing to damage yet; killed and restarted';
        }
        servers.away.add(id);
        const told = `${done.file}: ${done.what}`;
        for (let start = 1; start <= 2; start += 1) {
          const end = await servers.startToEnd(id, noticeMs);
          if (end === undefined) {
            await servers.kill(id);
            throw new Error(`server ${id} started on damaged data (${told})`);
          }
          const words = servers.lastWords(id);
          if (end.code !== exitCodes.unusableData || !/is damaged: /.test(words)) {
            throw new Error(`server ${id} ended with code ${end.code} on damaged data (${told}): ${words}`);
          }
        }
        const named = /is damaged: (.*?)\. Move the directory/.exec(servers.lastWords(id))?.[1] ?? '?';
        if (servers.noReplacement !== undefined) return `${told}; refused: ${named}; stays away`;
        // The others continue without this server for a while.
        await sleep(holdMs(context));
        await servers.replace(id);
        return `${told}; refused: ${named}; replaced`;
      },
    };
  },
};

/**
 * A server that comes back without its data has forgotten its votes and entries, so it must not count until it is replaced.
 */
const wipe: FaultKind = {
  name: 'wipe',
  needs: 'replacement',
  plan: async (context) => {
    const { servers, free, random } = context;
    const minority = Math.floor((servers.processes.ids.length - 1) / 2);
    const id = among(random, free);
    if (id === undefined || servers.away.size >= minority) return undefined;
    const heldMs = 4 * context.electionTimeoutMs;
    return {
      servers: [id],
      target: names([id]),
      run: async () => {
        await servers.kill(id);
        servers.away.add(id);
        servers.wipe(id);
        const found: { end?: End | undefined } = {};
        const ending = servers.startToEnd(id, heldMs).then((end) => (found.end = end));
        const endMs = performance.now() + heldMs;
        while (found.end === undefined && performance.now() < endMs) {
          if ((await servers.processes.adminGet(id, '/readyz'))?.status === 200) {
            throw new Error(`server ${id} serves with an empty disk, as if nothing had happened`);
          }
          await sleep(100);
        }
        // A peer that knows the old disk makes the server end at once. Otherwise the peers refuse it, and it continues running.
        await ending;
        await servers.kill(id);
        await servers.replace(id);
        return `${found.end === undefined ? `let in by nobody for ${heldMs} ms` : 'found out, and ended'}; replaced`;
      },
    };
  },
};

interface Split {
  readonly shape: string;
  readonly cuts: readonly (readonly [Party, Party])[];
}

const bothWays = (a: Party, b: Party): (readonly [Party, Party])[] => [
  [a, b],
  [b, a],
];

const splitOf = async ({ servers, random }: FaultContext): Promise<Split> => {
  const { ids } = servers.processes;
  const leader = await servers.leader();
  const chosen = (random() < 0.6 ? leader : undefined) ?? among(random, ids) ?? 1;
  const others = ids.filter((id) => id !== chosen);
  const name = chosen === leader ? `the leader (${chosen})` : `server ${chosen}`;
  const shapes: (() => Split)[] = [
    () => ({
      shape: `${name} alone`,
      cuts: [...others, 'clients' as const].flatMap((other) => bothWays(chosen, other)),
    }),
    () => ({ shape: `${name} from the servers`, cuts: others.flatMap((other) => bothWays(chosen, other)) }),
    () => ({ shape: `${name} sends in vain`, cuts: others.map((other) => [chosen, other] as const) }),
    () => ({ shape: `${name} hears nothing`, cuts: others.map((other) => [other, chosen] as const) }),
    () => ({ shape: `${name} from the clients`, cuts: bothWays(chosen, 'clients') }),
    () => {
      const side = shuffled(random, ids).slice(0, Math.floor(ids.length / 2));
      const rest = ids.filter((id) => !side.includes(id));
      return {
        shape: `${side.join(', ')} from ${rest.join(', ')}`,
        cuts: side.flatMap((a) => rest.flatMap((b) => bothWays(a, b))),
      };
    },
    () => {
      // In a ring, each server reaches only its neighbours. With three servers, one link is cut.
      const ring = shuffled(random, ids);
      const apart = ring.flatMap((a, i) =>
        ring
          .slice(i + (ids.length > 3 ? 2 : 1))
          .filter((_, j) => (ids.length === 3 ? i + j === 0 : !(i === 0 && j === ring.length - 3)))
          .map((b) => [a, b] as const),
      );
      return { shape: `a ring ${ring.join('-')}`, cuts: apart.flatMap(([a, b]) => bothWays(a, b)) };
    },
  ];
  return (among(random, shapes) ?? shapes[0] ?? (() => ({ shape: '', cuts: [] })))();
};

const partition: FaultKind = {
  name: 'partition',
  needs: 'network',
  plan: async (context) => {
    const { network } = context.servers;
    if (network === undefined || !context.networkFree) return undefined;
    const { shape, cuts } = await splitOf(context);
    const heldMs = holdMs(context);
    return {
      servers: [],
      network: true,
      target: shape,
      run: async () => {
        for (const [from, to] of cuts) await network.cut(from, to);
        await sleep(heldMs);
        // Links are restored one by one, in another order, which makes all kinds of partitions for a while.
        for (const [from, to] of shuffled(context.random, cuts)) await network.join(from, to);
        return `for ${heldMs} ms`;
      },
    };
  },
};

const disturbed = (
  name: string,
  needs: 'delay' | 'loss' | 'narrow',
  disturb: (network: Network, server: number, random: () => number) => Promise<string>,
): FaultKind => ({
  name,
  needs,
  plan: async (context) => {
    const { network, processes } = context.servers;
    if (network === undefined || !context.networkFree) return undefined;
    const everywhere = context.random() < 0.5;
    const ids = everywhere ? processes.ids : shuffled(context.random, processes.ids).slice(0, 1);
    const heldMs = holdMs(context) + context.electionTimeoutMs;
    return {
      servers: [],
      network: true,
      target: names(ids),
      run: async () => {
        const what = new Set<string>();
        for (const id of ids) what.add(await disturb(network, id, context.random));
        await sleep(heldMs);
        for (const id of ids) await network.widen(id);
        return `${[...what].join(', ')} for ${heldMs} ms`;
      },
    };
  },
});

export const faultKinds: readonly FaultKind[] = [
  killing('kill', some),
  killing('kill-leader', freeLeader),
  killing('kill-majority', majority),
  killing('kill-all', async ({ servers, free }) =>
    free.length < servers.present.length ? undefined : servers.present,
  ),
  rollingRestart,
  outage,
  pausing('pause', some),
  pausing('pause-leader', freeLeader),
  diskFull,
  fileLimit,
  damage,
  wipe,
  partition,
  disturbed('delay', 'delay', async (network, server, random) => {
    const ms = 5 + Math.floor(random() * 100);
    await network.delay(server, ms);
    return `${ms} ms late`;
  }),
  disturbed('loss', 'loss', async (network, server, random) => {
    const percent = 2 + Math.floor(random() * 25);
    await network.lose(server, percent);
    return `${percent} % lost`;
  }),
  disturbed('narrow', 'narrow', async (network, server, random) => {
    const kilobits = 256 + Math.floor(random() * 2000);
    await network.narrow(server, kilobits);
    return `${kilobits} kbit/s`;
  }),
  ...nodeFaultKinds,
];

/** Why this kind is not possible on this machine; undefined if it is. */
export const missingFor = ({ needs }: FaultKind, servers: ChaosServers): string | undefined => {
  const { network } = servers;
  switch (needs) {
    case undefined:
    case 'nodes':
      return undefined;
    case 'disks':
      return servers.noDisks;
    case 'network':
      return servers.noNetwork;
    case 'replacement':
      return servers.noReplacement;
    case 'delay':
      return network === undefined ? servers.noNetwork : network.noDelay;
    case 'loss':
      return network === undefined ? servers.noNetwork : network.noLoss;
    case 'narrow':
      return network === undefined ? servers.noNetwork : network.noNarrow;
    default:
      return needs satisfies never;
  }
};
