/** Names the schedules and published plans that would be refused if they were stored today. */
import {
  ifAllowed,
  judgeStoredPlans,
  planTexts,
  type StoredPlanVerdict,
} from '../../orchestration/operations/index.ts';
import type { Connection } from './connections.ts';
import { problemsOrOk, skipped, unknown, warning, type Finding } from './findings.ts';

const commandByKind: Readonly<Record<StoredPlanVerdict['kind'], string>> = {
  schedule: 'schedule add --replace',
  'published plan': 'plan publish',
  'signed plan': 'plan publish --key',
};

const findingsOfPlan = ({ kind, name, problems }: StoredPlanVerdict): readonly Finding[] =>
  problems === undefined
    ? [unknown(`the ${kind} ${name} cannot be read: if a newer version has stored it, upgrade this command`)]
    : problems.map((problem) =>
        warning(
          `the ${kind} ${name} would be refused today: ${problem}. Then store it again with futurestore ${commandByKind[kind]}`,
        ),
      );

export const checkStoredPlans = async (
  { client, server, timeoutMs }: Connection,
  now: () => number,
): Promise<readonly Finding[]> => {
  // Stored plans need no files, and judging them gives no notices.
  const context = { client, timeoutMs, now, source: planTexts({}), notify: () => undefined };
  const verdicts = await ifAllowed(judgeStoredPlans(context));
  if (verdicts === undefined)
    return [
      skipped(
        `${server.principal} may not read the schedules, published plans and nodes: as an administrator, run futurestore doctor`,
      ),
    ];
  return problemsOrOk(
    verdicts.flatMap(findingsOfPlan),
    `none of the ${verdicts.length} stored plans that ${server.principal} can list would be refused today`,
  );
};
