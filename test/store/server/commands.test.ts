import { describe, expect, test } from 'vitest';
import type { Raft } from '../../../src/store/raft/index.ts';
import { silentLogger } from '../../../src/store/server/index.ts';
import { Commands } from '../../../src/store/server/requests/commands.ts';
import { decodeCommand, encodeCommand } from '../../../src/store/state/index.ts';

const lost = { kind: 'server_lost', member: 2, incarnation: 1 } as const;
const ofPeer = encodeCommand({ ...lost, origin: { member: 2, incarnation: 1, request: 1 } });

const setup = () => {
  const forwarded: number[] = [];
  const tokens: number[] = [];
  const raft = {
    step: (input: { proposals: readonly { token: number }[] }) => {
      for (const { token } of input.proposals) tokens.push(token);
    },
  } as unknown as Raft;
  const commands = new Commands({
    member: 1,
    incarnation: 1,
    isRenumberingDue: () => false,
    entryTimeMs: () => 1,
    lastSyncMs: () => 0,
    nowMs: () => 0,
    logger: silentLogger,
    forward: (encoded) => {
      for (const command of encoded) forwarded.push(decodeCommand(command).origin.request);
      return true;
    },
  });
  const dropLast = (): void =>
    commands.dropped({ kind: 'proposal', token: tokens.at(-1) ?? 0, reason: 'not_leader' });
  return { commands, raft, forwarded, dropLast, submit: () => commands.submit(lost) };
};

describe("a server's commands", () => {
  // Promise: total-order
  test('keep their order if raft drops the last ones in the same turn in which a new leader is found', () => {
    const { commands, raft, forwarded, dropLast, submit } = setup();
    submit();
    submit();
    submit();
    commands.propose(raft);
    commands.requeueDropped();
    submit();
    commands.propose(raft);
    dropLast();
    commands.sendAgain();
    commands.requeueDropped();
    commands.unpause();
    commands.forward();
    expect(forwarded).toEqual([1, 2, 3, 4]);
  });

  test('that other servers forwarded are dropped when this server is no longer the leader', () => {
    const { commands, raft, forwarded, dropLast } = setup();
    commands.addForwarded(2, [ofPeer]);
    commands.propose(raft);
    dropLast();
    commands.dropForwarded();
    commands.sendAgain();
    commands.requeueDropped();
    commands.unpause();
    commands.forward();
    expect(forwarded).toEqual([]);
    expect(commands.hasUnsent).toBe(false);
  });

  test('that nobody waits for are dropped, even while there is no leader', () => {
    const { commands, submit } = setup();
    for (let number = 0; number < 100; number += 1) commands.abandon(submit().number);
    commands.unpause();
    expect(commands.pendingCount).toBe(0);
    expect(commands.hasUnsent).toBe(false);
  });

  test('that no server could decode are refused by the server that made them, and never reach the log', () => {
    const { commands, raft, forwarded, submit } = setup();
    const nobody = { principal: { realm: '', name: 'x' }, credential: { realm: '', name: 'x' } };
    const document = Buffer.from('{}');
    expect(() => commands.submit({ kind: 'acl_apply', by: nobody, document })).toThrow(
      expect.objectContaining({
        code: 'INTERNAL',
        message: expect.stringContaining('acl_apply.by has no principal'),
      }),
    );
    const open = { kind: 'session_open', session: '0f'.repeat(16), principal: 'a:b' } as const;
    const rest = { graceMs: 1000, resume: false, connection: 1 };
    expect(() => commands.submit({ ...open, ...rest, subject: nobody })).toThrow(
      /session_open.subject has no principal/,
    );
    expect(() => commands.submit({ ...open, ...rest, graceMs: -1 })).toThrow(
      /session_open command could not be decoded/,
    );
    expect(commands.pendingCount).toBe(0);
    expect(commands.submit({ ...open, ...rest }).number).toBe(1);
    submit();
    commands.forward();
    commands.propose(raft);
    expect(forwarded).toEqual([1, 2]);
  });
});
