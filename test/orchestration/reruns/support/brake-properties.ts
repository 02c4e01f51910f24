/**
 * The brakes under overlapping events. Each property judges by what the model's nodes have really collected and suffered, never by a status,
 * and in both directions: no damage beyond the limits, and no hold without a true cause.
 */
import assert from 'node:assert/strict';
import * as fc from 'fast-check';
import { ModelSite, type Manifest } from './model-site.ts';
import { names, runUnobserved } from './sites.ts';

/** Enough for every stage. No node is slowed down, since `loop_runs_max` is high. */
const settleSeconds = 400;

const disturbances = [
  'key',
  'regular run',
  'regular run',
  'reports together',
  'failed compilation',
  'lost draft',
  'election',
  'outage',
  'pause',
  'resume',
] as const;

const eventsOf = <Kind extends string>(...kinds: readonly Kind[]) =>
  fc.array(fc.tuple(fc.constantFrom(...kinds, ...disturbances), fc.nat(11), fc.constantFrom(70, 15, 4, 1)), {
    maxLength: 16,
    size: 'max',
  });

/** Balancers, and everything that can happen to them apart from a change of their members. */
class Balancers {
  readonly site: ModelSite;
  readonly nodes: readonly string[];
  readonly paused = new Set<string>();
  /** The last run had no draft, or failed to compile by chance. Only a regular run or another change follows that. */
  readonly unrecorded = new Set<string>();
  readonly uncompiled = new Set<string>();
  onRun: ModelSite['onRun'] = () => undefined;
  onResume: (node: string) => void = () => undefined;

  constructor(site: ModelSite, count: number, manifestOf: (at: number) => Manifest) {
    this.site = site;
    this.nodes = names('lb', count);
    for (const [at, node] of this.nodes.entries()) site.add(node, manifestOf(at));
    site.pass(30);
    site.onRun = (run) => {
      assert(!(run.isRerun && this.paused.has(run.node)), `${run.node} is rerun during its pause`);
      this.onRun(run);
      const manifest = this.#manifestOf(run.node);
      if (manifest.draft === null) this.unrecorded.add(run.node);
      else this.unrecorded.delete(run.node);
      if (manifest.failsToCompile === true) this.uncompiled.add(run.node);
      else this.uncompiled.delete(run.node);
      Object.assign(manifest, { draft: {}, failsToCompile: false });
    };
  }

  disturb(kind: (typeof disturbances)[number], at: number): void {
    const { site, paused } = this;
    const node = this.nodes[at % this.nodes.length] ?? '';
    if (kind === 'key') site.put('shared/version', { atMs: site.nowMs });
    else if (kind === 'election') site.changeLeader();
    else if (kind === 'lost draft') this.#manifestOf(node).draft = null;
    else if (kind === 'outage' && site.isServiceStalled) site.startService();
    else if (kind === 'outage') site.stopService();
    else if (kind === 'pause') {
      paused.add(node);
      site.put(`reruns/paused/${node}`, {});
    } else if (kind === 'resume') {
      this.#unpause(node);
      site.resume(node);
      this.onResume(node);
    } else if (!site.running.has(node) && !site.cutOff.has(node)) {
      this.#manifestOf(node).failsToCompile = kind === 'failed compilation';
      if (kind === 'reports together') runUnobserved(site, node, 2);
      else site.run(node);
    }
  }

  /** Ends the disturbances without accepting anything, and lets the reruns finish. */
  calm(): void {
    const { site } = this;
    for (const node of this.nodes) {
      this.#unpause(node);
      this.#manifestOf(node).draft = {};
    }
    site.startService();
    this.#settle();
    for (const node of new Set([...this.unrecorded, ...this.uncompiled]))
      if (!site.cutOff.has(node)) site.run(node);
    this.#settle();
  }

  expectArrival(nodes = this.nodes): void {
    const { site } = this;
    for (const node of nodes)
      if (!site.isUpToDate(node) || site.down.has(node))
        assert.fail(`${node} is held without a cause: ${site.report(node)?.detail}`);
  }

  #settle(): void {
    do this.site.pass(settleSeconds);
    while (this.site.running.size > 0);
  }

  #manifestOf(node: string): Manifest {
    return this.site.manifests.get(node) ?? {};
  }

  #unpause(node: string): void {
    if (this.paused.delete(node)) this.site.delete(`reruns/paused/${node}`);
  }
}

/** While the first run with a new value is a rerun in progress, no second rerun gets that value. */
const firstStageCheck = (site: ModelSite): ModelSite['onRun'] => {
  const firstNodes = new Map<string, string | undefined>();
  return ({ node, isRerun, collected, hasCatalog }) => {
    // Only the values with their step's number are exported just once.
    for (const value of collected.filter((one) => one.includes(' '))) {
      const first = firstNodes.get(value) ?? '';
      assert(!(isRerun && site.running.has(first)), `${node} gets ${value} before ${first} has finished`);
      // `resume` during an outage accepts a rerun without answers.
      firstNodes.set(
        value,
        isRerun && hasCatalog && !site.isServiceStalled && !firstNodes.has(value) ? node : undefined,
      );
    }
  };
};

