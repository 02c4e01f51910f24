/** Names the schedules and published plans that would be refused if they were stored today, or would run at the wrong time. */
import {
  ifAllowed,
  judgeStoredPlans,
  listSchedules,
  outdatedRulesProblem,
  planTexts,
  type ScheduleStatus,
  type StoredPlanVerdict,
} from '../../orchestration/operations/index.ts';
import type { Connection } from './connections.ts';
import { failed, problemsOrOk, skipped, unknown, warning, type Finding } from './findings.ts';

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

const findingsOfZones = (schedules: readonly ScheduleStatus[], nowMs: number): readonly Finding[] => {
  const upcoming = schedules.filter(({ nextMs }) => nextMs !== undefined);
  return [...Map.groupBy(upcoming, ({ zone }) => zone)].flatMap(([zone, inZone]) => {
    const problem = outdatedRulesProblem(zone, nowMs);
    return problem === undefined ? [] : inZone.map(({ name }) => failed(`schedule ${name}: ${problem}`));
  });
};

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
  const schedules = (await ifAllowed(listSchedules(context, now()))) ?? [];
  return problemsOrOk(
    [...verdicts.flatMap(findingsOfPlan), ...findingsOfZones(schedules, now())],
    `none of the ${verdicts.length} stored plans that ${server.principal} can list would be refused today`,
  );
};
