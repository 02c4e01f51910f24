/**
 * The run that a request for a published plan leads to, or why there is none.
 *
 * A publication is the stored plan with its publisher's restrictions: `fixed` parameters, and selectors for the nodes that it may use. A
 * result with `wanted` asks the caller to fetch more data for selectors, such as groups or classes, into `inventory.further` and try again.
 */
import { escapeForTerminal } from '../../lib/text/index.ts';
import {
  nodesWithoutCluster,
  readPlanHeader,
  selectGroup,
  selectorUses,
  sensitiveParameters,
  storedSources,
  type DeclaredParameter,
} from '../plans/language/index.ts';
import { nodeRecordsByName, withSignature, type Parameters, type Publication } from '../plans/model/index.ts';
import { resumedRun, type FinishedRun } from '../plans/engine/index.ts';
import { withEnforcedApprovals } from '../plans/analysis/index.ts';
import { compileStored } from './stored-plan.ts';
import { problemsForRequester } from './target-problems.ts';
import { refused, type BuiltRun, type Inventory, type MissingFacts, type Refused } from './types.ts';

interface PublishedVersion {
  readonly publication: Publication;
  readonly version: number;
}

export interface PublishedStart extends PublishedVersion {
  readonly kind: 'start';
  readonly parameters: Parameters;
  readonly noop: boolean;
  /** The requester may read all node records, classes and groups. */
  readonly seesInventory: boolean;
}

export interface PublishedResume extends PublishedVersion {
  readonly kind: 'resume';
  /** The id of the run to resume. */
  readonly id: string;
  readonly finished: FinishedRun;
}

/** The name of a temporary group for the publication's selectors. No stored group can have this name. */
const allowedGroup = '/allowed';

/** The nodes that the publication may use. Its selectors are evaluated as a group, so one that matches no node is not an error. */
const allowedNodes = (
  { plan, nodes: selectors }: Publication,
  { nodes, further: selectorData = {} }: Inventory,
): Pick<Inventory, 'nodes'> | Refused | MissingFacts => {
  if (selectors === undefined) return { nodes };
  if (selectorData.groups === undefined) return { wanted: [{ kind: 'groups' }] };
  const groups = new Map([...selectorData.groups, [allowedGroup, selectors]]);
  const selected = selectGroup(allowedGroup, nodes, { ...selectorData, groups });
  // Besides groups, the servers can fetch only classes. A selector that needs other data, such as a PuppetDB query, is refused below.
  if (!selected.ok && selected.wanted.some(({ kind }) => kind === 'classes'))
    return { wanted: selected.wanted };
  if (!selected.ok || selected.nodes.length === 0)
    return refused(
      'invalid_plan',
      `${plan} was published for ${escapeForTerminal(selectors.join(', '))}, which selects no node now: ask its publisher`,
    );
  const names = new Set(selected.nodes);
  return { nodes: nodes.filter(({ name }) => names.has(name)) };
};

const planKindInMessages = 'a published plan';

const fixedParameterProblems = ({ fixed }: Publication, parameters: Parameters): readonly string[] =>
  Object.keys(parameters)
    .filter((name) => Object.hasOwn(fixed, name))
    .map((name) => `the parameter ${name} was fixed when the plan was published: omit it`);

/** The problems that do not depend on any node. */
export const parameterProblems = (
  publication: Publication,
  requestParameters: Parameters,
): readonly string[] => {
  const parameters = { ...requestParameters, ...publication.fixed };
  // `nodesWithoutCluster` compiles without an inventory.
  const compiled = compileStored(publication, planKindInMessages, { parameters, nodes: nodesWithoutCluster });
  return [
    ...fixedParameterProblems(publication, requestParameters),
    ...('problems' in compiled ? compiled.problems : []),
  ];
};

/**
 * The values that a run records, for its approvers and the history. The requester's come first, because summaries show only the first few,
 * and then the fixed ones and the defaults. Each group has the plan's order, in which the most important come first.
 */
