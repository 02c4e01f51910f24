/** The faults of relays, and of the commands on their nodes. */
import { cpSync, renameSync, rmSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import type { FaultKind } from './faults.ts';
import { readerNode, type ChaosNodes } from './nodes.ts';

/** `heldMs`: mostly short. In a long run, it is sometimes longer than the relay's session lasts. */
type Harm = (nodes: ChaosNodes, node: string, heldMs: number) => Promise<string>;

const onNode = (name: string, harm: Harm): FaultKind => ({
  name,
  needs: 'nodes',
  plan: async ({ nodes, freeNodes, random, seconds }) => {
    const node = freeNodes[Math.floor(random() * freeNodes.length)];
    if (nodes === undefined || node === undefined) return undefined;
    const heldMs = Math.round(seconds >= 60 && random() < 0.1 ? 20_000 : 4_000 * random() ** 2);
    return { servers: [], node, target: node, run: () => harm(nodes, node, heldMs) };
  },
});

const stopping =
  (signal: 'SIGKILL' | 'SIGTERM'): Harm =>
  async (nodes, node, heldMs) => {
    await nodes.stopRelay(node, signal);
    await sleep(heldMs);
    nodes.startRelay(node);
    return `down for ${heldMs} ms`;
  };

const restartReader: FaultKind = {
  name: 'restart-reader',
  needs: 'nodes',
  plan: async ({ nodes, random }) => {
    const [stop, heldMs] = [stopping(random() < 0.5 ? 'SIGKILL' : 'SIGTERM'), Math.round(2_000 * random())];
    return (
      nodes && {
        servers: [],
        node: readerNode,
        target: readerNode,
        run: () => stop(nodes, readerNode, heldMs),
      }
    );
  },
};

export const nodeFaultKinds: readonly FaultKind[] = [
  restartReader,
  onNode('kill-relay', stopping('SIGKILL')),
  onNode('stop-relay', stopping('SIGTERM')),
  onNode('pause-relay', async (nodes, node, heldMs) => {
    nodes.pauseRelay(node, 'SIGSTOP');
    await sleep(heldMs);
    nodes.pauseRelay(node, 'SIGCONT');
    return `stopped for ${heldMs} ms`;
  }),
  onNode('restore-relay', async (nodes, node, heldMs) => {
    const [state, copy] = [nodes.path(`${node}.state`), nodes.path(`${node}.copy`)];
    nodes.pauseRelay(node, 'SIGSTOP');
    try {
      // An order's runner is not stopped: it has pipes there, and renames files.
      cpSync(state, copy, {
        recursive: true,
        filter: (path) => !/\/(errors|said|ended\.new|begun\.\d+)$/.test(path),
      });
    } catch (error) {
      if (!(error instanceof Error && 'code' in error && error.code === 'ENOENT')) throw error;
      rmSync(copy, { recursive: true, force: true });
      return 'not copied: a file went away';
    } finally {
      nodes.pauseRelay(node, 'SIGCONT');
    }
    await sleep(heldMs);
    await nodes.stopRelay(node, 'SIGKILL');
    rmSync(state, { recursive: true, maxRetries: 10 });
    renameSync(copy, state);
    nodes.startRelay(node);
    return `its directory was set back by ${heldMs} ms`;
  }),
  onNode('kill-turn', async (nodes, node) => {
    const wasRunning = nodes.turnCommands.get(node)?.kill('SIGKILL') === true;
    return wasRunning ? 'killed, but not its command' : 'none was running';
  }),
];
