/** A cluster with its agents under virtual time, and all the checks that watch it. */
import { membersOf } from '../../src/store/raft/index.ts';
import type { SnapshotReadPart } from '../../src/protocol/index.ts';
import { compilePolicies } from '../../src/protocol/scopes/index.ts';
import type { PeerBatch, PeerRefusal } from '../../src/store/peers/index.ts';
import type {
  GatewayEvent,
  MemberDescription,
  Server,
  ServerObserver,
} from '../../src/store/server/index.ts';
import type { Storage, WriteBatch } from '../../src/store/disk/index.ts';
import { checkHistory, problemsOf } from '../history/index.ts';
import type { HistoryRecord, Rule, RuleCounts, Tolerances } from '../history/index.ts';
import { AccessOperator } from './access-operator.ts';
import { Agent } from './agent.ts';
import { AgentNetwork, type SentFrame } from './agent-network.ts';
import { Copies } from './copies.ts';
import {
  accessOperatorOf,
  agentRealm,
  documentOf,
  nameOf,
  operatorOf,
  withSnapshots,
} from './agent-policies.ts';
import {
  ClusterTimeChecks,
  ConsensusChecks,
  SafetyViolation,
  ServingChecks,
  StateChecks,
  type Sending,
} from './checks/index.ts';
import { VirtualTime, type Life } from './clock.ts';
import { Dependents } from './dependents.ts';
import { Faults } from './faults.ts';
import { Fleet } from './fleet/fleet.ts';
import { startRestoredServer } from './fleet/restore.ts';
import { GracePauses } from './grace-pauses.ts';
import { countRefusals } from './limits.ts';
import { Machine, textOf, type AnswerJudge, type MachineMember, type MachineWorld } from './machine.ts';
import { Operator } from './operator.ts';
import { PeerNetwork } from './peer-network.ts';
import type { Plan } from './plan.ts';
import { hold, type ProgramWorld } from './programs.ts';
import { Random } from './random.ts';
import { placesMax, ServerLists } from './server-lists.ts';
import { replacementsMax, ServerMoves } from './server-moves.ts';
import { Counts } from './statistics.ts';
import { Trace } from './trace.ts';
import { Transfers } from './transfers.ts';
import { TurnTakers } from './turn-takers.ts';
import { mentions } from './product-messages.ts';

export interface Failure {
  readonly check: string;
  readonly problem: string;
  readonly atMs: number;
}

/** The whole state is compared once per this many entries, because the cost grows with the state. */
const digestEvery = 64;
/** Raft's whole state, log included, is checked once per this many events. */
const deepCheckEvery = 32;

const describePlace = (place: number): Omit<MachineMember, 'id' | 'join'> => ({
  place,
  name: `server-${place}`,
  peersAddress: PeerNetwork.addressOf(place),
  agentsUrl: AgentNetwork.endpointOf(place),
});

/** Clients know the address of every server that will ever exist, as if somebody kept their profiles up to date. */
const endpointsOf = ({ servers, faults, moves }: Plan): string[] => {
  const changes = faults.filter(({ kind }) => kind === 'add_member' || kind === 'replace_member');
  const later = moves === undefined ? changes.length : replacementsMax;
  const count = faults.some(({ kind }) => kind === 'change_list') ? placesMax : servers.length + later;
  return Array.from({ length: count }, (_, at) => AgentNetwork.endpointOf(at + 1));
};

/** One server that exists and one that does not, as in a profile that nobody keeps up to date. */
const staleEndpointsOf = (agent: number, { servers }: Plan, all: readonly string[]): string[] =>
  [1 + (agent % servers.length), all.length + 1].map((place) => AgentNetwork.endpointOf(place));

