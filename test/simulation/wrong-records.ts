/**
 * The disks of running servers lose single records, or bring back earlier versions of them, as LevelDB does when it compacts a damaged
 * table. No other server may get that state, and the server itself must not start with it.
 */
import type { Fault, Plan, Target } from './plan.ts';
import { Random } from './random.ts';

const suitableThemes: ReadonlySet<Plan['theme']> = new Set<Plan['theme']>([
  undefined,
  'member-changes',
  'old-disk-copies',
  'snapshot-races',
]);

/** Most runs check their disks often, so that a false alarm shows. Some of them also get wrong records. */
export const withWrongRecords = (plan: Plan): Plan => {
  const random = new Random(plan.seed, 'wrong records');
  if (random.chance(0.3)) return plan;
  const checked = { ...plan, diskCheckEveryMs: random.pick([700, 3000, 8000]) };
  if (plan.servers.length < 3 || !suitableThemes.has(plan.theme)) return checked;
  const atMs = 3 * plan.electionTimeoutMs + random.whole(0, 1000);
  const forMs = random.whole(200, 2000);
  const target = random.pick<Target>(['leader', 'leader', 'leader', 'follower']);
  const damagedMs = atMs + forMs;
  const crash = { kind: 'crash', silent: false, keepSome: true } as const;
  const faults: Fault[] = [
    // Several attempts, because there may be no such record, or no server to spare yet.
    ...[0, 100, 700].map((laterMs): Fault => ({
      atMs: atMs + laterMs,
      kind: 'wrong_record',
      target,
      forMs,
      salt: random.whole(0, 1_000_000),
    })),
    // This follower needs a snapshot soon after the damage.
    { ...crash, atMs: atMs + 1, target: 'follower', downMs: forMs + random.whole(0, 300) },
  ];
  if (random.chance(0.6))
    faults.push({ ...crash, atMs: damagedMs + random.whole(300, 3000), target: 'damaged', downMs: 200 });
  if (random.chance(0.5)) {
    const replacement = { kind: 'replace_member', target: 'damaged', how: 'in_place' } as const;
    faults.push({ ...replacement, atMs: damagedMs + 3000, startAfterMs: 100 });
  }
  return {
    ...checked,
    durationMs: Math.max(plan.durationMs, damagedMs + 4000),
    logRetainBytes: 500,
    // The state is compared after each entry, so it must be small.
    valueBytesMax: Math.min(plan.valueBytesMax, 100),
    comparesEachState: true,
    faults: [...plan.faults, ...faults].sort((one, other) => one.atMs - other.atMs),
  };
};
