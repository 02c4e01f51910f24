/** What a plan's own file says about publishing it, and which parameters it declares. Neither needs the plan to be compiled. */
import { nearestName } from '../../../lib/text/index.ts';
import type { ParameterValue, Parameters, PlanProblem } from '../model/index.ts';
import { isMap } from './parts.ts';
import type { YamlPart } from './parts.ts';
import { parsePlanFile } from './plan-reader.ts';
import type { PlanFile } from './plan-reader.ts';

export interface DeclaredParameter {
  readonly name: string;
  /** The type's source text, such as `Array[String]`. */
  readonly type: string;
  readonly description?: string;
  readonly default?: ParameterValue;
}

export interface PlanHeader {
  readonly problems: readonly PlanProblem[];
  readonly description?: string;
  readonly parameters: readonly DeclaredParameter[];
  /**
   * Absent if the file has no `publish`, or has `publish: false`. `fixed` has the parameter values that no request can change, and `nodes`
   * the selectors that limit the targets.
   */
  readonly publish?: { readonly fixed: Parameters; readonly nodes?: readonly string[] };
}

const declaredParameterOf = ([name, part]: readonly [string, YamlPart]): DeclaredParameter => {
  const description = part.field('description')?.text();
  const byDefault = part.field('default')?.parameterValue(/* isTyped */ true);
  return {
    name,
    type: part.field('type')?.text() ?? 'Any',
    ...(description !== undefined && { description }),
    ...(byDefault !== undefined && { default: byDefault }),
  };
};

const settingsOf = (part: YamlPart): PlanHeader['publish'] => {
  if (typeof part.value === 'boolean') return part.value ? { fixed: {} } : undefined;
  if (!isMap(part.value)) {
    part.reportProblem('must be true, or a map with nodes or fixed');
    return undefined;
  }
  part.reportUnknownKeys(['nodes', 'fixed']);
  const nodes = part.field('nodes')?.texts() ?? [];
  // A limit that was left empty by mistake must not mean all nodes.
  if (Object.hasOwn(part.value, 'nodes') && nodes.length === 0)
    part.reportProblem("nodes must list at least one selector: omit it to allow the plan's own targets");
  const fixed = part.field('fixed')?.fields() ?? [];
  return {
    fixed: Object.fromEntries(fixed.map(([name, field]) => [name, field.parameterValue() ?? null])),
    ...(nodes.length > 0 && { nodes }),
  };
};

/** Reports a keyword that resembles `publish`. With such a typo, publishing the directory would skip or withdraw the plan. */
const reportMisspelledPublish = (root: YamlPart): void => {
  const names = isMap(root.value) ? Object.keys(root.value) : [];
  const isPlan = names.includes('steps');
  if (!isPlan) return;
  const unrelatedNames = names.filter((name) => nearestName(name, ['publish']) === undefined);
  const allowedNames = ['publish', ...unrelatedNames];
  root.reportUnknownKeys(allowedNames);
};

const readPublishSettings = (root: YamlPart): PlanHeader['publish'] => {
  // `root.field('publish')` would ignore a `publish:` without a value, which must be reported.
  const section = new Map(root.fields()).get('publish');
  if (section !== undefined) return settingsOf(section);
  reportMisspelledPublish(root);
  return undefined;
};

export const readPlanHeader = (file: PlanFile): PlanHeader => {
  const problems: PlanProblem[] = [];
  const root = parsePlanFile(file, problems);
  if (root === undefined) return { problems, parameters: [] };
  const description = root.field('description')?.text();
  const parameters = (root.field('parameters')?.fields() ?? []).map(declaredParameterOf);
  const publish = readPublishSettings(root);
  return {
    problems,
    parameters,
    ...(description !== undefined && { description }),
    ...(publish !== undefined && { publish }),
  };
};
