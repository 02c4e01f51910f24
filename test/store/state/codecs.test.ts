/** The store's hand-written encoder and decoder must do the same as the code generated from the proto files. */
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { messages, operationToMessage, type Operation } from '../../../src/protocol/index.ts';
import {
  decodeCommand,
  decodeLogEntry,
  encodeCommand,
  encodeLogEntry,
  type Command,
  type CommandBody,
} from '../../../src/store/state/index.ts';

const whole = fc.oneof(
  fc.nat(200),
  fc.maxSafeNat(),
  fc.constantFrom(0, 127, 128, 2 ** 32 - 1, 2 ** 32, 2 ** 53 - 1),
);
const operation: fc.Arbitrary<Operation> = fc
  .record({
    key: fc.constantFrom('k', 'nodes/web1/x', 'a'.repeat(200)),
    value: fc.uint8Array({ maxLength: 700 }),
    contentType: fc.constantFrom('text/plain; charset=utf-8', 'a/ü', ''),
    sensitive: fc.boolean(),
    supersede: fc.boolean(),
    ttlMs: fc.option(whole, { nil: undefined }),
    ifRevision: fc.option(whole, { nil: undefined }),
  })
  .map(({ ttlMs, ifRevision, ...rest }) => ({
    kind: 'resolve',
    ...rest,
    contentType: rest.contentType === '' ? 'text/plain; charset=utf-8' : rest.contentType,
    preconditions: ifRevision === undefined ? {} : { ifRevision },
    ...(ttlMs === undefined ? {} : { ttlMs }),
  }));
type Write = Extract<Command, { kind: 'write' }>;
const unrevised: fc.Arbitrary<Write> = fc.record(
  {
    kind: fc.constant('write' as const),
    origin: fc.record({ member: whole, incarnation: whole, request: whole }, { noNullPrototype: true }),
    // Few ids, because consecutive writes in an entry are often of the same session.
    session: fc.oneof(
      fc.constantFrom('00'.repeat(16), '0f'.repeat(16)),
      fc.string({ unit: fc.constantFrom(...'0123456789abcdef'.split('')), minLength: 32, maxLength: 32 }),
    ),
    principal: fc.constantFrom('', 'certificate:agent-1', 'ü'.repeat(70)),
    sequence: whole,
    answeredBelow: whole,
    operations: fc.array(operation, { maxLength: 4 }),
  },
  { noNullPrototype: true },
);

const command = fc.oneof(
  unrevised,
  unrevised.map((write): Write => ({ ...write, isRevised: true })),
);

const generated = ({
  origin,
  session,
  principal,
  sequence,
  answeredBelow,
  operations,
  isRevised,
}: Write): Uint8Array => {
  const sessionId = Buffer.from(session, 'hex');
  const write = {
    sessionId,
    principal,
    sequence,
    answeredBelow,
    operations: operations.map(operationToMessage),
  };
  return messages.log.Command.encode({
    originMember: origin.member,
    originRun: origin.incarnation,
    originRequest: origin.request,
    ...(isRevised ? { revisedWrite: { write } } : { write }),
  }).finish();
};

test('a write is encoded to the same bytes as by the generated code, and decodes to the same write', async () => {
  await fc.assert(
    fc.property(command, (write) => {
      const bytes = generated(write);
      expect(Buffer.from(encodeCommand(write)).equals(bytes)).toBe(true);
      expect(decodeCommand(bytes)).toStrictEqual(write);
    }),
    { numRuns: 200 },
  );
});

test('an entry with writes and another command decodes to the same entry', async () => {
  await fc.assert(
    fc.property(fc.array(command, { maxLength: 5 }), whole, (writes, timeMs) => {
      const other: Command = {
        kind: 'server_lost',
        member: 1,
        incarnation: 2,
        origin: { member: 1, incarnation: 2, request: 3 },
      };
      const commands = [...writes, other];
      expect(decodeLogEntry(encodeLogEntry({ timeMs, commands }))).toStrictEqual({ timeMs, commands });
      const message = messages.log.LogEntry.decode(encodeLogEntry({ timeMs, commands }));
      expect(message.commands?.length).toBe(commands.length);
    }),
    { numRuns: 200 },
  );
});

test('with one byte changed, both decoders return the same command or both refuse it', async () => {
  const read = <T>(decode: () => T): T | 'refused' => {
    try {
      return decode();
    } catch {
      return 'refused';
    }
  };
  await fc.assert(
    fc.property(command, fc.nat(), fc.nat(255), (write, at, to) => {
      const bytes = Buffer.from(encodeCommand(write));
      bytes[at % bytes.length] = to;
      // The hand-written decoder leaves a command to the generated code if it begins with an unknown field.
      const byGenerated = Buffer.concat([Buffer.from([0xa2, 0x06, 0]), bytes]);
      expect(read(() => decodeCommand(bytes))).toStrictEqual(read(() => decodeCommand(byGenerated)));
    }),
    { numRuns: 500 },
  );
});

test('a command about members says who asked for it, and its unknown fields are ignored', () => {
  const origin = { member: 1, incarnation: 2, request: 3 };
  const add = { least: 4, name: 'n', peersAddress: 'n:1', agentsUrl: 'wss://n:2', replaces: 0 };
  const by = {
    principal: { realm: 'agents', name: 'admin' },
    credential: { realm: 'agents', name: 'admin' },
  };
  for (const asked of [{}, { by }, { askedBy: 'agents:admin' }]) {
    const commands: Command[] = [
      { kind: 'member_add', origin, ...add, ...asked },
      { kind: 'member_promote', origin, member: 4, ...asked },
      { kind: 'member_remove', origin, member: 4, ...asked },
    ];
    for (const one of commands) expect(decodeCommand(encodeCommand(one))).toEqual(one);
  }
  const promote: Command = { kind: 'member_promote', origin, member: 4 };
  const message = messages.log.Command.encode({
    originMember: 1,
    originRun: 2,
    originRequest: 3,
    memberPromote: { member: 4 },
  }).finish();
  expect(encodeCommand(promote)).toEqual(message);
  // A later version may add a field to the command's body. Add field 15, a text of one byte, and correct the body's length. The
  // body is the last field of the message, so its length is the third byte from the end.
  const later = Buffer.concat([message, Buffer.from([(15 << 3) | 2, 1, 0x78])]);
  later[message.length - 3] = (later[message.length - 3] ?? 0) + 3;
  expect(decodeCommand(later)).toEqual(promote);
});

const emptyWrite = {
  kind: 'write',
  session: 'a'.repeat(32),
  principal: 'agents:web1',
  sequence: 1,
  answeredBelow: 1,
  operations: [],
} as const;

test.each<CommandBody>([
  { ...emptyWrite, limits: { storeBytes: 2 ** 40 } },
  { ...emptyWrite, limits: { quotas: { pending: 0, keys: Infinity, storedBytes: 100 } } },
  { ...emptyWrite, refusal: { code: 'PERMISSION_DENIED', message: 'no', operation: 0 } },
  { ...emptyWrite, isRevised: true },
  { ...emptyWrite, isRevised: true, byServer: true },
  { ...emptyWrite, isRevised: true, limits: { storeBytes: 5 } },
  { kind: 'evict', keys: ['a', 'b'] },
  { kind: 'cluster_version', version: 0 },
  { kind: 'cluster_version', version: 14 },
])('%j is decoded as it was', (body) => {
  const command = { origin: { member: 1, incarnation: 2, request: 3 }, ...body };
  expect(decodeCommand(encodeCommand(command))).toEqual(command);
});
