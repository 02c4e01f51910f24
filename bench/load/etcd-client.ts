/** A client for the part of etcd's gRPC interface that the workloads need: put, range, lease, watch, status, users. */
import protobuf from 'protobufjs';
// Imported first, because it configures protobuf to read 64-bit fields as numbers. That only affects types parsed later.
import '../../src/protocol/protobuf.ts';
import { GrpcConnection } from './grpc-connection.ts';

/** The needed fields, numbered as in etcd's rpc.proto, kv.proto and auth.proto (v3.4). */
const schema = `
syntax = "proto3";
message KeyValue { bytes key = 1; int64 create_revision = 2; int64 mod_revision = 3; int64 version = 4; bytes value = 5; int64 lease = 6; }
message PutRequest { bytes key = 1; bytes value = 2; int64 lease = 3; }
message RequestOp { oneof request { PutRequest request_put = 2; } }
message Compare { int32 target = 2; bytes key = 3; oneof target_union { int64 create_revision = 5; } }
message TxnResponse { bool succeeded = 2; }
message TxnRequest { repeated Compare compare = 1; repeated RequestOp success = 2; }
message RangeRequest { bytes key = 1; bytes range_end = 2; int64 limit = 3; bool serializable = 7; bool keys_only = 8; bool count_only = 9; }
message RangeResponse { repeated KeyValue kvs = 2; bool more = 3; int64 count = 4; }
message LeaseGrantRequest { int64 TTL = 1; int64 ID = 2; }
message LeaseGrantResponse { int64 ID = 2; int64 TTL = 3; }
message WatchCreateRequest { bytes key = 1; bytes range_end = 2; int64 start_revision = 3; int64 watch_id = 7; }
message WatchRequest { oneof request { WatchCreateRequest create_request = 1; } }
message Event { int32 type = 1; KeyValue kv = 2; }
message WatchResponse { int64 watch_id = 2; bool created = 3; bool canceled = 4; repeated Event events = 11; }
message StatusRequest {}
message ResponseHeader { uint64 cluster_id = 1; uint64 member_id = 2; }
message StatusResponse { ResponseHeader header = 1; string version = 2; int64 dbSize = 3; uint64 leader = 4; }
message AuthEnableRequest {}
message UserAddOptions { bool no_password = 1; }
message AuthUserAddRequest { string name = 1; string password = 2; UserAddOptions options = 3; }
message AuthRoleAddRequest { string name = 1; }
message Permission { int32 permType = 1; bytes key = 2; bytes range_end = 3; }
message AuthRoleGrantPermissionRequest { string name = 1; Permission perm = 2; }
message AuthUserGrantRoleRequest { string user = 1; string role = 2; }
`;

const { root } = protobuf.parse(schema, { keepCase: true });
const typeOf = (name: string): protobuf.Type => root.get(name) as protobuf.Type;

/** A gRPC message: one byte for "not compressed", four for the length, then the bytes. */
export const grpcFrame = (name: string, fields: object): Buffer => {
  const bytes = typeOf(name).encode(fields).finish();
  const frame = Buffer.allocUnsafe(5 + bytes.length);
  frame.writeUInt8(0, 0);
  frame.writeUInt32BE(bytes.length, 1);
  frame.set(bytes, 5);
  return frame;
};

interface WatchResponse {
  readonly watch_id: unknown;
  readonly created: boolean;
  readonly canceled: boolean;
  readonly events: readonly { readonly kv: { readonly key: Uint8Array; readonly value: Uint8Array } }[];
}

export interface WatchedEvent {
  readonly key: string;
  readonly value: Uint8Array;
  readonly watch: number;
}

/** In PEM: the CA of the servers, and the client's certificate if it has one. */
export interface EtcdTls {
  readonly ca: string;
  readonly cert?: string;
  readonly key?: string;
}

/** READWRITE in auth.proto. */
const readAndWrite = 2;
/** CREATE in rpc.proto. A key that does not exist has the creation revision 0. */
const creationRevision = 1;

/** The first key after all keys with this prefix. */
const endOf = (prefix: string): Buffer => {
  const end = Buffer.from(prefix);
  end.writeUInt8(end.readUInt8(end.length - 1) + 1, end.length - 1);
  return end;
};

interface RangeOptions {
  /** Whether the member that gets the request answers from its own state, without a quorum. */
  readonly serializable: boolean;
}

export class EtcdClient {
  readonly #connection: GrpcConnection;

  constructor(endpoint: string, tls: EtcdTls | undefined) {
    this.#connection = new GrpcConnection(endpoint, tls);
  }

  /** Rejects if the key exists. */
  async create(name: string, value: string): Promise<void> {
    const key = Buffer.from(name);
    const request = {
      compare: [{ target: creationRevision, key, create_revision: 0 }],
      success: [{ request_put: { key, value: Buffer.from(value) } }],
    };
    const answer = await this.#unary('etcdserverpb.KV/Txn', 'TxnRequest', request, 'TxnResponse');
    if (!(answer as { succeeded: boolean }).succeeded) throw new Error(`${name} exists already`);
  }