export class World {
  readonly plan: Plan;
  readonly time = new VirtualTime();
  readonly trace: Trace;
  /** Counts of everything that is neither an operation of an agent nor a fault. */
  readonly happenings = new Counts();
  readonly operations = new Counts();
  readonly faultCounts = new Counts();
  readonly history: HistoryRecord[] = [];
  readonly consensus = new ConsensusChecks();
  readonly state = new StateChecks();
  readonly clusterTime = new ClusterTimeChecks();
  readonly #gracePauses = new GracePauses(this.happenings);
  readonly #answers = new Map<string, string>();
  readonly #machines: Machine[] = [];
  readonly #machineById = new Map<number, Machine>();
  readonly #initial: readonly MachineMember[];
  #places: number;
  readonly agents: readonly Agent[];
  readonly peers: PeerNetwork;
  readonly agentNetwork: AgentNetwork;
  readonly copies: Copies;
  readonly dependents: Dependents;
  /** Set by `begin`, in runs with relays. */
  fleet: Fleet | undefined;
  /** Set by `begin`, in runs in which all servers move. */
  moves: ServerMoves | undefined;
  readonly turnTakers: TurnTakers;
  readonly transfers: Transfers;
  readonly faults: Faults;
  readonly lists: ServerLists;
  readonly operator: Operator;
  readonly accessOperator: AccessOperator;
  failure: Failure | undefined;
  /** Filled in at the end of the run. */
  rules: RuleCounts = {};
  readonly #machineWorld: MachineWorld;
  readonly programs: ProgramWorld;
  readonly #machineOf = new Map<Life, Machine>();
  /** For each process of a server: the last change of access that its gateway was notified of. */
  readonly #told = new Map<Life, Omit<Sending, 'to'>>();
  #looks = 0;

