/** Checks a relay through its socket. */
import { statSync } from 'node:fs';
import { shellWord } from '../command/output.ts';
import { RelayClient, type RelayStatus } from '../command/relay-client.ts';
import type { Connection } from './connections.ts';
import { failed, findingOfError, ok, warning, type Finding } from './findings.ts';

/** A connected relay sends a write at once, so one that is this old is stuck. */
const queuedMsMax = 60_000;

/** A part of the relay's status. `lost_writes` is null if the relay cannot count them. */
interface Damage {
  readonly lost_writes: number | null;
  readonly message: string;
}

const checkDamage = ({ damage }: RelayStatus & { readonly damage?: Damage }): readonly Finding[] => {
  if (damage === undefined) return [];
  return [damage.lost_writes === 0 ? warning(damage.message) : failed(damage.message)];
};

const checkStatus = (
  socket: string,
  status: RelayStatus,
  directConnection: Connection | undefined,
): readonly Finding[] => {
  const { connected, principal, server, queue, cluster_id: clusterId, last_error: error } = status;
  const findings: Finding[] = [];
  if (connected) {
    findings.push(ok(`the relay at ${socket} is connected to ${server} as ${principal}`));
    const expected = directConnection?.server;
    if (expected !== undefined && (expected.principal !== principal || expected.clusterId !== clusterId))
      findings.push(
        failed(
          `the profile is for ${expected.principal} in cluster ${expected.clusterId}, unlike the running relay: restart the relay, or correct --relay-profile`,
        ),
      );
  } else {
    const why = error?.message ?? 'it is still trying';
    findings.push(
      failed(`the relay at ${socket} is not connected (${why}): see journalctl -u futurestore-relay`),
    );
  }
  if (queue.oldest_ms > queuedMsMax) {
    const seconds = Math.round(queue.oldest_ms / 1000);
    findings.push(warning(`writes have been queued for ${seconds} s: see journalctl -u futurestore-relay`));
  }
  return findings;
};

const checkSocketMode = (socket: string): readonly Finding[] => {
  const isWorldWritable = (statSync(socket).mode & 0o002) !== 0;
  if (!isWorldWritable) return [];
  return [warning(`every user can act as this node: run chmod o-rw ${shellWord(socket)}`)];
};

const findingOfSocketError = (socket: string, error: unknown): Finding => {
  const { code } = ((error as Error).cause ?? {}) as NodeJS.ErrnoException;
  if (code === 'ENOENT' || code === 'ECONNREFUSED')
    return failed(
      `no relay listens at ${socket}: see systemctl status futurestore-relay, or correct --socket`,
    );
  return findingOfError(error);
};

/** `directConnection`: the doctor's own connection with the relay's profile. The running relay should have the same identity. */
export const checkSocket = async (
  socket: string,
  directConnection: Connection | undefined,
): Promise<{ readonly findings: readonly Finding[]; readonly status?: RelayStatus }> => {
  try {
    const status = await new RelayClient(socket).relayStatus();
    const findings = [
      ...checkStatus(socket, status, directConnection),
      ...checkDamage(status),
      ...checkSocketMode(socket),
    ];
    return { findings, status };
  } catch (error) {
    return { findings: [findingOfSocketError(socket, error)] };
  }
};
