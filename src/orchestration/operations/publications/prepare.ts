/**
 * Turns a plan file into a publication, or refuses it. Writes nothing.
 *
 * A publication is the stored form of a published plan. It is accepted only with a proof: an analysis of what requesters can make the plan
 * do through its parameters.
 */
import { basename } from 'node:path';
import {
  isAdHocName,
  planProblemText,
  type KnownNode,
  type Parameters,
  type Publication,
} from '../../plans/model/index.ts';
import { provePlan, type PlanProof } from '../../plans/analysis/index.ts';
import {
  readPlanHeader,
  selectNodes,
  type SelectorData,
  type PlanSources,
  type MissingSelectorData,
} from '../../plans/language/index.ts';
import { writePublication } from '../../plans/records/index.ts';
import { sensitiveParametersProblem, unavailableFactProblems } from '../../schedules/index.ts';
import { warn } from '../context.ts';
import type { OperationContext } from '../context.ts';
import { InvalidPlanError, OrchestrationError } from '../errors.ts';
import { fetchSelectorData } from '../nodes/selection.ts';
import type { OpenedPlan } from '../plans/plan-source.ts';
import { recordPlan } from '../plans/record-plan.ts';
import { checkApprovers } from './approvers.ts';
import { checkPublishedName } from './known-publications.ts';

/** Overrides for the settings under `publish` in the plan file. */
export interface PublicationSettings {
  /** Requesters cannot set these parameters. Strings are converted to the types that the plan declares. */
  readonly fixed?: Parameters | undefined;
  /** Selectors. The plan can use no other node. */
  readonly nodes?: readonly string[] | undefined;
  /** The plan's runs do not queue. */
  readonly beside?: boolean | undefined;
  /** Default: the commit of the plan's directory, if it has one. */
  readonly commit?: string | undefined;
}

export interface PreparedPublication {
  readonly publication: Publication;
  readonly proof: PlanProof;
  readonly warnings: readonly string[];
}

export interface Cluster {
  /** All nodes of the cluster. */
  readonly known: readonly KnownNode[];
  /** Cluster time. */
  readonly nowMs: number;
}

/** What error messages call the stored plan. */
const planKindText = 'a published plan';

/** Strips directories from file names, so that the publication does not depend on where it is published from. */
const withoutDirectories = (opened: OpenedPlan): Pick<OpenedPlan, 'name' | 'read'> => ({
  name: opened.name,
  read: (plan) => {
    const found = opened.read(plan);
    return found && { ...found, file: basename(found.file) };
  },
});

/** Merges the plan file's `publish` settings with the overrides. Throws if its header is invalid, or has a sensitive parameter. */
const settingsOf = (
  opened: OpenedPlan,
  overrides: PublicationSettings,
): Pick<Publication, 'fixed' | 'nodes'> => {
  const file = withoutDirectories(opened).read(opened.name);
  const header = file === undefined ? undefined : readPlanHeader(file);
  const { problems = [], parameters = [], publish } = header ?? {};
  if (problems.length > 0) throw new InvalidPlanError(problems.map(planProblemText));
  const secret = parameters.find(({ type }) => /\bSensitive\b/.test(type));
  if (secret !== undefined)
    throw new InvalidPlanError([
      `${file?.file ?? ''}: parameter ${secret.name}: ${sensitiveParametersProblem(planKindText)}`,
    ]);
  if (overrides.nodes?.length === 0)
    throw new OrchestrationError('invalid_request', 'nodes is empty: list at least one selector, or omit it');
  const nodes = overrides.nodes ?? publish?.nodes;
  return { fixed: { ...publish?.fixed, ...overrides.fixed }, ...(nodes !== undefined && { nodes }) };
};

/**
 * Selects a plan's nodes and proves the plan. `selectNodes` and `provePlan` are pure, so they fail with a list of `wanted` data if a
 * selector needs groups or classes. This class then fetches that data, keeps it, and tries again.
 */
