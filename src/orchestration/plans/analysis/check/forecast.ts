/**
 * Forecasts how the steps of a run can end, without simulating it.
 *
 * One pass in the plan's order finds a superset of each step's ends, and of the fates of each kind of target. So whatever is missing from a
 * set cannot happen. The pass relies on one property of the engine: outcomes decide every gate and condition, and timing decides only which
 * targets have started when a limit stops a step. A step that can be stopped may therefore skip any of its targets.
 */
import { conditionHolds, voteOf, type StepEnd, type Vote } from '../../engine/index.ts';
import type { Condition } from '../../model/index.ts';
import type { Level, Part, Source, Subject } from './forecast-levels.ts';

/** What becomes of a target. */
export const fate = {
  changes: 1,
  /** It runs, and changes nothing. */
  keeps: 2,
  fails: 4,
  /** It succeeds without an order. */
  idle: 8,
  /** It fails for lack of a value. */
  lacks: 16,
  skipped: 32,
  leftOut: 64,
} as const;

/** A set of fates, as bits. Describing every step's failure takes a quadratic number of them. */
export type Fates = number;

export const ran: Fates = fate.changes | fate.keeps | fate.fails;
export const failed: Fates = fate.fails | fate.lacks;
/** These count against `max_failures`. */
export const bad: Fates = failed | fate.skipped;
const succeeded: Fates = fate.changes | fate.keeps | fate.idle;

export const mayBe = (fates: Fates, wanted: Fates): boolean => (fates & wanted) !== 0;
export const mustBe = (fates: Fates, wanted: Fates): boolean => fates !== 0 && (fates & ~wanted) === 0;

type End = 'changed' | 'unchanged' | 'failed' | 'skipped' | 'excluded';

/** The nodes on which a step fails. */
export interface Failure {
  readonly subject: Subject;
  readonly kinds: ReadonlySet<number>;
  /** How many nodes these kinds have, and how many of them fail at least. */
  readonly size: number;
  readonly nodesMin: number;
}

export interface Scenario {
  /** What may become of a target that gets its order. */
  readonly work: (subject: Subject, part: Part) => Fates;
  /** This step runs, which rules out some ends of the steps above it. */
  readonly given?: Subject;
  readonly failure?: Failure;
}

/** Any node of one kind that has failed in the scenario's step (odd), or any that has not (even). */
type Role = number;

export const hasFailed = (role: Role): boolean => role % 2 === 1;
const healthyRole = (kind: number): Role => 2 * kind;
const failedRole = (kind: number): Role => 2 * kind + 1;

export const rolesOf = (kind: number, failure?: Failure): readonly Role[] => {
  if (failure?.kinds.has(kind) !== true) return [healthyRole(kind)];
  return failure.nodesMin < failure.size ? [healthyRole(kind), failedRole(kind)] : [failedRole(kind)];
};

/** Which answers are possible. */
interface Maybe {
  readonly yes: boolean;
  readonly no: boolean;
}

/** Whether the required steps let a role start. Without a role: whether they have succeeded as a whole. */
type Gate = (role?: Role) => Maybe;

export interface Forecast {
  readonly subject: Subject;
  readonly ends: readonly End[];
  /** These apply unless the step is excluded. */
  readonly fates: ReadonlyMap<Role, Fates>;
  /** The union of `fates`. */
  readonly allFates: Fates;
  readonly gate: Gate;
  /** A value that it awaits may never be published. */
  readonly mayLackValue: boolean;
  /** Failed nodes may keep the turn that it needs. */
  readonly mayLackTurn: boolean;
  /** It may wait until the plan times out, for that turn or for a step that does. */
  readonly mayHang: boolean;
  /** It may hang, or leave a half-way node behind. No keyword tolerates either. */
  readonly mayEndRun: boolean;
}

/** By step name. */
export type Forecasts = ReadonlyMap<string, Forecast>;

const allOf = (parts: readonly Maybe[]): Maybe => ({
  yes: parts.every(({ yes }) => yes),
  no: parts.some(({ no }) => no),
});

const isSuccess = (end: End): boolean => end === 'changed' || end === 'unchanged';
const isFailure = (end: End): boolean => end === 'failed' || end === 'skipped';

const voteFor = (condition: Condition, name: string, end: End): Vote => {
  const stepEnd: StepEnd = { outcome: end === 'excluded' ? 'skipped' : end, isExcluded: end === 'excluded' };
  return voteOf(condition, { name }, stepEnd);
};

