/** The view for the frame around every page: the viewer's tabs, and the counts on them. */
import { principalDisplayName } from '../../../orchestration/waits/index.ts';
import {
  approvalKey,
  planRunKey,
  isBelowPlans,
  nodeRecordKey,
  publicationKey,
  puppetRunsPattern,
  rerunNodeKey,
  scheduleKey,
  turnPatterns,
} from '../../../protocol/keys/index.ts';
import { decodedName, overlaps, parsePattern, type KeyVerb } from '../../../protocol/scopes/index.ts';
import type { Area, ViewOf } from '../../models/index.ts';
import type { Rights } from '../actions/rights.ts';
import { openApprovals } from './approvals.ts';
import { attentionCount } from './incidents.ts';
import type { Snapshot } from './snapshot.ts';

/** Whether the viewer may use the verb on at least one key that matches the pattern. */
const isPartlyAllowed = ({ allowed: allowedPatternsOf }: Rights, verb: KeyVerb, pattern: string): boolean => {
  // While the policies are unknown, no tab is hidden for lack of a permission.
  if (allowedPatternsOf === undefined) return true;
  const parsed = parsePattern(pattern);
  if (!parsed.ok) return false;
  return allowedPatternsOf(verb).some((allowedPattern) => overlaps(allowedPattern, parsed.pattern));
};

/** The tabs in which the viewer has something to see or do. `plans` are the published plans that the viewer may start or follow. */
const areasOf = (rights: Rights): readonly Area[] => {
  const { allowed: allowedPatternsOf, may, plans = [], mayStart } = rights;
  const mayOnSomeKey = (verb: KeyVerb, ...patterns: readonly string[]): boolean =>
    patterns.some((pattern) => isPartlyAllowed(rights, verb, pattern));
  const arePoliciesUnknown = allowedPatternsOf === undefined;
  const hasHomePage = plans.length > 0;
  const seesNodes = mayOnSomeKey('subscribe', puppetRunsPattern, nodeRecordKey('*'));
  const seesCluster = arePoliciesUnknown || may('cluster.status');
  // Permission to list only a plan's records does not count, because those have pages of their own.
  const seesKeys = arePoliciesUnknown || allowedPatternsOf('list').some(({ text }) => !isBelowPlans(text));
  const isUsable: Readonly<Record<Area, boolean>> = {
    home: hasHomePage,
    // A viewer without a home page starts on the Incidents page, so always gets this tab.
    incidents: seesNodes || seesCluster || seesKeys || !hasHomePage,
    approvals: mayOnSomeKey('resolve', approvalKey('*', '*', '**')),
    runs: mayOnSomeKey('subscribe', planRunKey('*', '*')),
    // Starting a published plan needs a `start` rule, or the permissions to read the plan and to write a run directly.
    start:
      plans.some((plan) => mayStart?.(plan)) ||
      (mayOnSomeKey('resolve', planRunKey('*', '*')) && mayOnSomeKey('get', publicationKey('*'))),
    schedules: mayOnSomeKey('subscribe', scheduleKey('*')),
    turns: mayOnSomeKey('subscribe', ...turnPatterns()),
    nodes: seesNodes,
    reruns: seesNodes && mayOnSomeKey('list', rerunNodeKey('*')),
    keys: seesKeys,
    waits: seesKeys,
    cluster: seesCluster,
  };
  return (Object.keys(isUsable) as Area[]).filter((area) => isUsable[area]);
};

const orchestrationAreas = new Set<Area>([
  'approvals',
  'runs',
  'start',
  'schedules',
  'turns',
  'nodes',
  'reruns',
]);

/** A cluster without nodes is used only as a store, so the pages for orchestration, which are empty, come last. */
const inOrderOfUse = (areas: readonly Area[], { nodes }: Snapshot): readonly Area[] => {
  const isOnlyStore = areas.includes('nodes') && nodes.byName.size === 0;
  if (!isOnlyStore) return areas;
  return areas.toSorted((a, b) => Number(orchestrationAreas.has(a)) - Number(orchestrationAreas.has(b)));
};

const areasCache = new WeakMap<Rights, readonly Area[]>();

export const viewerView = (snapshot: Snapshot, principal: string, rights: Rights): ViewOf<'viewer'> => {
  const areas = areasCache.get(rights) ?? areasOf(rights);
  areasCache.set(rights, areas);
  return {
    kind: 'viewer',
    name: decodedName(principalDisplayName(principal)),
    areas: inOrderOfUse(areas, snapshot),
    plans: rights.plans ?? [],
    startable: (rights.plans ?? []).filter((plan) => rights.mayStart?.(plan)),
    incidents: attentionCount(snapshot),
    approvals: openApprovals(snapshot).filter(({ mayApprove }) => mayApprove).length,
  };
};
