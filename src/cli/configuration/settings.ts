/**
 * The table of a server's settings: name, kind, limits, default and meaning. Both the check of server.yaml and the
 * output of `futurestore server --print-settings` are made from it.
 */
import * as v from 'valibot';
import {
  agentsUrl,
  choice,
  clusterId,
  duration,
  durationOrAuto,
  file,
  integer,
  integerOrAuto,
  listenAddress,
  memberName,
  network,
  origin,
  peerAddress,
  publicKey,
  size,
  sizeOrAuto,
  yesOrNo,
} from './scalars.ts';

const group = (issue: { readonly input: unknown }): string =>
  `must be a group of settings, got ${issue.input === null || issue.input === undefined ? 'nothing' : typeof issue.input}`;

/** For a setting that each server has for itself. A new server takes over all others from one that the cluster has. */
const own = <Value>() => v.metadata<Value, { readonly isOwn: true }>({ isOwn: true });

export const isOwnSetting = (setting: v.GenericSchema): boolean => v.getMetadata(setting)['isOwn'] === true;

const logLevels = ['trace', 'debug', 'info', 'warn', 'error'] as const;

const member = v.object(
  {
    id: v.pipe(
      integer(1, 2 ** 31),
      v.description('The number of the server. It is never given to another server.'),
    ),
    name: v.pipe(
      memberName(),
      v.description('The name of the server, which is the CN of its certificate for other servers.'),
    ),
    peers: v.pipe(peerAddress(), v.description('Its address for the other servers.')),
    agents: v.pipe(agentsUrl(), v.description('Its address for agents.')),
  },
  group,
);

