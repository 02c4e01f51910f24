/**
 * The policy rules for published plans. `follow: PLAN` lets a principal read the plan's runs, and `start: PLAN` also lets it request them.
 *
 * Both are compiled to ordinary allow rules, except for reading the runs' orders. An order's key has the plan's name only inside the run
 * id, and no pattern can match a part of a segment. So the compiled rule lists its plans in `follows`, and the permission check compares
 * them with `planOfOrders`.
 */
import type { KeyVerb, RuleDocument } from './document.ts';
import { parsePattern, type Pattern } from './patterns.ts';
import type { Principal } from './scope.ts';
import type { ReportPolicyProblem, RuleBody } from './compiled-rule.ts';

/** The size limit for a request to run a published plan. */
export const requestBytesMax = 16 * 1024;

/** The name becomes part of run ids, so it must be short, and contain neither `@` nor `~`, which are separators there. */
export const isPublishableName = (name: string): boolean => /^[A-Za-z0-9][\w.-]{0,63}$/.test(name);

/** The runs of a published plan have ids such as `20261220-0731-k3f9x2@deploy`. Undefined for all other ids. */
export const planOfRunId = (id: string): string | undefined => {
  const plan = /^\d{8}-\d{4}-[0-9a-z]{6}@(.+)$/.exec(id)?.[1];
  return plan !== undefined && isPublishableName(plan) ? plan : undefined;
};

const readVerbs: ReadonlySet<KeyVerb> = new Set(['get', 'await', 'list', 'subscribe']);

/** Captures RUN in `nodes/NODE/orders/RUN/…`. */
const runInOrderKey = /^nodes\/[^/]+\/orders\/([^/]+)\/./;

/** For a read of the orders of a published plan's run: the plan's name. Undefined for other verbs and keys. */
export const planOfOrders = (verb: KeyVerb, keyOrPattern: string): string | undefined => {
  if (!readVerbs.has(verb)) return undefined;
  const run = runInOrderKey.exec(keyOrPattern)?.[1];
  return run === undefined ? undefined : planOfRunId(run);
};

/** The variables that every principal has. No variable of a realm can have these names. */
export const builtInVariables = ({ realm, name }: Principal): Readonly<Record<string, string>> => ({
  'principal.realm': realm,
  'principal.name': name,
});

export const builtInVariableNames: readonly string[] = Object.keys(builtInVariables({ realm: '', name: '' }));

/** Parses a pattern, and renames its `${realm}` and `${name}` to the built-in variables, whose dotted names the parser would refuse. */
const patternOf = (text: string): Pattern => {
  const parsed = parsePattern(text, { variables: true });
  if (!parsed.ok) throw new Error(`The pattern ${text} of a start rule ${parsed.problem}`);
  return {
    ...parsed.pattern,
    segments: parsed.pattern.segments.map((segment) =>
      segment.kind === 'variable' ? { ...segment, name: `principal.${segment.name}` } : segment,
    ),
  };
};

/** The plans that the rule names. Reports invalid names, and any other setting in the rule. */
const checkedPlanNames = (
  place: string,
  rule: RuleDocument,
  kind: 'start' | 'follow',
  report: ReportPolicyProblem,
): readonly string[] => {
  for (const setting of Object.keys(rule))
    if (setting !== kind) report(`${place}.${setting}`, `must be omitted: a ${kind} rule only names plans`);
  const nameOrNames = rule[kind];
  const names = nameOrNames === undefined ? [] : [nameOrNames].flat();
  if (names.length === 0) report(`${place}.${kind}`, 'must list at least one plan');
  for (const name of names.filter((one) => !isPublishableName(one)))
    report(`${place}.${kind}`, `'${name}' is not the name of a plan: list each plan, without wildcards`);
  return names.filter(isPublishableName);
};

/** Compiles a `start` or `follow` rule. `place` is its path in the document, such as `policies.deployer[0]`. */
export const compileStartRule = (
  place: string,
  rule: RuleDocument,
  report: ReportPolicyProblem,
): readonly RuleBody[] => {
  const kind = rule.start === undefined ? 'follow' : 'start';
  const plans = checkedPlanNames(place, rule, kind, report);
  // A principal requests a run by resolving a key under its own realm and name.
  const ownRequestPatterns = plans.map((plan) => patternOf(`plans/${plan}/requests/\${realm}/\${name}/*`));
  const planAndRunPatterns = plans.flatMap((plan) =>
    [`plans/${plan}/published`, `plans/${plan}/runs/**`].map(patternOf),
  );
  const allow = {
    effect: 'allow',
    clusterVerbs: new Set<never>(),
    valueBytesMax: requestBytesMax,
    ttlMaxMs: Number.POSITIVE_INFINITY,
    limits: {},
  } as const;
  if (kind === 'follow')
    return [{ ...allow, keyVerbs: readVerbs, patterns: planAndRunPatterns, follows: plans }];
  return [
    {
      ...allow,
      keyVerbs: readVerbs,
      patterns: [...planAndRunPatterns, ...ownRequestPatterns],
      starts: plans,
      follows: plans,
    },
    { ...allow, keyVerbs: new Set(['resolve', 'delete']), patterns: ownRequestPatterns },
  ];
};
