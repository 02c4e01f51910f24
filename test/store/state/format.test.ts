/** The exact bytes of every kind of record in format 1. Every later version must read what the first release wrote. */
import { expect, test } from 'vitest';
import { canonicalJson } from '../../../src/protocol/scopes/index.ts';
import { Store, type Subject } from '../../../src/store/state/index.ts';
import { ClusterOfOne, alice, bob, bytes, op, sessionId } from './support/cluster-of-one.ts';

const subject = (name: string, serial: string): Subject => ({
  principal: { realm: 'puppet', name, variables: { node: name } },
  credential: { realm: 'puppet', name, certificate: { serial, issuedAtMs: 1_700_000_000_000 } },
});

const policies = bytes(
  canonicalJson({
    realms: { puppet: { tls: { issuer: 'PEM', identity: 'cn' }, vars: { node: 'cn' } } },
    policies: { all: [{ allow: ['*'], on: '**' }, { allow: ['acl.change'] }] },
    bindings: [{ realm: 'puppet', policies: ['all'] }],
  }),
);

/** A state that has at least one record of every kind. */
const everyKind = (): ClusterOfOne => {
  const cluster = new ClusterOfOne();
  const describe = (session: number, principal: string, by: Subject): void => {
    const opened = { session: sessionId(session), principal, graceMs: 10_000, resume: true, connection: 5 };
    cluster.one({ kind: 'session_open', ...opened, subject: by });
  };
  cluster.one({ kind: 'server_started', member: 1, incarnation: 1, diskId: new Uint8Array(16).fill(7) });
  cluster.one({ kind: 'ticket_keys', number: 1, keys: new Uint8Array(48).fill(9) });
  cluster.store.applyConfiguration([1, 2, 3]);
  const addresses = { peersAddress: 's4:7422', agentsUrl: 'wss://s4:7421' };
  cluster.one({ kind: 'member_add', least: 4, name: 'server-4', ...addresses, replaces: 0 });

  const root = subject('root', '3fa0');
  cluster.one({ kind: 'acl_apply', by: root, document: policies, strictQuotas: true });
  const revocation = { kind: 'certificate', realm: 'puppet', serial: '0a' } as const;
  cluster.one({ kind: 'acl_revoke', by: root, revocation });
  describe(1, alice, subject('alice', 'a1'));
  describe(2, bob, subject('bob', 'b0'));

  cluster.write([
    op.declare('pending', { tied: true, deadlineMs: 60_000 }),
    op.resolve('resolved', 'value', { ttlMs: 90_000 }),
  ]);
  cluster.write(op.reject('rejected', 'NO'));
  cluster.write([
    op.declare('settled-by-bob'),
    op.resolve('deleted', ''),
    op.resolve('expired', 'x', { ttlMs: 5 }),
  ]);
  cluster.write(op.resolve('settled-by-bob', 'v'), 2);
  cluster.write(op.delete('deleted'));
  cluster.try(op.delete('absent'), 2);
  cluster.detach(2, 5);
  cluster.flush();
  cluster.later(10);
  cluster.sweep();
  // With 0, the record of the future `expired` is not rewritten yet. Its expiry is in a separate record.
  for (const { key, value } of cluster.store.takeStateWrites(0))
    if (value !== undefined) cluster.disk.set(key, value);
  return cluster;
};

