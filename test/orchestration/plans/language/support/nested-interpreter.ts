/**
 * The documented rules of plans, applied directly to a tree of plans. It shares no code with the compiler or the engine, and favours
 * clarity over speed: it recomputes everything from what the nodes have done.
 */
export type Status = 'ok' | 'changed' | 'unchanged' | 'failed' | 'skipped';

interface Common {
  readonly name: string;
  readonly require?: readonly string[];
  readonly when: readonly { readonly step: string; readonly is: Status }[];
  readonly catchErrors: boolean;
}

/** Without targets, it is an approval. */
interface Action extends Common {
  readonly kind: 'action';
  readonly targets: readonly string[];
  readonly maxFailures?: number;
  readonly waitForAll: boolean | undefined;
  readonly repeatOnResume: boolean;
}

interface SubPlan extends Common {
  readonly kind: 'plan';
  readonly items: readonly Item[];
  readonly lockstep: boolean | undefined;
}

/** Its command is an optional parameter without a value. */
interface Empty extends Common {
  readonly kind: 'empty';
}

export type Item = Action | SubPlan | Empty;

export type End = 'changed' | 'unchanged' | 'failed' | 'skipped';

/** A task is a step on one node, `STEP@NODE`. An approval is `STEP@`. */
export interface History {
  readonly tasks: ReadonlyMap<string, End | 'running'>;
  /** Tasks that succeeded in the run that this one resumes. */
  readonly done: ReadonlySet<string>;
  /** Steps that made a change there. */
  readonly changed?: ReadonlySet<string>;
  /** Full step names, as for `--skip`. */
  readonly skip: readonly string[];
}

interface StepStatus {
  readonly action: Action;
  /** Undefined while the step is in progress. */
  readonly end: End | 'omitted' | undefined;
  readonly nodes: ReadonlyMap<string, End | undefined>;
  /** It runs only after a failure. */
  readonly isRepair: boolean;
}

export interface Interpretation {
  readonly steps: ReadonlyMap<string, StepStatus>;
  /** Tasks that start now. */
  readonly due: readonly string[];
  readonly outcome: 'ok' | 'failed' | undefined;
}

/** Undefined: not known yet. */
type Answer = boolean | undefined;
const all = (answers: readonly Answer[]): Answer =>
  answers.includes(false) ? false : answers.includes(undefined) ? undefined : true;

/** Whether a node, or without one a whole step, may proceed. With `anyEnd`, a failure is as good as a success. */
type Gate = (node: string | undefined, anyEnd: boolean) => Answer;

interface Voucher {
  readonly action: Action;
  readonly gate: Gate;
}

/** An item as its siblings see it. */
interface Evaluated {
  readonly steps: readonly StepStatus[];
  readonly canFail: boolean;
  readonly hasFailed: boolean;
  readonly gate: Gate;
  /** The actions whose failure stops a step that requires the item. */
  readonly stoppedBy: readonly Action[];
  /** The steps that have succeeded if the item has, as far as a later step may rely on that. */
  readonly vouchesFor: readonly Voucher[];
  /** Those whose refusal is not caught. */
  readonly approvals: readonly Evaluated[];
}

interface Scope {
  readonly prefix: string;
  readonly gate: Gate;
  readonly takesPart: Answer;
  readonly isRepair: boolean;
  readonly stoppedBy: readonly Action[];
  readonly reliesOn: readonly Voucher[];
  readonly isLockstep: boolean;
  /** The default of `wait_for_all`. In a plan that is not in lockstep itself, it is only for the first steps. */
  readonly waitsForAll: boolean;
}

export const isEmpty = (item: Item): boolean =>
  item.kind === 'empty' || (item.kind === 'plan' && item.items.every(isEmpty));

/** The items whose failure a step is for, in a lockstep plan. */
const failuresFor = ({ when }: Item, named: (name: string) => Item): readonly Item[] =>
  when.flatMap(({ step, is }) => {
    const tested = named(step);
    if (is === 'skipped') return tested.when.length === 0 ? [tested] : [];
    return [...(is === 'failed' ? [tested] : []), ...failuresFor(tested, named)];
  });

/** Whether a step for the failure of `tested` needs the approval. */
const guardsRepair = (approval: Evaluated, tested: readonly Action[]): boolean => {
  const work = tested.filter(({ targets }) => targets.length > 0);
  return !(work.length > 0 ? work : tested).some((action) => approval.stoppedBy.includes(action));
};

const isBad = (end: StepStatus['end']): boolean => end === 'failed' || end === 'skipped';

const holds = ({ steps, hasFailed }: Evaluated, is: Status): Answer => {
  const ends = steps.map(({ end }) => end);
  if (ends.includes(undefined)) return undefined;
  if (is === 'failed') return hasFailed;
  if (is === 'ok') return !hasFailed && ends.some((end) => end !== 'omitted' && end !== 'skipped');
  return ends.some((end) => (end === 'omitted' ? 'skipped' : end) === is);
};