export class FetchingProver {
  readonly #context: OperationContext;
  readonly #planName: string;
  readonly #settings: Pick<Publication, 'fixed' | 'nodes'>;
  readonly #allNodes: readonly KnownNode[];
  #selectorData: SelectorData = {};

  constructor(
    context: OperationContext,
    planName: string,
    settings: Pick<Publication, 'fixed' | 'nodes'>,
    allNodes: readonly KnownNode[],
  ) {
    this.#context = context;
    this.#planName = planName;
    this.#settings = settings;
    this.#allNodes = allNodes;
  }

  /** The nodes that the settings allow the plan to use. */
  async usableNodes(): Promise<readonly KnownNode[]> {
    const selected = selectNodes(this.#settings.nodes ?? '*', this.#allNodes, this.#selectorData);
    if (selected.ok) {
      const names = new Set(selected.nodes);
      return this.#allNodes.filter((node) => names.has(node.name));
    }
    if (selected.wanted.length === 0)
      throw new InvalidPlanError(selected.problems.map((problem) => `${this.#planName}: nodes: ${problem}`));
    await this.#fetch(selected.wanted);
    return this.usableNodes();
  }

  async prove(sources: PlanSources): Promise<ReturnType<typeof provePlan>> {
    const { fixed, nodes: allowed } = this.#settings;
    for (;;) {
      const result = provePlan(sources, this.#planName, {
        fixed,
        ...(allowed && { allowed }),
        nodes: this.#allNodes,
        further: this.#selectorData,
      });
      if (result.ok || result.wanted.length === 0) return result;
      await this.#fetch(result.wanted);
    }
  }

  /** Refuses data that the servers could not fetch when they start the plan, such as PuppetDB's answers. */
  async #fetch(wanted: readonly MissingSelectorData[]): Promise<void> {
    const problems = unavailableFactProblems(planKindText, wanted);
    if (problems.length > 0) throw new InvalidPlanError(problems);
    this.#selectorData = await fetchSelectorData(this.#context, this.#selectorData, wanted);
  }
}

/** The commit of the plan's directory, if it has one. A failure to read it is only a warning. */
const readCommit = (context: OperationContext, opened: OpenedPlan): string | undefined =>
  opened.commit?.((problem) =>
    warn(
      context,
      `the commit of ${opened.name} cannot be recorded: ${problem}. Publish as the owner of the repository, or pass --commit`,
    ),
  );

export const preparePublication = async (
  context: OperationContext,
  opened: OpenedPlan,
  overrides: PublicationSettings,
  { known: allNodes, nowMs }: Cluster,
): Promise<PreparedPublication> => {
  const { name } = opened;
  checkPublishedName(name);
  if (isAdHocName(name))
    throw new OrchestrationError(
      'invalid_request',
      `a plan named ${name} cannot be published, because its requesters would see all ad hoc runs of that name: rename its file`,
    );
  const settings = settingsOf(opened, overrides);
  const prover = new FetchingProver(context, name, settings, allNodes);
  const usableNodes = await prover.usableNodes();
  // `stored` has the files and tasks that the proof has read. The servers later compile the plan from them.
  const { stored, result } = await recordPlan(
    context,
    { opened: withoutDirectories(opened), holder: planKindText, nodes: usableNodes },
    (sources) => prover.prove(sources),
  );
  if (!result.ok) throw new InvalidPlanError(result.problems.map(planProblemText));
  const warnings = result.warnings.map(planProblemText);
  for (const text of warnings) context.notify({ kind: 'plan_warning', text });
  // `controls` are the approval steps with a rule about who must approve.
  await checkApprovers(context, name, result.controls);
  const commit = overrides.commit ?? readCommit(context, opened);
  const publication = {
    ...stored,
    ...settings,
    ...(overrides.beside === true && { beside: true as const }),
    ...(commit !== undefined && { commit }),
    publishedAtMs: nowMs,
  };
  // Encode it only to throw if it is too large. When a directory is published, that must happen before any of its plans is stored.
  writePublication(publication);
  return { publication, proof: result.proof, warnings };
};