export const holds = (condition: Condition, earlier: Forecasts): Maybe => {
  const possibleVotes = condition.steps.map(
    (name) => earlier.get(name)?.ends.map((end) => voteFor(condition, name, end)) ?? [],
  );
  const preferring = (...order: readonly Vote[]): readonly Vote[] =>
    possibleVotes.flatMap((votes) => order.find((vote) => votes.includes(vote)) ?? []);
  return {
    yes: conditionHolds(preferring('for', 'neither', 'against')),
    no: !conditionHolds(preferring('against', 'neither', 'for')),
  };
};

/** What a step that requires this one sees. It inherits the needs of an excluded step. */
const admits = ({ subject, ends, fates, gate }: Forecast, role?: Role): Maybe => {
  const whole = { yes: ends.some(isSuccess), no: ends.some(isFailure) };
  const own = role === undefined ? undefined : fates.get(role);
  let answer = whole;
  if (own !== undefined) {
    answer = { yes: mayBe(own, succeeded), no: mayBe(own, ~succeeded) };
    if (subject.isLoop) answer = allOf([answer, whole]);
  }
  if (!ends.includes('excluded')) return answer;
  const inherited = gate(role);
  return { yes: answer.yes || inherited.yes, no: answer.no || inherited.no };
};

const gateOf = ({ required }: Subject, earlier: Forecasts): Gate => {
  const forecasts = required.flatMap((name) => earlier.get(name) ?? []);
  const answers = new Map<Role | undefined, Maybe>();
  return (role) => {
    const answer = answers.get(role) ?? allOf(forecasts.map((one) => admits(one, role)));
    answers.set(role, answer);
    return answer;
  };
};

/** How many targets have one of the wanted fates. */
type Count = (wanted: Fates) => { readonly min: number; readonly max: number };

const counter =
  ({ parts }: Subject, fates: Forecast['fates'], failure: Failure | undefined): Count =>
  (wanted) => {
    let [min, max] = [0, 0];
    /** The nodes that count if they are among the failed ones. */
    let exposed = 0;
    for (const { kind, size } of parts) {
      const ifFailed = fates.get(failedRole(kind)) ?? 0;
      const either = ifFailed | (fates.get(healthyRole(kind)) ?? 0);
      if (mayBe(either, wanted)) max += size;
      if (mustBe(either, wanted)) min += size;
      else if (mustBe(ifFailed, wanted)) exposed += size;
    }
    const unavoidable = failure === undefined ? 0 : failure.nodesMin - (failure.size - exposed);
    return { min: min + Math.max(unavoidable, 0), max };
  };

/** The possible results of `summarizeStep`. */
const endsOf = ({ tolerated, hasChanged, size }: Subject, count: Count): readonly End[] => {
  const [failures, causes, changes] = [count(bad), count(failed), count(fate.changes)];
  const maySucceed = failures.min <= tolerated && count(succeeded | (tolerated > 0 ? bad : 0)).max > 0;
  const mayKeep = !hasChanged && changes.min === 0 && count(fate.changes | bad).min <= tolerated;
  const ends: End[] = [];
  if (maySucceed && (hasChanged || changes.max > 0)) ends.push('changed');
  if (maySucceed && mayKeep) ends.push('unchanged');
  if (failures.max > tolerated && causes.max > 0) ends.push('failed');
  if ((count(fate.skipped).max > tolerated && causes.min === 0) || count(fate.leftOut).max === size)
    ends.push('skipped');
  return ends;
};

/** Whether a target that has passed the gate may find no result in the source. */
const mayLackResult = (subject: Subject, source: Forecast | undefined, role: Role): boolean => {
  if (source === undefined || source.ends.includes('excluded')) return true;
  const own = source.fates.get(role);
  if (own === undefined && source.subject.size > 1) return true;
  let missing = ~(fate.changes | fate.keeps);
  if (subject.required.includes(source.subject.name)) {
    if (own !== undefined && (subject.waitsFor !== 'steps' || subject.leavesOutFailed)) missing = fate.idle;
    else if (source.subject.tolerated === 0) missing &= ~bad;
  }
  return mayBe(own ?? source.allFates, missing);
};