const frozen: Readonly<Record<string, string>> = {
  'e/0000000000000008': '0808108aa0f1c2b1341a0765787069726564220101',
  'f/deleted': '0a140a0764656c65746564100120075080a0f1c2b1342001',
  'f/expired':
    '0a3a0a07657870697265641001180220052a0178320a746578742f706c61696e4a0c7075707065743a616c6963655080a0f1' +
    'c2b1345885a0f1c2b1341005',
  'f/pending':
    '0a2b0a0770656e64696e671001180120034a0c7075707065743a616c6963655080a0f1c2b13460e0f4f4c2b13410031a1000' +
    '000000000000000000000000000001',
  'f/rejected':
    '0a340a0872656a6563746564100118032004420d0a024e4f1207626563617573654a0c7075707065743a616c6963655080a0' +
    'f1c2b1341004',
  'f/resolved':
    '0a3f0a087265736f6c7665641001180220032a0576616c7565320a746578742f706c61696e4a0c7075707065743a616c6963' +
    '655080a0f1c2b1345890dff6c2b1341003',
  'f/settled-by-bob':
    '0a3a0a0e736574746c65642d62792d626f621001180220062a0176320a746578742f706c61696e4a0c7075707065743a616c' +
    '6963655080a0f1c2b13410052a0a7075707065743a626f62',
  'm/1': '080110011a10070707070707070707070707070707072007',
  'p/document':
    '080112ce017b2262696e64696e6773223a5b7b22706f6c6963696573223a5b22616c6c225d2c227265616c6d223a22707570' +
    '706574227d5d2c22706f6c6963696573223a7b22616c6c223a5b7b22616c6c6f77223a5b222a225d2c226f6e223a222a2a22' +
    '7d2c7b22616c6c6f77223a5b2261636c2e6368616e6765225d7d5d7d2c227265616c6d73223a7b22707570706574223a7b22' +
    '746c73223a7b226964656e74697479223a22636e222c22697373756572223a2250454d227d2c2276617273223a7b226e6f64' +
    '65223a22636e227d7d7d7d1801',
  'r/certificate/puppet/0a': '0a0c0a06707570706574120230611002',
  's/00000000000000000000000000000001':
    '0a1000000000000000000000000000000001120c7075707065743a616c69636518904e20012801300540044a0e0804120a08' +
    '07120608011002180752290a067075707065741205616c6963651a0d0a046e6f64651205616c696365220261312880d095ff' +
    'bc31',
  's/00000000000000000000000000000002':
    '0a1000000000000000000000000000000002120a7075707065743a626f6218904e3890eef1c2b13440024a2f08021a2b0a09' +
    '4e4f545f464f554e44121c7468657265206973206e6f20616273656e7420746f2064656c657465200052250a067075707065' +
    '741203626f621a0b0a046e6f64651203626f62220262302880d095ffbc31',
  state: '0808108aa0f1c2b134180130043a03010203',
  ticket_keys:
    '0801123009090909090909090909090909090909090909090909090909090909090909090909090909090909090909090909' +
    '09091880a0f1c2b134',
  'w/4': '080412087365727665722d341a0773343a37343232220d7773733a2f2f73343a373432312801',
};

/** Later versions add the request's hash to each remembered answer. The first release ignores this field. */
const sessionsWithHashes: Readonly<Record<string, string>> = {
  's/00000000000000000000000000000001':
    '0a1000000000000000000000000000000001120c7075707065743a616c69636518904e20012801300540044a130804120a08' +
    '07120608011002180725475a472f52290a067075707065741205616c6963651a0d0a046e6f64651205616c69636522026131' +
    '2880d095ffbc31',
  's/00000000000000000000000000000002':
    '0a1000000000000000000000000000000002120a7075707065743a626f6218904e3890eef1c2b13440024a3408021a2b0a09' +
    '4e4f545f464f554e44121c7468657265206973206e6f20616273656e7420746f2064656c6574652000253876280e52250a06' +
    '7075707065741203626f621a0b0a046e6f64651203626f62220262302880d095ffbc31',
};

const hexOf = (disk: ReadonlyMap<string, Uint8Array>): Record<string, string> =>
  Object.fromEntries([...disk].map(([key, value]) => [key, Buffer.from(value).toString('hex')]));

test('every kind of record is written in format 1', () => {
  expect(hexOf(everyKind().disk)).toEqual({ ...frozen, ...sessionsWithHashes });
});

test('a state that the first release wrote is loaded unchanged', () => {
  const store = new Store({ clusterId: 'test' });
  store.load(Object.entries(frozen).map(([key, hex]) => ({ key, value: Buffer.from(hex, 'hex') })));
  store.finishLoad();
  expect(store.digest()).toBe('3c551b33497ab750');
});