export const serverSettings = v.object(
  {
    cluster: v.object(
      {
        id: v.pipe(
          clusterId(),
          v.description('The id of the cluster, made by init. The same on all servers.'),
          own(),
        ),
        members: v.pipe(
          v.array(member, 'must be the list of all servers of the cluster'),
          v.minLength(1, 'must name at least one server'),
          v.maxLength(9, 'may name at most 9 servers: each additional one makes every write slower'),
          own(),
        ),
      },
      group,
    ),
    member: v.pipe(integer(1, 2 ** 31), v.description('The id of this server in cluster.members.'), own()),
    data: v.pipe(
      file('a directory'),
      v.description('The directory for data. Made with mode 0700 if it does not exist.'),
      own(),
    ),
    join: v.pipe(
      v.optional(yesOrNo(), false),
      v.description(
        'For a server that was added to a running cluster: while its data directory is empty, it gets the data from the others.',
      ),
      own(),
    ),
    agents: v.object(
      {
        listen: v.pipe(listenAddress(), v.description('The address to listen on for agents (wss).'), own()),
        cert: v.pipe(
          file('a file'),
          v.description('The certificate for connections of agents (PEM, with its chain).'),
          own(),
        ),
        key: v.pipe(file('a file'), v.description('Its private key (PEM).'), own()),
        advertise: v.optional(
          v.pipe(
            v.array(
              v.pipe(
                agentsUrl(),
                v.description(
                  "The addresses that agents are told to use, such as a load balancer's. None: each server's own address.",
                ),
              ),
              'must be a list of addresses',
            ),
            v.maxLength(9, 'may name at most 9 addresses'),
          ),
          [],
        ),
        proxy_protocol: v.optional(
          v.object(
            {
              trusted: v.optional(
                v.pipe(
                  v.array(
                    v.pipe(
                      network(),
                      v.description(
                        'Load balancers (IP addresses or networks) whose connections must begin with a PROXY header of version 2.',
                      ),
                    ),
                    'must be a list of addresses and networks',
                  ),
                  v.maxLength(256, 'may name at most 256 addresses and networks'),
                ),
                [],
              ),
            },
            group,
          ),
          {},
        ),
        connection_max_age: v.pipe(
          v.optional(
            v.pipe(
              duration('0ms', '365d'),
              v.check((ms) => ms === 0 || ms >= 60_000, 'must be 0ms (never) or at least 1m'),
            ),
            '0ms',
          ),
          v.description(
            'After about this time (± 20 %) an agent is asked to connect again, so that agents spread over the servers. 0ms: never.',
          ),
        ),
        origins: v.optional(
          v.pipe(
            v.array(
              v.pipe(
                origin(),
                v.description('Origins (https://host) of web pages that may connect. Agents send no origin.'),
              ),
              'must be a list of origins',
            ),
            v.maxLength(64, 'may name at most 64 origins'),
          ),
          [],
        ),
      },
      group,
    ),
    peers: v.object(
      {
        listen: v.pipe(
          listenAddress(),
          v.description('The address to listen on for the other servers.'),
          own(),
        ),
        ca: v.pipe(file('a file'), v.description("The CA of the servers' certificates (PEM)."), own()),
        cert: v.pipe(
          file('a file'),
          v.description(
            'The certificate for connections between servers (PEM). Its CN is the name of the server.',
          ),
          own(),
        ),
        key: v.pipe(file('a file'), v.description('Its private key (PEM).'), own()),
      },
      group,
    ),
    admin: v.object(
      {
        listen: v.pipe(
          listenAddress(),
          v.description(
            'Where /livez, /readyz and /metrics are served, without TLS: keep it on a loopback address.',
          ),
          own(),
        ),
      },
      group,
    ),
    policy: v.pipe(
      file('a file'),
      v.description('The realms, policies and bindings of agents. The same on all servers.'),
    ),
    election_timeout: v.pipe(
      v.optional(duration('100ms', '1m'), '1s'),
      v.description(
        'After this time without a message from the leader, a new one is elected. Each server waits a random time between this and twice this.',
      ),
    ),
    heartbeat_interval: v.pipe(
      v.optional(durationOrAuto('10ms', '10s'), 'auto'),
      v.description(
        'How often the leader sends a message to the others, at most a third of election_timeout. auto: a fifth of it, at most 200ms.',
      ),
    ),
    log: v.optional(
      v.object(
        {
          level: v.pipe(
            v.optional(choice(logLevels), 'info'),
            v.description('The lowest level that is logged.'),
          ),
        },
        group,
      ),
      {},
    ),
    log_retain: v.pipe(
      v.optional(size('1MiB', '16GiB'), '64MiB'),
      v.description(
        'How much of the replicated log is kept for servers that were away. A server that has missed more gets a snapshot.',
      ),
    ),
    stop_grace: v.pipe(
      v.optional(duration('0ms', '10m'), '5s'),
      v.description('The time over which the agents of a stopping server move to the others.'),
    ),
    backup: v.optional(
      v.object(
        {
          to_keys: v.optional(
            v.pipe(
              v.array(
                v.pipe(
                  publicKey(),
                  v.description(
                    'The public keys for which scheduled snapshots are encrypted. None: the server saves no snapshots.',
                  ),
                ),
                'must be a list of public keys',
              ),
              v.maxLength(20, 'may have at most 20 keys'),
            ),
            [],
          ),
          directory: v.pipe(
            v.optional(file('a directory'), 'backups'),
            v.description('Where the snapshots are saved. A relative path starts where that of data does.'),
          ),
          every: v.pipe(
            v.optional(duration('1m', '30d'), '24h'),
            v.description('The time between two snapshots.'),
          ),
          keep: v.pipe(
            v.optional(integer(1, 10_000), 14),
            v.description('How many of its snapshots the server keeps.'),
          ),
        },
        group,
      ),
      {},
    ),
    gateway: v.optional(
      v.object(
        {
          workers: v.pipe(
            v.optional(integerOrAuto(0, 16), 'auto'),
            v.description(
              'Threads that serve agents (TLS, parsing, policies). 0: the main thread does it. auto: one less than the processor has cores, at most 4.',
            ),
          ),
        },
        group,
      ),
      {},
    ),
    limits: v.optional(
      v.object(
        {
          connections: v.pipe(
            v.optional(integer(1, 1_000_000), 20_000),
            v.description('The most connections of agents; more are refused.'),
          ),
          unauthenticated_connections: v.pipe(
            v.optional(integer(1, 1_000_000), 1000),
            v.description('The most connections that have not authenticated yet.'),
          ),
          memory_per_principal: v.pipe(
            v.optional(sizeOrAuto('4MiB', '64GiB'), 'auto'),
            v.description(
              'The most memory for the requests, subscriptions and unread answers of one principal. auto: a sixteenth of the heap, at least 16 MiB.',
            ),
          ),
        },
        group,
      ),
      {},
    ),
  },
  group,
);

/** As written in the file: durations in milliseconds, sizes in bytes, addresses parsed, paths not yet resolved. */
export type ServerSettings = v.InferOutput<typeof serverSettings>;
