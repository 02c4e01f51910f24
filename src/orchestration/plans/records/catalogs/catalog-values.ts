/** Finds what a catalog waits for and what it publishes, in the output of `puppet catalog compile --render-as rich_data_json`. */
import { errorMessage, isList } from '../../../../lib/values/index.ts';
import type { WaitLocation, Wait } from '../../../../protocol/waiting/index.ts';
import { parseJson } from '../../../../protocol/index.ts';
import { keyProblem, parsePattern } from '../../../../protocol/scopes/index.ts';
import { CatalogOrder, type CatalogResource, type JsonObject, type JsonValue } from './catalog-order.ts';
import type { CatalogValues } from '../../model/index.ts';

export type ReadCatalog =
  | { readonly ok: true; readonly node: string; readonly values: CatalogValues }
  | { readonly ok: false; readonly problem: string };

/** Larger catalogs are refused by most Puppet servers, too. */
const limits = { depthMax: 200, valuesMax: 5_000_000 };

const isObject = (value: JsonValue | undefined): value is JsonObject => value instanceof Map;
const isText = (value: JsonValue | undefined): value is string => typeof value === 'string';

export const readCatalog = (text: string): ReadCatalog => {
  let json: JsonValue;
  try {
    json = parseJson(text, limits);
  } catch (error) {
    return { ok: false, problem: `it is not JSON: ${errorMessage(error)}` };
  }
  const resources = isObject(json) ? json.get('resources') : undefined;
  const node = isObject(json) ? json.get('name') : undefined;
  if (!isObject(json) || !isList(resources) || !isText(node))
    return { ok: false, problem: 'it is not a catalog: it has no "name" or no "resources"' };
  const edges = json.get('edges');
  return {
    ok: true,
    node,
    values: valuesOf(resources.flatMap(resourceOf), isList(edges) ? edges.flatMap(edgeOf) : []),
  };
};

const resourceOf = (json: JsonValue): CatalogResource[] => {
  if (!isObject(json)) return [];
  const type = json.get('type');
  const title = json.get('title');
  const parameters = json.get('parameters');
  const file = json.get('file');
  const line = json.get('line');
  if (!isText(type) || !isText(title)) return [];
  return [
    {
      name: `${type}[${title}]`,
      type,
      title,
      parameters: isObject(parameters) ? parameters : new Map<string, JsonValue>(),
      ...(isText(file) && { file }),
      ...(typeof line === 'number' && { line }),
    },
  ];
};

const edgeOf = (json: JsonValue): [string, string][] => {
  if (!isObject(json)) return [];
  const source = json.get('source');
  const target = json.get('target');
  return isText(source) && isText(target) ? [[source, target]] : [];
};

interface DeferredCall {
  readonly name: string;
  readonly arguments: readonly JsonValue[];
}

/** Finds calls such as `{ "__ptype": "Deferred", "name": "futurestore::await", "arguments": ["a/b"] }` anywhere in a value. */
function* callsIn(value: JsonValue): Generator<DeferredCall> {
  if (isList(value)) for (const part of value) yield* callsIn(part);
  if (!isObject(value)) return;
  const name = value.get('name');
  const callArguments = value.get('arguments');
  if (value.get('__ptype') === 'Deferred' && isText(name) && name.startsWith('futurestore::'))
    yield { name, arguments: isList(callArguments) ? callArguments : [] };
  for (const part of value.values()) yield* callsIn(part);
}

/** The option `at_least`, if it is a positive integer. */
const atLeastOf = (options: JsonObject | undefined): number | undefined => {
  const atLeast = Number(options?.get('at_least') ?? 0);
  return Number.isSafeInteger(atLeast) && atLeast > 0 ? atLeast : undefined;
};

/** 'unknown': a key or pattern is invalid, or is computed only when the catalog is applied. */
type WaitOrUnknown = Wait | 'unknown';

/** A `sets` wait ends when `atLeast` sets (default: one) have all their values: "a and b" is `[[a, b]]`, and "a or b" is `[[a], [b]]`. */
const waitForKeys = (
  keyOrKeys: JsonValue | undefined,
  options: JsonObject | undefined,
  location: WaitLocation,
): WaitOrUnknown => {
  const items = isList(keyOrKeys) ? keyOrKeys : [keyOrKeys];
  const validKeys = items.filter(isText).filter((key) => keyProblem(key) === undefined);
  if (validKeys.length < items.length || validKeys.length === 0) return 'unknown';
  const atLeast = options?.get('any') === true ? 1 : atLeastOf(options);
  if (atLeast === undefined) return { kind: 'sets', sets: [validKeys], ...location };
  return { kind: 'sets', sets: validKeys.map((key) => [key]), atLeast, ...location };
};

