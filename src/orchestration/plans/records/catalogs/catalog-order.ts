/** The order of resources in a catalog: by containment, by explicit relationships, by file paths, and by manifest order behind a wait. */
import type { parseJson } from '../../../../protocol/index.ts';

export type JsonValue = ReturnType<typeof parseJson>;
export type JsonObject = Extract<JsonValue, ReadonlyMap<string, JsonValue>>;

export interface CatalogResource {
  /** As Puppet writes it: `File[/etc/app]`. */
  readonly name: string;
  readonly type: string;
  readonly title: string;
  readonly parameters: JsonObject;
  readonly file?: string;
  readonly line?: number;
}

const namesIn = (value: JsonValue | undefined): string[] => {
  if (typeof value === 'string') return [value];
  return Array.isArray(value) ? value.flatMap(namesIn) : [];
};

/** The names of the File resources, by their path without a trailing slash. */
type FilesByPath = ReadonlyMap<string, string>;

const withoutTrailingSlash = (path: string): string => path.replace(/(?<=.)\/$/, '');

/** The File resource of the nearest directory above `path` that has one. */
const nearestManagedParent = (path: string, files: FilesByPath): string | undefined => {
  for (let end = path.lastIndexOf('/'); end > 0; end = path.lastIndexOf('/', end - 1)) {
    const parent = files.get(path.slice(0, end));
    if (parent !== undefined) return parent;
  }
  return undefined;
};

/** The File resource that Puppet automatically applies first: a file's directory, or the source of a `futurestore_value`. */
const autorequiredFile = (
  { type, title, parameters }: CatalogResource,
  files: FilesByPath,
): string | undefined => {
  if (type === 'File') return nearestManagedParent(title, files);
  const source = parameters.get('source');
  if (type === 'Futurestore_value' && typeof source === 'string') return files.get(source);
  return undefined;
};

/** The order is a graph with two points per resource, its begin and its end, so that a class can enclose its resources. */
const beginOf = (name: string): string => `begin ${name}`;
const endPrefix = 'end ';
const endOf = (name: string): string => endPrefix + name;

const append = (lists: Map<string, string[]>, key: string, item: string): void => {
  const list = lists.get(key);
  if (list === undefined) lists.set(key, [item]);
  else list.push(item);
};

/** Whether the resource stays behind an earlier wait in its container. The module's `manifest_order.rb` has the rule. */
const keepsManifestOrder = ({ type, parameters }: CatalogResource, hasPrerequisite: boolean): boolean => {
  if (type !== 'Futurestore_value') return type === 'Service' || type === 'Exec';
  const first = parameters.get('publish_first');
  return !hasPrerequisite && first !== true && first !== 'true' && first !== 'yes';
};

const relayService = 'Service[futurestore-relay]';

export class CatalogOrder {
  readonly #successors = new Map<string, string[]>();
  readonly #positions = new Map<string, number>();
  readonly #containers = new Map<string, string[]>();
  /** By container: its resources that keep manifest order. */
  readonly #orderedContents = new Map<string, string[]>();
  readonly #dependents = new Map<string, ReadonlySet<string>>();

  /** `edges` are pairs of a container and a resource inside it. */
  constructor(resources: readonly CatalogResource[], edges: readonly (readonly [string, string])[]) {
    const files = new Map<string, string>();
    for (const { type, title, name } of resources)
      if (type === 'File') files.set(withoutTrailingSlash(title), name);
    for (const [container, name] of edges) {
      this.#addEdge(beginOf(container), beginOf(name));
      this.#addEdge(endOf(name), endOf(container));
      append(this.#containers, name, container);
    }
    const withPrerequisite = new Set<string>();
    const relate = (earlier: string, later: string): void => {
      this.#precede(earlier, later);
      withPrerequisite.add(later);
    };
    for (const resource of resources) {
      const { name, parameters } = resource;
      this.#addEdge(beginOf(name), endOf(name));
      for (const metaparameter of ['before', 'notify'])
        for (const later of namesIn(parameters.get(metaparameter))) relate(name, later);
      for (const metaparameter of ['require', 'subscribe'])
        for (const earlier of namesIn(parameters.get(metaparameter))) relate(earlier, name);
      const file = autorequiredFile(resource, files);
      if (file !== undefined) this.#precede(file, name);
    }
    const checks = new Set(
      resources.flatMap(({ type, parameters }) =>
        type === 'Futurestore_turn' ? namesIn(parameters.get('until')) : [],
      ),
    );
    for (const [position, resource] of resources.entries()) {
      const { name } = resource;
      this.#positions.set(name, position);
      if (!keepsManifestOrder(resource, withPrerequisite.has(name)) || this.#isWithin(name, checks)) continue;
      for (const container of this.#containers.get(name) ?? [])
        append(this.#orderedContents, container, name);
    }
  }

  #addEdge(earlier: string, later: string): void {
    append(this.#successors, earlier, later);
  }

  #precede(earlier: string, later: string): void {
    this.#addEdge(endOf(earlier), beginOf(later));
  }

  #isWithin(name: string, outer: ReadonlySet<string>): boolean {
    const enclosing = new Set([name]);
    for (const one of enclosing) {
      if (outer.has(one)) return true;
      for (const container of this.#containers.get(one) ?? []) enclosing.add(container);
    }
    return false;
  }

  /** The resource itself, and all resources that are applied only after it if it waits. */
  successorsOf(name: string): ReadonlySet<string> {
    /** By container: the resources that keep manifest order, and are not held yet. */
    const unheld = new Map(this.#orderedContents);
    return this.#reach(name, (delayed) =>
      (this.#containers.get(delayed) ?? []).flatMap((container) => {
        const [held, rest]: [string[], string[]] = [[], []];
        for (const one of unheld.get(container) ?? [])
          (this.#staysBehind(one, delayed, name) ? held : rest).push(one);
        unheld.set(container, rest);
        return held;
      }),
    );
  }

  /** The manifest's relationships win over its order, and no wait ends without the relay. */
  #staysBehind(name: string, delayed: string, waiting: string): boolean {
    if ((this.#positions.get(name) ?? 0) <= (this.#positions.get(delayed) ?? Infinity)) return false;
    const dependents = this.#dependents.get(name) ?? this.#reach(name, () => []);
    this.#dependents.set(name, dependents);
    return !dependents.has(delayed) && !dependents.has(waiting) && !dependents.has(relayService);
  }

  #reach(name: string, heldBy: (delayed: string) => readonly string[]): ReadonlySet<string> {
    const seen = new Set([endOf(name)]);
    const reached = new Set<string>();
    // A breadth-first search: the loop also visits the points that it adds to the set.
    for (const point of seen) {
      for (const later of this.#successors.get(point) ?? []) seen.add(later);
      if (!point.startsWith(endPrefix)) continue;
      const resource = point.slice(endPrefix.length);
      reached.add(resource);
      for (const held of heldBy(resource)) seen.add(endOf(held));
    }
    return reached;
  }
}