/**
 * The documentation leaves open when a node is skipped: as `early` as one thing that it requires has failed, or as `late` as all of them
 * have ended.
 */
export const interpret = (
  plan: readonly Item[],
  history: History,
  skips: 'early' | 'late',
): Interpretation => {
  const allOf =
    (gates: readonly Gate[]): Gate =>
    (node, anyEnd) => {
      const answers = gates.map((gate) => gate(node, anyEnd));
      return skips === 'late' && answers.includes(undefined) ? undefined : all(answers);
    };
  const steps = new Map<string, StepStatus>();
  const due: string[] = [];

  const runAction = (action: Action, scope: Scope): Evaluated => {
    const progress = progressOf(action, scope);
    const vouchesFor = [...scope.reliesOn, { action, gate: progress.gate }];
    const own = { ...progress, stoppedBy: [...scope.stoppedBy, action], vouchesFor, approvals: [] };
    return action.targets.length === 0 ? { ...own, approvals: [own] } : own;
  };

  const progressOf = (
    action: Action,
    { prefix, gate: required, takesPart, isRepair, waitsForAll, reliesOn }: Scope,
  ): Omit<Evaluated, 'stoppedBy' | 'vouchesFor' | 'approvals'> => {
    const tolerant = reliesOn.filter(
      ({ action: { maxFailures = 0, targets } }) =>
        waitsForAll &&
        action.waitForAll === undefined &&
        maxFailures > 0 &&
        targets.some((node) => action.targets.includes(node)),
    );
    const gate = allOf([required, ...tolerant.map((one) => one.gate)]);
    const leftOut = action.targets.filter(
      (node) =>
        tolerant.length > 0 &&
        takesPart === true &&
        gate(undefined, false) === true &&
        gate(node, false) === false &&
        !history.done.has(`${prefix}${action.name}@${node}`),
    );
    const name = prefix + action.name;
    const nodes = new Map<string, End | undefined>();
    if (takesPart === false || history.skip.includes(name)) {
      const status = { action, end: 'omitted', nodes, isRepair } as const;
      steps.set(name, status);
      // After a failed requirement, an omitted step may end as early as it would have if it had taken part.
      const inherited: Gate = (node, anyEnd) =>
        (skips === 'early' && anyEnd && gate(node, false) === false) || gate(node, anyEnd);
      return { steps: [status], canFail: true, hasFailed: false, gate: inherited };
    }
    const ready: string[] = [];
    const waiting: string[] = [];
    for (const node of action.targets.length > 0 ? action.targets : ['']) {
      const task = history.done.has(`${name}@${node}`) ? 'unchanged' : history.tasks.get(`${name}@${node}`);
      const may =
        !leftOut.includes(node) &&
        takesPart &&
        gate((action.waitForAll ?? waitsForAll) || node === '' ? undefined : node, false);
      if (task !== undefined) nodes.set(node, task === 'running' ? undefined : task);
      else nodes.set(node, may === false ? 'skipped' : undefined);
      if (task === undefined && may !== false) (may === true ? ready : waiting).push(node);
    }
    const failures = (): number =>
      [...nodes].filter(([node, end]) => isBad(end) && !leftOut.includes(node)).length;
    if (failures() > (action.maxFailures ?? Infinity))
      for (const node of [...ready, ...waiting]) nodes.set(node, 'skipped');
    else due.push(...ready.map((node) => `${name}@${node}`));
    const ends = new Set(nodes.values());
    let end: End | undefined;
    if (takesPart === undefined || ends.has(undefined)) end = undefined;
    else if (leftOut.length === nodes.size) end = 'skipped';
    else if (failures() > (action.maxFailures ?? 0)) end = ends.has('failed') ? 'failed' : 'skipped';
    else end = ends.has('changed') || history.changed?.has(name) === true ? 'changed' : 'unchanged';
    const status = { action, end, nodes, isRepair };
    steps.set(name, status);
    return {
      steps: [status],
      canFail: true,
      hasFailed: isBad(end),
      gate: (node, anyEnd) => {
        const own = node !== undefined && nodes.has(node) ? nodes.get(node) : end;
        return takesPart && own && (anyEnd || !isBad(own));
      },
    };
  };

  const runPlan = (items: readonly Item[], scope: Scope): Evaluated => {
    const evaluated = new Map<string, Evaluated>();
    const named = (name: string): Item => items.find((item) => item.name === name) as Item;
    /** What a step waits for that requires the item. */
    const gateAfter = (item: Item): Gate => {
      const { gate, steps: own } = run(item);
      return item.catchErrors && own.length > 0 ? (node) => gate(node, true) : gate;
    };
    const stoppersOf = (item: Item): readonly Action[] =>
      item.catchErrors && !isEmpty(item) ? [] : run(item).stoppedBy;
    const vouchersOf = (item: Item): readonly Voucher[] =>
      item.catchErrors && !isEmpty(item) ? [] : run(item).vouchesFor;
    const requirementsOf = (
      item: Item,
    ): { gates: readonly Gate[]; stoppedBy: readonly Action[]; reliesOn: readonly Voucher[] } => {
      const above = item.when.length > 0 && !scope.isLockstep ? [] : items.slice(0, items.indexOf(item));
      const required = item.require?.map(named) ?? above;
      const failures = scope.isLockstep && item.require === undefined ? failuresFor(item, named) : [];
      if (failures.length === 0)
        return {
          gates: required.map(gateAfter),
          stoppedBy: required.flatMap(stoppersOf),
          reliesOn: required.flatMap(vouchersOf),
        };
      const tested = failures.flatMap((each) => run(each).steps.map(({ action }) => action));
      const guards = above
        .flatMap((each) => (each.catchErrors ? [] : run(each).approvals))
        .filter((approval) => guardsRepair(approval, tested));
      const ends = above.map(
        (each): Gate =>
          (node) =>
            run(each).gate(node, true),
      );
      return {
        gates: [...ends, ...guards.map(({ gate }) => gate)],
        stoppedBy: guards.flatMap(({ stoppedBy }) => stoppedBy),
        reliesOn: [],
      };
    };
    const run = (item: Item): Evaluated => {
      const known = evaluated.get(item.name);
      if (known !== undefined) return known;
      const { gates: required, stoppedBy, reliesOn } = requirementsOf(item);
      const succeeded = item.when.flatMap(({ step, is }) => {
        const { steps: tested, canFail } = run(named(step));
        return canFail && (is === 'ok' || (tested.length === 1 && is.endsWith('changed')))
          ? vouchersOf(named(step))
          : [];
      });
      const isFirst =
        item.when.length === 0 &&
        (item.require?.map(named) ?? items.slice(0, items.indexOf(item))).every(isEmpty);
      const inner: Scope = {
        prefix: scope.prefix,
        stoppedBy: [...new Set([...scope.stoppedBy, ...stoppedBy])],
        reliesOn: [...new Set([...scope.reliesOn, ...reliesOn, ...succeeded])],
        isLockstep: (item.kind === 'plan' ? item.lockstep : undefined) ?? scope.isLockstep,
        waitsForAll: scope.isLockstep || (scope.waitsForAll && isFirst),
        gate: allOf([scope.gate, ...required]),
        takesPart: all([scope.takesPart, ...item.when.map(({ step, is }) => holds(run(named(step)), is))]),
        isRepair: scope.isRepair || item.when.some(({ is }) => is === 'failed' || is === 'skipped'),
      };
      let own =
        item.kind === 'action'
          ? runAction(item, inner)
          : runPlan(item.kind === 'plan' ? item.items : [], {
              ...inner,
              prefix: `${scope.prefix}${item.name}.`,
            });
      // What cannot fail leaves no gap in the order.
      if (!own.canFail) {
        const asked = item.when.map(
          ({ step }): Gate =>
            (node) =>
              run(named(step)).gate(node, true),
        );
        own = {
          ...own,
          gate: allOf([own.gate, ...required, ...(own.steps.length === 0 ? asked : [])]),
          stoppedBy: [...own.stoppedBy, ...stoppedBy],
          vouchesFor: [...own.vouchesFor, ...reliesOn],
        };
      }
      evaluated.set(item.name, own);
      return own;
    };
    const uncaught = items.filter(({ catchErrors }) => !catchErrors).map(run);
    return {
      steps: items.flatMap((item) => run(item).steps),
      canFail: uncaught.some(({ canFail }) => canFail),
      hasFailed: uncaught.some(({ hasFailed }) => hasFailed),
      gate: allOf(items.map(gateAfter)),
      stoppedBy: items.flatMap(stoppersOf),
      vouchesFor: items.flatMap(vouchersOf),
      approvals: uncaught.flatMap(({ approvals }) => approvals),
    };
  };

  const top = runPlan(plan, {
    prefix: '',
    gate: () => true,
    takesPart: true,
    isRepair: false,
    stoppedBy: [],
    reliesOn: [],
    isLockstep: false,
    waitsForAll: false,
  });
  const isOver = top.steps.every(({ end }) => end !== undefined);
  return { steps, due, outcome: isOver ? (top.hasFailed ? 'failed' : 'ok') : undefined };
};

/** The tasks that `plan resume` does not repeat. */
export const doneAfter = ({ steps }: Interpretation): ReadonlySet<string> => {
  const repaired = new Set(
    [...steps.values()].flatMap(({ isRepair, nodes }) =>
      [...nodes].flatMap(([node, end]) => (isRepair && end !== 'skipped' ? node : [])),
    ),
  );
  return new Set(
    [...steps].flatMap(([name, { action, nodes }]) =>
      [...nodes].flatMap(([node, end]) =>
        node === '' || isBad(end) || action.repeatOnResume || repaired.has(node) ? [] : `${name}@${node}`,
      ),
    ),
  );
};

export const changedIn = ({ steps }: Interpretation): ReadonlySet<string> =>
  new Set([...steps].flatMap(([name, { nodes }]) => ([...nodes.values()].includes('changed') ? name : [])));
