/** Judges the text of schedules and published plans as if it were new. The servers run stored text even if it has a hazard. */
import type { Future } from '../../../protocol/index.ts';
import {
  parseScheduleKey,
  planOfPublication,
  publicationKey,
  nodeRecordKey,
  schedulesPattern,
} from '../../../protocol/keys/index.ts';
import { nodesIn } from '../../plans/records/index.ts';
import { storedSources } from '../../plans/language/index.ts';
import type { KnownNode, Publication } from '../../plans/model/index.ts';
import { knownSchedule } from '../../schedules/index.ts';
import type { OperationContext } from '../context.ts';
import { compileError, InvalidPlanError, OrchestrationError } from '../errors.ts';
import { publicationIn } from '../publications/known-publications.ts';
import { FetchingProver } from '../publications/prepare.ts';
import { listAllOrThrow } from '../reads.ts';
import { compileSchedule } from '../schedules/new-schedule.ts';

export interface StoredPlanVerdict {
  readonly kind: 'schedule' | 'published plan' | 'signed plan';
  readonly name: string;
  /** Why it would be refused, or nothing. Undefined if this version cannot read it. */
  readonly problems: readonly string[] | undefined;
}

const problemsOf = async (attempt: Promise<unknown>): Promise<readonly string[]> => {
  try {
    await attempt;
    return [];
  } catch (error) {
    if (!(error instanceof OrchestrationError)) throw error;
    return error instanceof InvalidPlanError ? error.problems : [error.message];
  }
};

const prove = async (
  context: OperationContext,
  publication: Publication,
  nodes: readonly KnownNode[],
): Promise<void> => {
  const prover = new FetchingProver(context, publication.plan, publication, nodes);
  const result = await prover.prove(storedSources(publication, 'a published plan'));
  if (!result.ok) throw compileError(result.problems);
};

/** Writes nothing. Throws if the caller may not list the schedules, the published plans or the nodes. */
export const judgeStoredPlans = async (context: OperationContext): Promise<readonly StoredPlanVerdict[]> => {
  const { client, timeoutMs } = context;
  const list = async (pattern: string): Promise<readonly Future[]> =>
    (await listAllOrThrow(client, pattern, { timeoutMs, values: true })).filter(
      ({ state }) => state === 'resolved',
    );
  const [schedules, publications] = await Promise.all([list(schedulesPattern), list(publicationKey('*'))]);
  if (schedules.length + publications.length === 0) return [];
  const nodes = nodesIn(await list(nodeRecordKey('*')));

  const verdicts: StoredPlanVerdict[] = [];
  for (const future of schedules) {
    const schedule = knownSchedule(future, /* state */ undefined)?.schedule;
    // It has no text of its own.
    if (schedule?.published === true) continue;
    verdicts.push({
      kind: 'schedule',
      name: parseScheduleKey(future.key)?.name ?? future.key,
      problems:
        schedule && (await problemsOf(compileSchedule(context, schedule, nodes, /* isStored */ false))),
    });
  }
  for (const future of publications) {
    const publication = publicationIn(future);
    verdicts.push({
      kind: publication?.signature === undefined ? 'published plan' : 'signed plan',
      name: planOfPublication(future.key) ?? future.key,
      problems: publication && (await problemsOf(prove(context, publication, nodes))),
    });
  }
  return verdicts;
};