/** What the results of earlier steps may do to a target that has passed the gate. See `finalStateWithoutOrder`. */
const fatesByResults = (subject: Subject, earlier: Forecasts, role: Role): Fates => {
  const fatesBy = ({ step, use, withheldBy }: Source): Fates => {
    if (withheldBy !== undefined) return fate.idle | fate.changes | (withheldBy === 'skip' ? fate.lacks : 0);
    if (use === 'comparison') return fate.idle;
    return mayLackResult(subject, earlier.get(step), role) ? fate.lacks : 0;
  };
  return subject.sources.reduce((fates, source) => fates | fatesBy(source), 0);
};

/** `ifOpen` is what may become of a target that passes. */
const fatesAtGate = (subject: Subject, gate: Gate, role: Role, ifOpen: Fates): Fates => {
  const { waitsFor, leavesOutFailed } = subject;
  const [whole, own] = [gate(), waitsFor === 'steps' && !leavesOutFailed ? gate() : gate(role)];
  const passes = waitsFor === 'own' ? own : allOf([whole, own]);
  const isSkipped = leavesOutFailed && waitsFor !== 'own' ? whole.no : passes.no;
  const isLeftOut = leavesOutFailed && whole.yes && own.no;
  return (passes.yes ? ifOpen : 0) | (isSkipped ? fate.skipped : 0) | (isLeftOut ? fate.leftOut : 0);
};

const mayLackValue = ({ publishers, awaitsDoubtfulValue }: Subject, forecasts: Forecasts): boolean =>
  awaitsDoubtfulValue ||
  publishers
    .flatMap((name) => forecasts.get(name) ?? [])
    .some(({ ends, allFates }) => ends.includes('excluded') || !mustBe(allFates, fate.changes | fate.keeps));

/** A rollback that runs on every failed node takes those first, and so releases their turns. */
const mayLackTurn = (subject: Subject, fates: Forecast['fates'], forecasts: Forecasts): boolean =>
  subject.turnKeepers.some((name) => {
    const followsIt = !subject.isLoop && subject.when.some(({ steps }) => steps.includes(name));
    const keeper = forecasts.get(name);
    const releases = (role: Role): boolean =>
      followsIt &&
      keeper?.subject.isLoop === false &&
      mustBe(fates.get(role) ?? 0, fate.changes | fate.keeps);
    return [...(keeper?.fates ?? [])].some(([role, own]) => mayBe(own, failed) && !releases(role));
  });

/** The steps that an earlier pass has found to lack something because of themselves, or of a step further down. */
interface Doubts {
  readonly values: Set<Subject>;
  readonly turns: Set<Subject>;
}

/** Whether the step can have ended that way, if the given step runs. */
const fitsGiven = ({ name }: Subject, end: End, given: Subject | undefined): boolean => {
  if (given === undefined) return true;
  if (given.waitsFor !== 'own' && isFailure(end) && given.required.includes(name)) return false;
  return given.when.every((one) => one.steps.join() !== name || voteFor(one, name, end) === 'for');
};

const inclusionOf = (subject: Subject, earlier: Forecasts, given: Subject | undefined): Maybe => {
  if (subject.isSkipped) return { yes: false, no: true };
  const isGiven = (condition: Condition): boolean =>
    given?.when.some((one) => JSON.stringify(one) === JSON.stringify(condition)) === true;
  return allOf(subject.when.map((one) => ({ ...holds(one, earlier), ...(isGiven(one) && { no: false }) })));
};

