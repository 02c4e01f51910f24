/** Tells a server's components what happens on its links to the peers. Batches go to the loop instead. */
import type { PeerEvents } from '../peers/index.ts';
import type { Components } from './components.ts';
import type { Loop } from './loop.ts';
import type { Environment } from './environment.ts';

export const linkEventsOf = (
  parts: Components,
  loop: Loop,
  environment: Environment,
): Omit<PeerEvents, 'received'> => {
  const { membership, oldPeers, founding, commands, snapshots, outgoing, description, streams } = parts;
  return {
    connected: (peer, version) =>
      loop.guard(() => {
        membership.connected(peer, version);
        oldPeers.answered(peer, /* isTooOld */ false);
        founding.connected(peer);
        // Send the status at once, because the peer may have been restarted and has to learn cluster time before it can be elected.
        outgoing.sendStatus([peer], description.statusForPeers());
        if (peer === loop.raftState().leader) {
          commands.sendAgain();
          loop.schedule();
        }
      }),
    refused: (peer, refusal) =>
      loop.guard(() => {
        oldPeers.answered(peer, refusal.isTooOld === true);
        founding.refused(peer, refusal);
        membership.refused(refusal);
      }),
    disconnected: (peer) => {
      membership.disconnected(peer);
      loop.guard(() => founding.disconnected(peer));
      loop.guard(() => streams.peerLost(peer));
      // Commands in transit may be lost. Queue them again now, so that newer commands cannot overtake them on the next link.
      if (peer === loop.raftState().leader) commands.sendAgain();
      loop.stepRaft({ kind: 'unreachable', peer });
    },
    ended: (peer) => loop.stepRaft({ kind: 'process_ended', peer }),
    transferring: (peer, direction) => {
      const nowMs = environment.monotonicMs();
      if (direction === 'in') parts.health.receiving(peer, nowMs);
      parts.health.transferring();
      parts.state.postponeResend(nowMs);
      commands.linkBusy();
      loop.stepRaft({ kind: 'transferring', peer, direction });
    },
    snapshotPart: (from, stream) => snapshots.receive(from, stream),
    streamPacket: (from, packet) => loop.guard(() => streams.fromPeer(from, packet)),
    streamsLost: (peer) => loop.guard(() => streams.peerLost(peer)),
  };
};