const waitForPattern = (
  pattern: JsonValue | undefined,
  options: JsonObject | undefined,
  location: WaitLocation,
): WaitOrUnknown => {
  if (!isText(pattern) || !parsePattern(pattern).ok) return 'unknown';
  return { kind: 'pattern', pattern, atLeast: atLeastOf(options) ?? 1, ...location };
};

const locationOf = ({ name, file, line }: CatalogResource): WaitLocation => ({
  what: name,
  ...(file !== undefined && { file }),
  ...(line !== undefined && { line }),
});

function* waitsOf(resource: CatalogResource): Generator<WaitOrUnknown> {
  const { type, title, parameters } = resource;
  const location = locationOf(resource);
  if (type === 'Futurestore_wait') yield waitForKeys(parameters.get('keys') ?? title, parameters, location);
  for (const call of callsIn(parameters)) {
    const [target, optionsArgument] = call.arguments;
    const options = isObject(optionsArgument) ? optionsArgument : undefined;
    // A call with a default can continue without the value.
    if (options?.has('default') === true) continue;
    if (call.name === 'futurestore::await') yield waitForKeys(target, options, location);
    if (call.name === 'futurestore::list') yield waitForPattern(target, options, location);
  }
}

function* keysPublishedBy({ type, title, parameters }: CatalogResource): Generator<string> {
  for (const call of callsIn(parameters)) {
    const [declaredKey] = call.arguments;
    if (call.name === 'futurestore::declare' && isText(declaredKey)) yield declaredKey;
  }
  const ensure = parameters.get('ensure');
  if (type === 'Futurestore_value' && ensure !== 'rejected' && ensure !== 'absent') {
    const key = parameters.get('key') ?? title;
    if (isText(key)) yield key;
  }
}

/** A concat file is built from its fragments, so it waits for their values without being ordered after them. */
const readersOf = (
  { type, parameters }: CatalogResource,
  resources: readonly CatalogResource[],
): CatalogResource[] => {
  if (type !== 'Concat_fragment') return [];
  const [target, tag] = [parameters.get('target'), parameters.get('tag')];
  return resources.filter(
    (file) =>
      file.type === 'Concat_file' &&
      ((isText(target) && [file.title, file.parameters.get('path')].includes(target)) ||
        (isText(tag) && [file.parameters.get('tag')].flat().includes(tag))),
  );
};

/** Collects each resource's waits and published keys, and works out which waits must be satisfied before each key is published. */
const valuesOf = (
  resources: readonly CatalogResource[],
  edges: readonly (readonly [string, string])[],
): CatalogValues => {
  const resourceOrder = new CatalogOrder(resources, edges);
  const waits: Wait[] = [];
  const unknown: WaitLocation[] = [];
  /** By resource name: the waits that block the resource, as indexes in `waits`. */
  const blockingWaits = new Map<string, number[]>();
  for (const resource of resources) {
    const resourceWaits = [...waitsOf(resource)];
    if (resourceWaits.length === 0) continue;
    if (resourceWaits.includes('unknown')) unknown.push(locationOf(resource));
    // This includes the waiting resource itself.
    const blockedResources = new Set(
      [resource, ...readersOf(resource, resources)].flatMap(({ name }) => [
        ...resourceOrder.successorsOf(name),
      ]),
    );
    for (const wait of resourceWaits) {
      if (wait === 'unknown') continue;
      const waitIndex = waits.length;
      waits.push(wait);
      for (const name of blockedResources)
        blockingWaits.set(name, [...(blockingWaits.get(name) ?? []), waitIndex]);
    }
  }
  const publishedKeys = resources.flatMap((resource) => {
    const after = blockingWaits.get(resource.name) ?? [];
    return Array.from(keysPublishedBy(resource), (key) => ({ key, ...locationOf(resource), after }));
  });
  return { waits, owes: publishedKeys, unknown };
};