  constructor(plan: Plan, sink?: (line: string) => void) {
    this.plan = plan;
    const { time } = this;
    const trace = new Trace(() => time.nowMs, sink);
    this.trace = trace;
    const random = (name: string): Random => new Random(plan.seed, name);
    this.#initial = plan.servers.map((_, at) => ({ ...describePlace(at + 1), id: at + 1, join: false }));
    this.#places = plan.servers.length;
    this.peers = new PeerNetwork({
      time,
      trace,
      random: random('peer network'),
      counts: this.happenings,
      conditions: { ...plan.network },
      encodes: plan.encodesPeers === true,
      onRefused: (member, by, refusal) => this.#refused(member, by, refusal),
      onSent: (message) => this.judge(() => this.consensus.sent(message)),
      loses: (message) => this.faults.ambushes.waits && this.faults.ambushes.sent(message),
      onReceived: (to, from, batch) => this.#received(to, from, batch),
    });
    this.agentNetwork = new AgentNetwork({
      time,
      trace,
      random: random('agent network'),
      counts: this.happenings,
      conditions: { latencyMs: plan.agentsLatencyMs, jitterMs: 0 },
      onSent: (sent) => this.#sent(sent),
      onLeaving: (leaving) => this.#sent(leaving),
    });
    const fail = (check: string, problem: string): void => this.fail(check, problem);
    const document = documentOf(plan.agents.length, [], plan.soleConnections);
    const restores = plan.fleet?.restore !== undefined || (plan.readers ?? plan.locks) !== undefined;
    this.#machineWorld = {
      clusterId: '5'.repeat(32),
      plan,
      time,
      trace,
      counts: this.happenings,
      peers: this.peers,
      agents: this.agentNetwork,
      policies: compilePolicies(restores || plan.clockTroubles ? withSnapshots(document) : document),
      fileOf: (machine) => this.#fileOf(machine),
      random,
      fail,
      observe: (machine) => this.#observe(machine),
      wrapStorage: (machine, storage) => this.#watched(machine, storage),
      judgeAnswers: (machine, server, life) => this.#judgeAnswers(machine, server, life),
      letIn: (machine, peer) => this.#letIn(machine, peer),
      started: (machine, { life, server }) => {
        this.#machineOf.set(life, machine);
        if (machine.damage !== 'record') return;
        this.judge(() => this.state.digest(machine.id, server.status().appliedIndex, server.stateDigest()));
      },
      ended: (machine) => {
        this.consensus.crashed(machine.id);
      },
    };
    for (const member of this.#initial) this.#addMachine(member);
    const endpoints = endpointsOf(plan);
    this.agents = plan.agents.map(
      (agent) =>
        new Agent(agent, {
          plan,
          time,
          trace,
          operations: this.operations,
          network: this.agentNetwork,
          endpoints: plan.oneServerEach === true ? staleEndpointsOf(agent.id, plan, endpoints) : endpoints,
          random,
          history: this.history,
          state: this.state,
          fail,
          judge: (check) => this.judge(check),
          copied: (id) => this.copies.has(id),
        }),
    );
    this.operator = new Operator({
      time,
      trace,
      counts: this.operations,
      network: this.agentNetwork,
      agent: operatorOf(plan.agents.length),
      endpoints,
      random: random('operator'),
      machines: this.#machines,
      configuration: () => this.consensus.configuration,
      mayBeForgotten: (member) => this.consensus.mayBeForgotten(member),
      nextPlace: () => (this.#places += 1),
      describe: (place) => ({ ...describePlace(place), join: true }),
      addMachine: (member) => this.#addMachine(member),
      fail,
    });
    this.accessOperator = new AccessOperator({
      time,
      trace,
      counts: this.operations,
      network: this.agentNetwork,
      agents: plan.agents.length,
      soleConnections: plan.soleConnections === true,
      endpoints,
      random: random('access operator'),
      access: this.state.access,
      fail,
    });
    const programs: ProgramWorld = {
      plan,
      time,
      trace,
      operations: this.operations,
      network: this.agentNetwork,
      endpoints,
      random,
      fail,
    };
    this.dependents = new Dependents(programs);
    this.turnTakers = new TurnTakers(programs);
    this.transfers = new Transfers(programs, this.state.access);
    this.programs = programs;
    this.copies = new Copies({ time, trace, network: this.agentNetwork, endpoints, random, fail });
    this.lists = new ServerLists({
      machines: this.#machines,
      firstServers: plan.servers.length,
      describe: describePlace,
      addMachine: (member) => this.#addMachine(member),
    });
    this.faults = new Faults({
      lists: this.lists,
      plan,
      time,
      trace,
      faults: this.faultCounts,
      machines: this.machines,
      agents: this.agents,
      peers: this.peers,
      agentNetwork: this.agentNetwork,
      operator: this.operator,
      accessOperator: this.accessOperator,
      copies: this.copies,
      leader: () => this.leader,
      members: () => this.members,
      hasLeft: (member) => this.consensus.hasLeft(member),
      mayBeForgotten: (member) => this.consensus.mayBeForgotten(member),
    });
    time.afterEvent = (life) => this.#look(life);
  }

  get machines(): readonly Machine[] {
    return this.#machines;
  }

  /** The members by the last committed configuration, learners included. */
  get members(): readonly number[] {
    const { configuration } = this.consensus;
    return configuration === undefined ? [] : membersOf(configuration);
  }

  #addMachine(member: MachineMember): Machine {
    const machine = new Machine(member, this.#machineWorld);
    this.#machines.push(machine);
    this.#machineById.set(machine.id, machine);
    return machine;
  }

  /**
   * The members that a server's configuration file lists. A server that joins is given all present members. A founder that
   * was never up is given the founders, so that it founds the same cluster as the others.
   */
  #fileOf({ member, begun }: Machine): readonly MemberDescription[] {
    const now = member.join || (this.plan.filesFollow === true && begun);
    const members = now ? this.#machines.map((machine) => machine.member) : this.#initial;
    const present = now ? members.filter(({ id }) => this.members.includes(id)) : members;
    return (present.length === 0 ? this.#initial : present).map(({ id, name, peersAddress, agentsUrl }) => ({
      id,
      name,
      peersAddress,
      agentsUrl,
    }));
  }

  /** Checks that a server had a good reason to refuse a member's connection. */
  #refused(member: number, by: number, { reason, removed }: PeerRefusal): void {
    if (removed) {
      if (this.members.includes(member))
        this.fail('admission', `server ${by} considers member ${member} removed, but it is not: ${reason}`);
      else if (!this.consensus.mayBeForgotten(member))
        this.fail(
          'admission',
          `server ${by} dismisses member ${member}, which may still be needed: ${reason}`,
        );
      return;
    }
    if (!mentions(reason, 'memberLostData')) return;
    const machine = this.#machineById.get(member);
    if (machine?.damage !== undefined) return this.faults.foundOut(machine);
    this.fail('admission', `server ${by} refuses server ${member}, whose data are intact: ${reason}`);
  }

  /** Checks that a server does not accept a peer whose disk lacks data that the server knows about. */
  #letIn(machine: Machine, peer: number): void {
    const { id, process } = machine;
    const other = this.#machineById.get(peer);
    if (other?.knownBetterBy.has(machine) === true && machine.damage === undefined)
      this.fail('admission', `server ${id} lets in server ${peer}, whose data lack what it has been told`);
    const lost = other?.lostIncarnation;
    if (
      lost === undefined ||
      process?.server.inspect().store.announcedIncarnationOf(peer)?.incarnation !== lost
    )
      return;
    this.fail('admission', `server ${id} lets in server ${peer}, whose data lack the run that it knows`);
  }

  /** The run ends with the first failure. Later ones are ignored. */
  fail(check: string, problem: string): void {
    if (this.failure !== undefined) return;
    this.failure = { check, problem, atMs: this.time.nowMs };
    this.trace.say(`FAILURE ${check}: ${problem}`);
  }

  judge(check: () => void): void {
    try {
      check();
    } catch (error) {
      this.failWith(error);
    }
  }

  /** Judges what the clients have seen so far. `tested`: the rules that must have had cases. */
  checkHistory(tolerances: Tolerances, tested: readonly Rule[] = []): void {
    const report = checkHistory(this.history, tolerances);
    this.rules = report.counts;
    const problems = problemsOf(report, tested);
    const [first] = problems;
    if (first !== undefined)
      this.fail(first.rule, problems.map(({ rule, problem }) => `${rule}: ${problem}`).join('\n  '));
  }

  failWith(error: unknown): void {
    if (error instanceof SafetyViolation) this.fail(error.check, error.message);
    else if (error instanceof Error) this.fail(error.name, textOf(error));
    else this.fail('exception', String(error));
  }

  /** The running server that leads the highest term. */
  get leader(): number | undefined {
    let best: { readonly id: number; readonly term: number } | undefined;
    for (const { id, process } of this.#machines) {
      if (process === undefined) continue;
      const { role, term } = process.server.inspect().raft.invariantView();
      if (role === 'leader' && (best === undefined || term > best.term)) best = { id, term };
    }
    return best?.id;
  }

  begin(): void {
    const { time } = this;
    for (const machine of this.#machines) machine.start();
    for (const agent of this.agents) {
      time.at(agent.plan.startMs, time.world, 'input', () => agent.start());
    }
    this.dependents.start();
    this.transfers.start();
    if (this.plan.fleet !== undefined) {
      const leader = (): Machine | undefined => this.#machineById.get(this.leader ?? 0);
      this.fleet = new Fleet(
        { ...this.programs, faults: this.faultCounts, leader },
        this.plan.fleet,
        this.turnTakers,
      );
    }
    this.turnTakers.start();
    if (this.plan.moves !== undefined) this.moves = new ServerMoves(this, this.plan.moves);
    this.faults.schedule();
  }

  /** All servers are lost, and a new cluster is restored from the snapshot. Only the nodes and their operators use it. */
  restore(snapshot: readonly SnapshotReadPart[], wallOffsetMs?: number): void {
    this.trace.say('RESTORE');
    this.faultCounts.add('restore from a snapshot');
    for (const machine of this.#machines) {
      machine.refused = true;
      machine.crash({ silent: false, keepSome: false });
    }
    for (const agent of this.agents) agent.kill(false);
    for (let agent = 1; agent <= accessOperatorOf(this.plan.agents.length); agent += 1)
      this.agentNetwork.block(agent, 1);
    this.fleet?.restored();
    const member = { ...describePlace(1), id: 1, join: false };
    hold(
      this.programs,
      'restore',
      startRestoredServer(
        this.#machineWorld,
        member,
        snapshot,
        (entry, commands) => this.fleet?.applied(entry, commands, this.time.nowMs),
        wallOffsetMs,
      ),
    );
  }

  /** Returns false if the run has failed. */
  runUntil(untilMs: number): boolean {
    try {
      while (this.failure === undefined && this.time.runNext(untilMs));
    } catch (error) {
      this.failWith(error);
    }
    return this.failure === undefined;
  }

  /** After each event of a server: checks its Raft state. */
  #look(life: Life): void {
    const machine = this.#machineOf.get(life);
    const process = machine?.process;
    if (machine === undefined || process === undefined || process.life !== life) return;
    const { raft, soft, isTimeGuessed } = process.server.inspect();
    const view = raft.invariantView();
    this.judge(() => {
      this.consensus.observe(view);
      if (soft.role === 'leader' && view.role === 'leader')
        this.clusterTime.leads(machine.id, view.term, view.lastIndex, this.time.nowMs);
      this.clusterTime.guesses(machine.id, isTimeGuessed);
      this.#looks += 1;
      if (this.#looks % deepCheckEvery === 0) raft.checkInvariants();
    });
    const { ambushes } = this.faults;
    if (ambushes.waits) ambushes.looked(machine, view);
  }

  /** A server takes cluster time from its leader, or from any peer while it knows no leader. */
  #received(to: number, from: number, { raft, clusterTimeMs, status }: PeerBatch): void {
    if (status !== undefined) this.#gracePauses.heard(status);
    for (const message of raft) this.judge(() => this.consensus.received(message));
    if (clusterTimeMs === undefined) return;
    const server = this.#machineById.get(to)?.process?.server;
    if (server?.inspect().soft.leader === from) this.clusterTime.heard(to, this.time.nowMs);
    else this.clusterTime.learned(to, from);
  }

  /** The last change of access that the gateways of these machines were notified of. Only those that run. */
  toldTo(machines: readonly Machine[]): readonly Omit<Sending, 'to'>[] {
    return machines.flatMap(({ life }) => (life && this.#told.get(life)) ?? []);
  }

  /** Checks a frame that is written to a socket, or that leaves the socket's buffer after it had to wait there. */
  #sent({ listener, agent, codec, bytes }: SentFrame): void {
    const { access } = this.state;
    const told = this.#told.get(listener);
    if (!access.active || told === undefined) return;
    const to = { realm: agentRealm, name: nameOf(agent) };
    const frame = codec.decodeServerFrame(bytes);
    // A change of members can come before a revocation in one batch of events. `#kept` checks the end of that batch.
    if (frame.endpoints !== undefined && frame.answers.length + frame.pushes.length === 0) return;
    this.judge(() => access.sent({ ...told, to }, frame));
  }

  #toldOfAccess(life: Life, server: string, events: readonly GatewayEvent[]): void {
    for (const event of events)
      if (event.kind === 'access') this.#told.set(life, { server, toldRevision: event.revision });
  }

  /** After a gateway was notified of a change of access: it must have closed all connections that are no longer allowed. */
  #kept(life: Life): void {
    const { access } = this.state;
    const told = this.#told.get(life);
    if (!access.active || told === undefined) return;
    for (const agent of this.agentNetwork.agentsOf(life))
      this.judge(() => access.kept({ ...told, to: { realm: agentRealm, name: nameOf(agent) } }));
  }

  #judgeAnswers(machine: Machine, server: Server, life: Life): AnswerJudge {
    const name = `server ${machine.id}`;
    const { ambushes } = this.faults;
    this.#told.set(life, { server: name, toldRevision: 0 });
    const checks = new ServingChecks({
      name,
      state: this.state,
      answers: this.#answers,
      clusterMs: server.inspect().clusterMs,
      revision: () => server.inspect().store.revision,
      loggedMs: () => server.inspect().store.timeMs,
    });
    return {
      asked: (requests) => {
        this.judge(() => checks.asked(requests));
        if (ambushes.waits && requests.some((one) => one.kind === 'session_open' && !one.resume))
          ambushes.opening(machine);
      },
      noticed: (notices) => checks.noticed(notices),
      told: (events) => {
        this.#toldOfAccess(life, name, events);
        this.judge(() => checks.told(events));
      },
      done: () => this.#kept(life),
    };
  }

  #observe(machine: Machine): ServerObserver {
    return {
      applied: (entry, log, outcome) => {
        if (machine.life !== undefined) machine.clock.entryApplied(machine.life);
        if (log === undefined || outcome === undefined) return;
        this.happenings.add('entries applied');
        const server = machine.process?.server;
        const timeMs = server?.inspect().store.timeMs ?? log.timeMs;
        const { changes, results } = outcome;
        const isFirstToApply = entry.index > this.state.index;
        if (isFirstToApply) countRefusals(this.happenings, log.commands, results);
        this.judge(() => {
          const { index, term } = entry;
          this.clusterTime.applied(index, term, log.timeMs);
          if (index > this.state.index)
            this.fleet?.applied({ changes, timeMs, term }, log.commands, this.time.nowMs);
          this.state.applied(machine.id, {
            index,
            timeMs,
            changes,
            commands: log.commands,
            results,
          });
          const isDue = index % digestEvery === 0 || (isFirstToApply && this.plan.comparesEachState === true);
          if (server !== undefined && isDue) {
            this.state.digest(machine.id, index, server.stateDigest());
          }
        });
      },
      restored: ({ index, term }) => {
        this.happenings.add('snapshot installed');
        machine.installs += 1;
        this.trace.say(`server ${machine.id} has installed the snapshot at ${index}@${term}`);
        const server = machine.process?.server;
        if (server !== undefined && (index % digestEvery === 0 || this.plan.comparesEachState === true)) {
          this.judge(() => this.state.digest(machine.id, index, server.stateDigest()));
        }
      },
    };
  }

  #watched(machine: Machine, storage: Storage): Storage {
    const { id } = machine;
    // Flipped bits and forgotten writes must be found before anything is recovered, so they excuse no loss here.
    const lossIsExpected = machine.damage === 'wiped' || machine.damage === 'older';
    this.judge(() => this.consensus.started(id, storage.recovered, lossIsExpected));
    this.clusterTime.started(id);
    return {
      recovered: storage.recovered,
      forgetEntries: () => storage.forgetEntries(),
      readState: () => storage.readState(),
      write: (batch: WriteBatch) => {
        this.judge(() => this.consensus.wrote(id, batch));
        if (batch.activate !== undefined) this.faults.ambushes.installing(machine);
        if (batch.compactTo !== undefined) this.happenings.add('log compacted');
        const begunMs = this.time.nowMs;
        return storage.write(batch).then(() => {
          if (batch.sync) machine.syncedAsOfMs = begunMs;
          this.judge(() => this.consensus.written(id, batch.sync));
        });
      },
      openSnapshot: (configuration) => storage.openSnapshot(configuration),
      check: () => storage.check(),
      stageSnapshot: (point) => storage.stageSnapshot(point),
      get failure() {
        return storage.failure;
      },
      close: () => storage.close(),
    };
  }
}
