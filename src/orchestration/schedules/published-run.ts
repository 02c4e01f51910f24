/** The run that a request for a published plan leads to, or why there is none. */
import { visible } from '../../lib/text/index.ts';
import {
  nodesAsNamed,
  recordsOf,
  resumedRun,
  selectGroup,
  unfitNodesProblem,
  withControls,
  withSignature,
  type FinishedRun,
  type FurtherFacts,
  type KnownNode,
  type Parameters,
  type PlanRun,
  type Publication,
  type RequestRefusal,
  type Wanted,
} from '../plans/index.ts';
import { compileStored } from './stored-plan.ts';

export interface PublishedVersion {
  readonly publication: Publication;
  readonly version: number;
}

/** What the store says of nodes. `further` is read only for plans that need it. */
export interface PresentFacts {
  readonly nodes: readonly KnownNode[];
  readonly further?: FurtherFacts;
}

interface Refused {
  readonly refusal: RequestRefusal;
}

interface Unknown {
  readonly wanted: readonly Wanted[];
}

export type PublishedRun = { readonly run: PlanRun } | Refused | Unknown;

export const refused = (reason: RequestRefusal['reason'], ...problems: readonly string[]): Refused => ({
  refusal: { reason, problems },
});

/** No group can have this name. */
const allowedGroup = '/allowed';

/** The selectors are read as those of a group, so one that no longer matches a node does not stop the plan. */
const allowedNodes = (
  { plan, nodes: selectors }: Publication,
  { nodes, further = {} }: PresentFacts,
): Pick<PresentFacts, 'nodes'> | Refused | Unknown => {
  if (selectors === undefined) return { nodes };
  if (further.groups === undefined) return { wanted: [{ kind: 'groups' }] };
  const groups = new Map([...further.groups, [allowedGroup, selectors]]);
  const selected = selectGroup(allowedGroup, nodes, { ...further, groups });
  const wanted = selected.ok ? [] : selected.wanted;
  if (wanted.some(({ kind }) => kind === 'classes')) return { wanted };
  if (!selected.ok || selected.nodes.length === 0)
    return refused(
      'invalid_plan',
      `${plan} was published for ${visible(selectors.join(', '))}, which selects no node now: ask its publisher`,
    );
  const names = new Set(selected.nodes);
  return { nodes: nodes.filter(({ name }) => names.has(name)) };
};

const holder = 'a published plan';

const fixedProblems = ({ fixed }: Publication, parameters: Parameters): readonly string[] =>
  Object.keys(parameters)
    .filter((name) => Object.hasOwn(fixed, name))
    .map((name) => `the parameter ${name} was fixed when the plan was published: omit it`);

/** The problems that do not depend on any node. */
export const parameterProblems = (publication: Publication, given: Parameters): readonly string[] => {
  const parameters = { ...given, ...publication.fixed };
  const made = compileStored(publication, holder, { parameters, nodes: nodesAsNamed });
  return [...fixedProblems(publication, given), ...('problems' in made ? made.problems : [])];
};

/** The compiler's advice about a selector lists nodes, facts, classes and groups. Only the line is kept of such a problem. */
const withoutInventory = (problems: readonly string[], harmless: readonly string[]): readonly string[] => [
  ...new Set(
    problems.map((problem) =>
      harmless.includes(problem)
        ? problem
        : `${/^[^:]*(?::\d+)?/.exec(problem)?.[0] ?? ''}: the targets do not fit the nodes that this plan may use: check their names, or ask its publisher`,
    ),
  ),
];

const ifFit = (run: PlanRun, nodes: readonly KnownNode[]): PublishedRun => {
  const unfit = unfitNodesProblem(run.plan.steps, recordsOf(nodes));
  return unfit === undefined ? { run } : refused('unfit_nodes', unfit);
};

export interface RequestedStart {
  readonly parameters: Parameters;
  readonly noop: boolean;
  /** The requester may read all node records, classes and groups. */
  readonly seesInventory: boolean;
}

export const startedRun = (
  { publication, version }: PublishedVersion,
  { parameters: given, noop, seesInventory }: RequestedStart,
  facts: PresentFacts,
): PublishedRun => {
  const overridden = fixedProblems(publication, given);
  if (overridden.length > 0) return refused('invalid_plan', ...overridden);
  const allowed = allowedNodes(publication, facts);
  if (!('nodes' in allowed)) return allowed;
  const { fixed, commit, signature } = publication;
  const parameters = { ...given, ...fixed };
  const made = compileStored(publication, holder, { ...facts, nodes: allowed.nodes, parameters });
  if ('wanted' in made) return made;
  if ('problems' in made) {
    const { problems } = made;
    const told = seesInventory ? problems : withoutInventory(problems, parameterProblems(publication, given));
    return refused('invalid_plan', ...told);
  }
  const source = { version, ...(commit !== undefined && { commit }), parameters: given };
  const controlled = withControls(made.plan);
  const plan =
    signature === undefined
      ? controlled
      : withSignature(controlled, signature, given, recordsOf(allowed.nodes));
  return ifFit({ plan, noop, skip: [], publication: source }, allowed.nodes);
};

/** The steps and nodes are those of the earlier run, so it must be a run of this version, on nodes that are still allowed. */
export const continuedRun = (
  { publication, version }: PublishedVersion,
  id: string,
  { value, result, producer }: FinishedRun,
  facts: PresentFacts,
): PublishedRun => {
  if (value.publication?.version !== version)
    return refused(
      'plan_replaced',
      `run ${id} is not a run of version ${version} of ${publication.plan}, which is published now: start a new run`,
    );
  const allowed = allowedNodes(publication, facts);
  if (!('nodes' in allowed)) return allowed;
  const names = new Set(allowed.nodes.map(({ name }) => name));
  const outside = value.plan.steps.flatMap(({ targets }) => targets).find((node) => !names.has(node));
  if (outside !== undefined)
    return refused(
      'unfit_nodes',
      `${outside} is no longer one of the nodes that ${publication.plan} may use: start a new run`,
    );
  return ifFit(resumedRun(value, id, result, producer), allowed.nodes);
};