export const harmfulExport = fc.property(
  fc.record({
    count: fc.constantFrom(2, 2, 3, 4, 6),
    failuresMax: fc.constantFrom(3, 1),
    harm: fc.constantFrom('broken', 'firewall', 'bad'),
    hasOwnQueries: fc.boolean(),
    graceSeconds: fc.constantFrom(60, 600),
  }),
  eventsOf('harmful', 'harmful', 'harmless', 'revert'),
  ({ count, failuresMax, harm, hasOwnQueries, graceSeconds }, events) => {
    const site = new ModelSite({ failures_max: failuresMax, loop_runs_max: 100 });
    const types = hasOwnQueries ? names('Query', count) : ['Member'];
    const exported = new Map<string, string>();
    const produce = (node: string, value: string): void => {
      exported.set(node, value);
      for (const type of types) site.export(node, type, value);
    };
    for (const node of names('web', 3)) produce(node, '80');
    const balancers = new Balancers(site, count, (at) => ({
      collects: [types[at % types.length] ?? ''],
      graceSeconds,
      reads: ['shared/version'],
    }));
    const limit = Math.min(failuresMax, Math.floor(count / 2));
    /** By node: the values that have broken it, and for which nodes an operator has accepted that. */
    const victims = new Map<string, { values: readonly string[]; acceptedFor: Set<string> }>();
    const checkFirstStage = firstStageCheck(site);
    balancers.onResume = (node) => victims.forEach(({ acceptedFor }) => acceptedFor.add(node));
    balancers.onRun = (run) => {
      const { node, isRerun, collected, hasCatalog } = run;
      checkFirstStage(run);
      if (isRerun && !hasOwnQueries)
        assert(site.running.size < Math.floor(count / 2), `${node} starts while half are running`);
      const values = collected.filter((value) => value.startsWith(harm));
      const isFailing = victims.has(node) || (harm === 'bad' && balancers.uncompiled.has(node));
      for (const value of isRerun && !isFailing ? values : []) {
        const warnings = [...victims].filter(
          ([other, victim]) =>
            victim.values.includes(value) && !victim.acceptedFor.has(node) && !site.running.has(other),
        );
        assert(warnings.length < limit, `${node} gets ${value}, which has broken ${warnings.length}`);
      }
      if (!hasCatalog && harm !== 'bad') return;
      // A failed compilation changes nothing on the node, and without its draft it looks like a Puppet server that is down.
      const isUnseen = !hasCatalog && site.manifests.get(node)?.draft === null;
      if (values.length === 0) victims.delete(node);
      else if (!victims.has(node))
        victims.set(node, { values: isFailing || isUnseen ? [] : values, acceptedFor: new Set() });
    };
    for (const [step, [kind, at, seconds]] of events.entries()) {
      const producer = `web${(at % 3) + 1}`;
      if (kind === 'harmful') produce(producer, `${harm} ${step}`);
      else if (kind === 'harmless') produce(producer, `port ${step}`);
      else if (kind === 'revert') produce(producer, '80');
      else balancers.disturb(kind, at);
      site.pass(seconds);
    }
    balancers.calm();
    for (const { node, status } of site.reports())
      assert(!victims.has(node) || status !== 'current', `${node} is broken, but shown as current`);
    if (victims.size === 0) balancers.expectArrival();

    for (const [node, value] of exported) if (value.startsWith(harm)) produce(node, 'fixed');
    for (const reconnect of site.cutOff.values()) reconnect();
    balancers.calm();
    balancers.expectArrival();
  },
);

