/** The order of resources in a catalog: by containment, by explicit relationships, and by file paths. */
import type { parseJson } from '../../../protocol/index.ts';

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

export class CatalogOrder {
  readonly #successors = new Map<string, string[]>();

  /** `edges` are pairs of a container and a resource inside it. */
  constructor(resources: readonly CatalogResource[], edges: readonly (readonly [string, string])[]) {
    const files = new Map<string, string>();
    for (const { type, title, name } of resources)
      if (type === 'File') files.set(withoutTrailingSlash(title), name);
    for (const [container, name] of edges) {
      this.#addEdge(beginOf(container), beginOf(name));
      this.#addEdge(endOf(name), endOf(container));
    }
    for (const resource of resources) {
      const { name, parameters } = resource;
      this.#addEdge(beginOf(name), endOf(name));
      for (const metaparameter of ['before', 'notify'])
        for (const later of namesIn(parameters.get(metaparameter))) this.#precede(name, later);
      for (const metaparameter of ['require', 'subscribe'])
        for (const earlier of namesIn(parameters.get(metaparameter))) this.#precede(earlier, name);
      const file = autorequiredFile(resource, files);
      if (file !== undefined) this.#precede(file, name);
    }
  }

  #addEdge(earlier: string, later: string): void {
    const successors = this.#successors.get(earlier);
    if (successors === undefined) this.#successors.set(earlier, [later]);
    else successors.push(later);
  }

  #precede(earlier: string, later: string): void {
    this.#addEdge(endOf(earlier), beginOf(later));
  }

  /** The resource itself, and all resources that are applied only after it. */
  successorsOf(name: string): ReadonlySet<string> {
    const seen = new Set([endOf(name)]);
    // A breadth-first search: the loop also visits the points that it adds to the set.
    for (const point of seen) for (const later of this.#successors.get(point) ?? []) seen.add(later);
    return new Set(
      [...seen].filter((point) => point.startsWith(endPrefix)).map((point) => point.slice(endPrefix.length)),
    );
  }
}