  async put(key: string, value: string, lease = 0): Promise<void> {
    await this.#unary('etcdserverpb.KV/Put', 'PutRequest', {
      key: Buffer.from(key),
      value: Buffer.from(value),
      lease,
    });
  }

  /** Puts at most 128 keys, which is etcd's default limit for a transaction. */
  async putAll(keys: readonly string[], value: string, lease: number): Promise<void> {
    const put = { value: Buffer.from(value), lease };
    const success = keys.map((key) => ({ request_put: { ...put, key: Buffer.from(key) } }));
    await this.#unary('etcdserverpb.KV/Txn', 'TxnRequest', { success });
  }

  /** The value of a key; undefined if there is none. */
  async range(key: string, { serializable }: RangeOptions): Promise<Uint8Array | undefined> {
    const answer = await this.#unary(
      'etcdserverpb.KV/Range',
      'RangeRequest',
      { key: Buffer.from(key), serializable },
      'RangeResponse',
    );
    const { kvs } = answer as { kvs: { value: Uint8Array }[] };
    return kvs[0]?.value;
  }

  /** The number of keys with this prefix. */
  async count(prefix: string): Promise<number> {
    const answer = await this.#unary(
      'etcdserverpb.KV/Range',
      'RangeRequest',
      { key: Buffer.from(prefix), range_end: endOf(prefix), count_only: true },
      'RangeResponse',
    );
    return Number((answer as { count: unknown }).count);
  }

  /** Makes a lease, and returns its id for `put`. */
  async lease(seconds: number): Promise<number> {
    const answer = await this.#unary(
      'etcdserverpb.Lease/LeaseGrant',
      'LeaseGrantRequest',
      { TTL: seconds, ID: Math.floor(Math.random() * 2 ** 50) + 1 },
      'LeaseGrantResponse',
    );
    return Number((answer as { ID: unknown }).ID);
  }

  async status(): Promise<{ readonly leader: string; readonly member: string }> {
    const answer = await this.#unary(
      'etcdserverpb.Maintenance/Status',
      'StatusRequest',
      {},
      'StatusResponse',
    );
    const { leader, header } = answer as { leader: unknown; header: { member_id: unknown } };
    return { leader: String(leader), member: String(header.member_id) };
  }

  /** Makes one watch per key, all on one stream. Resolves when all watches are active. */
  watch(keys: readonly string[], told: (event: WatchedEvent) => void): Promise<() => void> {
    const requests = keys.map((key) =>
      grpcFrame('WatchRequest', { create_request: { key: Buffer.from(key) } }),
    );
    let made = 0;
    return new Promise((resolve, reject) => {
      const refused = (error = new Error('etcd has refused a watch')): void => reject(error);
      const cancel = this.#connection.call('etcdserverpb.Watch/Watch', 'stream', Buffer.concat(requests), {
        ended: refused,
        message: (bytes) => {
          const answer = typeOf('WatchResponse').decode(bytes) as unknown as WatchResponse;
          if (answer.canceled) refused();
          if (answer.created) {
            made += 1;
            if (made === keys.length) resolve(cancel);
          }
          for (const { kv } of answer.events)
            told({ key: Buffer.from(kv.key).toString(), value: kv.value, watch: Number(answer.watch_id) });
        },
      });
    });
  }

  /** Turns on authentication. Before that there has to be a user `root` with the role `root`. */
  async enableAuth(): Promise<void> {
    await this.#unary('etcdserverpb.Auth/AuthEnable', 'AuthEnableRequest', {});
  }

  /** Adds a user that is known by its certificate, with a role of the same name that may read and write keys with this prefix. */
  async addUser(name: string, prefix?: string): Promise<void> {
    await this.#unary('etcdserverpb.Auth/UserAdd', 'AuthUserAddRequest', {
      name,
      options: { no_password: true },
    });
    await this.#unary('etcdserverpb.Auth/RoleAdd', 'AuthRoleAddRequest', { name });
    if (prefix !== undefined) {
      const perm = { permType: readAndWrite, key: Buffer.from(prefix), range_end: endOf(prefix) };
      await this.#unary('etcdserverpb.Auth/RoleGrantPermission', 'AuthRoleGrantPermissionRequest', {
        name,
        perm,
      });
    }
    await this.#unary('etcdserverpb.Auth/UserGrantRole', 'AuthUserGrantRoleRequest', {
      user: name,
      role: name,
    });
  }

  close(): void {
    this.#connection.close();
  }

  #unary(method: string, request: string, fields: object, answer?: string): Promise<object | undefined> {
    return new Promise((resolve, reject) => {
      let isAnswered = false;
      this.#connection.call(method, 'unary', grpcFrame(request, fields), {
        message: (bytes) => {
          isAnswered = true;
          resolve(answer === undefined ? undefined : typeOf(answer).decode(bytes));
        },
        ended: (error) => {
          if (!isAnswered) reject(error ?? new Error(`etcd has refused ${method}`));
        },
      });
    });
  }
}