export const massLoss = fc.property(
  fc.constantFrom('exports', 'keys', 'one export'),
  eventsOf('all leave', 'most leave', 'one leaves', 'one returns', 'all return'),
  (form, events) => {
    const site = new ModelSite({ loop_runs_max: 100 });
    const all = names('web', 12);
    const members = new Set<string>();
    const add = (node: string): void => {
      members.add(node);
      if (form === 'keys') site.put(`members/${node}`, {});
      else site.export(node, form === 'exports' || node === 'web1' ? 'Member' : 'Other', '80');
    };
    const remove = (node: string): void => {
      if (!members.delete(node)) return;
      if (form === 'keys') site.delete(`members/${node}`);
      else site.deactivate(node);
    };
    all.forEach(add);
    const balancers = new Balancers(site, 2, (at) => ({
      ...(form === 'keys'
        ? { reads: ['members/*', 'shared/version'] }
        : { collects: ['Member'], reads: ['shared/version'] }),
      ...(at === 1 && { compileSeconds: 6 }),
    }));
    // With one export, only PuppetDB as a whole shows the loss, and the balancers are among its nodes.
    const headcount = (): number => members.size + (form === 'one export' ? 2 : 0);
    const isMassLoss = (from: number): boolean => from - headcount() >= 2 && 2 * headcount() < from;
    const fullCount = headcount();
    /** How many members each balancer has, as far as anyone could count them. */
    const applied = new Map(balancers.nodes.map((node) => [node, fullCount]));
    /** The balancers for which a loss has happened that nothing has accepted. */
    const bereft = new Set<string>();
    /** Those whose last run has accepted a loss, provided that the service stays up until its end. */
    const accepting = new Set<string>();
    /** Nodes that leave PuppetDB during a balancer's run count towards a later loss for ten minutes. */
    const duringRun = new Map<string, { count: number; untilMs: number }>();
    let unsureAtMs = 0;
    balancers.onResume = (node) => applied.set(node, 0);
    balancers.onRun = ({ node, isRerun, hasCatalog }) => {
      const { count: left = 0, untilMs = Infinity } = duringRun.get(node) ?? {};
      const had = Math.min(applied.get(node) ?? 0, site.nowMs < untilMs ? Infinity : left);
      const losesRows = form !== 'one export' || !members.has('web1');
      assert(!(isRerun && losesRows && isMassLoss(had)), `${node} goes from ${had} to ${headcount()}`);
      accepting.delete(node);
      if (!hasCatalog) return;
      duringRun.delete(node);
      const isSeen = !site.isServiceStalled && site.manifests.get(node)?.draft !== null;
      const count = isSeen ? headcount() : Math.min(had, headcount());
      applied.set(node, form === 'one export' && losesRows ? 0 : count);
      // It is unknown when a compilation has read its inputs, so only a later one certainly follows the loss.
      if (!isRerun && isSeen && site.nowMs > unsureAtMs + 62_000 && bereft.delete(node)) accepting.add(node);
    };
    for (const [kind, at, seconds] of events) {
      const before = members.size;
      if (kind === 'all leave') all.forEach(remove);
      else if (kind === 'most leave') all.slice(0, 8).forEach(remove);
      else if (kind === 'one leaves') remove(`web${at + 1}`);
      else if (kind === 'one returns') add(`web${at + 1}`);
      else if (kind === 'all return') all.forEach(add);
      else balancers.disturb(kind, at);
      for (const node of accepting) if (kind === 'outage' && site.running.has(node)) bereft.add(node);
      if (form === 'one export' && kind === 'one leaves')
        for (const node of site.running.keys())
          duringRun.set(node, { count: headcount(), untilMs: site.nowMs + 600_000 });
      if (members.size !== before || kind === 'outage') unsureAtMs = site.nowMs;
      if (members.size < before && isMassLoss(fullCount))
        for (const node of balancers.nodes) bereft.add(node);
      site.pass(seconds);
    }
    balancers.calm();
    balancers.expectArrival(balancers.nodes.filter((node) => !bereft.has(node)));
    all.forEach(add);
    site.pass(settleSeconds);
    balancers.expectArrival();
  },
);

export const trial = fc.property(eventsOf('noop', 'environment', 'failed', 'real', 'real'), (events) => {
  const site = new ModelSite({ loop_runs_max: 100, wait_for_success: ['Member'] });
  for (const node of names('web', 3)) site.export(node, 'Member', '80');
  const balancers = new Balancers(site, 2, () => ({ collects: ['Member'], reads: ['shared/version'] }));
  const trials = new Map<string, string>();
  const accepted = new Set<string>();
  const accept = (node: string): void => trials.forEach((value) => accepted.add(`${node} ${value}`));
  /** `resume` during an outage also accepts a rerun without answers. */
  const blind = new Set<string>();
  balancers.onResume = (node) => {
    accept(node);
    blind.add(node);
  };
  balancers.onRun = ({ node, isRerun, hasCatalog }) => {
    const isAcceptedBlind = blind.delete(node) && site.isServiceStalled;
    for (const value of isRerun && !isAcceptedBlind ? trials.values() : [])
      assert(accepted.has(`${node} ${value}`), `${node} is rerun with the trial ${value}`);
    if (hasCatalog) accept(node);
  };
  for (const [step, [kind, at, seconds]] of events.entries()) {
    const [producer, value] = [`web${(at % 3) + 1}`, `port ${step}`];
    if (kind === 'real') {
      trials.delete(producer);
      site.export(producer, 'Member', value);
    } else if (kind === 'noop' || kind === 'environment' || kind === 'failed') {
      trials.set(producer, value);
      site.export(producer, 'Member', value, kind === 'failed' ? { run: kind } : { trial: kind });
    } else balancers.disturb(kind, at);
    site.pass(seconds);
  }
  balancers.calm();
  for (const [producer, value] of trials) site.export(producer, 'Member', value);
  trials.clear();
  site.pass(settleSeconds);
  balancers.expectArrival();
});
