import { afterEach, describe, expect, test } from 'vitest';
import { SocketCounts } from '../../../src/store/gateway/sockets/socket-counts.ts';
import { startGateway } from './harness.ts';
import type { Rig } from './harness.ts';

describe('the sockets of all gateways of a server', () => {
  let rig: Rig;
  afterEach(() => rig.close());

  test('have one limit', async () => {
    const memory = SocketCounts.memory(3);
    const [own, others] = [new SocketCounts(memory, 0), new SocketCounts(memory, 2)];
    expect([own.gateways, own.openElsewhere]).toEqual([3, 0]);
    rig = await startGateway({ connectionsMax: 10 }, { sockets: own });
    others.publish(9, 0, 0);
    await rig.greeted();
    expect(others.openElsewhere).toBe(1);
    await expect(rig.agent()).rejects.toThrow();
    expect(rig.counts.all).toContain('turned away capacity');
    others.publish(8, 0, 0);
    await rig.greeted();
  });

  test('do not keep an agent out after its handshake while they only wait for theirs', async () => {
    const memory = SocketCounts.memory(2);
    rig = await startGateway({ connectionsMax: 10 }, { sockets: new SocketCounts(memory, 0) });
    new SocketCounts(memory, 1).publish(59, 0, 50);
    await rig.greeted();
    await expect(rig.agent()).rejects.toThrow('503');
  });

  test('have one limit while they are unidentified, but each gateway can always have one', async () => {
    const memory = SocketCounts.memory(2);
    const [own, others] = [new SocketCounts(memory, 0), new SocketCounts(memory, 1)];
    rig = await startGateway({ unauthenticatedMax: 5 }, { sockets: own });
    others.publish(100, 100, 0);
    await rig.greeted();
    expect([others.openElsewhere, others.unidentifiedElsewhere]).toEqual([1, 0]);
  });
});