const recordedParameters = (publication: Publication, requested: Parameters): Parameters => {
  const { read } = storedSources(publication, planKindInMessages);
  const file = read(publication.plan);
  // Only a plan that was published before 0.6 can have any.
  const sensitive = sensitiveParameters(read, publication.plan);
  const declared = (file === undefined ? [] : readPlanHeader(file).parameters).filter(
    ({ name }) => !sensitive.has(name),
  );
  const given = new Map(Object.entries({ ...requested, ...publication.fixed }));
  const isRequested = ({ name }: DeclaredParameter): number => Number(Object.hasOwn(requested, name));
  return Object.fromEntries(
    declared
      .toSorted((one, other) => isRequested(other) - isRequested(one))
      .flatMap(({ name, default: byDefault }) => {
        const value = given.has(name) ? given.get(name) : byDefault;
        return value === undefined ? [] : [[name, value]];
      }),
  );
};

export const newPublishedRun = (
  { publication, version, parameters: requestParameters, noop, seesInventory }: PublishedStart,
  inventory: Inventory,
): BuiltRun => {
  const fixedProblems = fixedParameterProblems(publication, requestParameters);
  if (fixedProblems.length > 0) return refused('invalid_plan', ...fixedProblems);
  const allowed = allowedNodes(publication, inventory);
  if ('refusal' in allowed || 'wanted' in allowed) return allowed;
  const { fixed, beside, commit, signature } = publication;
  const parameters = { ...requestParameters, ...fixed };
  const compiled = compileStored(publication, planKindInMessages, {
    ...inventory,
    nodes: allowed.nodes,
    parameters,
  });
  if ('wanted' in compiled) return compiled;
  if ('problems' in compiled) {
    const shown = problemsForRequester(compiled.problems, {
      nodeIndependent: parameterProblems(publication, requestParameters),
      uses: selectorUses(storedSources(publication, planKindInMessages).read, publication.plan),
      parameters: requestParameters,
      inventory: { ...inventory, nodes: allowed.nodes },
      seesInventory,
    });
    return refused(compiled.reason ?? 'invalid_plan', ...shown);
  }
  const origin = {
    version,
    ...(commit !== undefined && { commit }),
    parameters: recordedParameters(publication, requestParameters),
  };
  // This makes each step require the approval above it, so that not even a resumed run can bypass one.
  const planWithApprovals = withEnforcedApprovals(compiled.plan);
  const plan =
    signature === undefined
      ? planWithApprovals
      : withSignature(planWithApprovals, signature, requestParameters, nodeRecordsByName(allowed.nodes));
  return {
    run: { plan, noop, skip: [], ...(beside && { beside }), publication: origin },
    allowedNodes: allowed.nodes,
  };
};

/** The steps and nodes are those of the earlier run, so it must be a run of this version, on nodes that are still allowed. */
export const resumedPublishedRun = (
  { publication, version, id, finished }: PublishedResume,
  inventory: Inventory,
): BuiltRun => {
  // `value` is the earlier run as it is stored, with its compiled plan.
  const { value, result, producer } = finished;
  if (value.publication?.version !== version)
    return refused(
      'plan_replaced',
      `run ${id} is not a run of version ${version} of ${publication.plan}, which is published now: start a new run`,
    );
  const allowed = allowedNodes(publication, inventory);
  if ('refusal' in allowed || 'wanted' in allowed) return allowed;
  const names = new Set(allowed.nodes.map(({ name }) => name));
  const disallowedNode = value.plan.steps.flatMap(({ targets }) => targets).find((node) => !names.has(node));
  if (disallowedNode !== undefined)
    return refused(
      'unfit_nodes',
      `${disallowedNode} is no longer one of the nodes that ${publication.plan} may use: start a new run`,
    );
  return { run: resumedRun(value, id, result, producer), allowedNodes: allowed.nodes };
};