const forecastOf = (subject: Subject, earlier: Forecasts, scenario: Scenario, doubts: Doubts): Forecast => {
  const { failure, given } = scenario;
  const gate = gateOf(subject, earlier);
  const included = inclusionOf(subject, earlier, given);
  const lacksValue = doubts.values.has(subject) || mayLackValue(subject, earlier);
  // The steps inside a loop leave out a balancer whose failure was tolerated above.
  const losesHelper =
    gate().yes && subject.helpers.some((kind) => rolesOf(kind, failure).some((role) => gate(role).no));
  const troubles = (lacksValue ? fate.lacks : 0) | (losesHelper ? fate.lacks | fate.keeps | fate.idle : 0);

  const fates = new Map<Role, Fates>();
  const open: Role[] = [];
  let mayStrand = subject.parts.some(({ isHalfWay }) => isHalfWay) && included.no;
  for (const part of included.yes || mayStrand ? subject.parts : [])
    for (const role of rolesOf(part.kind, failure)) {
      if (failure?.subject === subject && hasFailed(role)) fates.set(role, fate.fails);
      else if (part.done === 'yes') fates.set(role, fate.idle);
      else {
        const byResults = fatesByResults(subject, earlier, role);
        const ifOpen = included.yes ? scenario.work(subject, part) | troubles | byResults : 0;
        const own = fatesAtGate(subject, gate, role, ifOpen);
        mayStrand ||= part.isHalfWay && (byResults !== 0 || mayBe(own, fate.skipped | fate.leftOut));
        fates.set(role, own | (part.done === 'maybe' ? fate.idle : 0));
        open.push(role);
      }
    }

  const count = counter(subject, fates, failure);
  const lacksTurn = doubts.turns.has(subject) || mayLackTurn(subject, fates, earlier);
  const mayHang =
    (lacksTurn && count(ran).max > 0) || subject.dependencies.some((name) => earlier.get(name)?.mayHang);
  const mayEndRun = mayHang || mayStrand;
  // A rolling step probes the members that it leaves out, and may find them down.
  const mayStop =
    subject.size > 1 && count(bad | (subject.isRolling ? fate.leftOut : 0)).max > subject.stopsAbove;
  if (mayStop || mayEndRun) for (const role of open) fates.set(role, (fates.get(role) ?? 0) | fate.skipped);

  const ends = new Set<End>(fates.size > 0 ? endsOf(subject, count) : []);
  if (mayEndRun && fates.size > 0) ends.add('failed');
  if (included.no) ends.add('excluded');
  const mustFail = failure?.subject === subject && subject.tolerated < failure.size;
  return {
    subject,
    ends: mustFail ? ['failed'] : [...ends].filter((end) => fitsGiven(subject, end, given)),
    fates,
    allFates: [...fates.values()].reduce((all, own) => all | own, 0),
    gate,
    mayLackValue: lacksValue,
    mayLackTurn: lacksTurn,
    mayHang,
    mayEndRun,
  };
};

/** A value or a turn can depend on a step further down, so the pass is repeated until it finds no new doubt. */
export const forecast = ({ subjects }: Level, scenario: Scenario): Forecasts => {
  const doubts: Doubts = { values: new Set(), turns: new Set() };
  for (;;) {
    const forecasts = new Map<string, Forecast>();
    for (const subject of subjects)
      forecasts.set(subject.name, forecastOf(subject, forecasts, scenario, doubts));
    const known = doubts.values.size + doubts.turns.size;
    for (const one of forecasts.values()) {
      const { subject, fates } = one;
      if (!one.mayLackValue && mayLackValue(subject, forecasts)) doubts.values.add(subject);
      if (!one.mayLackTurn && mayLackTurn(subject, fates, forecasts)) doubts.turns.add(subject);
    }
    if (doubts.values.size + doubts.turns.size === known) return forecasts;
  }
};

export type LevelOutcome = 'fails' | 'succeeds' | 'may fail';

/** The outcome of the plan, or of one node's iteration. */
export const outcomeOf = (forecasts: Forecasts): LevelOutcome => {
  const all = [...forecasts.values()];
  const uncaught = all.filter(({ subject }) => !subject.catchErrors);
  if (uncaught.some(({ ends }) => ends.every(isFailure))) return 'fails';
  const mayFail = uncaught.some(({ ends }) => ends.some(isFailure)) || all.some((one) => one.mayEndRun);
  return mayFail ? 'may fail' : 'succeeds';
};

export const mayRun = ({ allFates }: Forecast): boolean => mayBe(allFates, ran);

/** What may become of a loop's node whose iteration has these forecasts. */
export const fatesOfIteration = (forecasts: Forecasts): Fates => {
  const all = [...forecasts.values()];
  const outcome = outcomeOf(forecasts);
  if (outcome === 'fails') return fate.fails;
  const mustRun = all.some(
    ({ ends, fates }) => !ends.includes('excluded') && [...fates.values()].some((own) => mustBe(own, ran)),
  );
  const unchanged = (all.some(mayRun) ? fate.keeps : 0) | (mustRun ? 0 : fate.idle);
  const mustChange = all.some(({ ends }) => ends.join() === 'changed');
  const mayChange = all.some(({ ends }) => ends.includes('changed'));
  // A step that has made a change before the run was resumed is `changed` without an order.
  const changed = fate.changes | (mustRun ? 0 : fate.idle);
  return (mayChange ? changed : 0) | (mustChange ? 0 : unchanged) | (outcome === 'succeeds' ? 0 : fate.fails);
};
