/** Random Puppet runs, collections and queries. They share a few names and values, so that many queries have changing answers. */
import * as fc from 'fast-check';
import type { PlayedRun } from '../../../support/played-runs.ts';

const { constantFrom: among, oneof, tuple } = fc;

const node = among('p1', 'p2', 'p3', 'p4');
const scalar = among<unknown>('a', 'A', 'b', '1', 1, 2, true, 'true', 'p1', 'p2');
const value = oneof(
  { weight: 5, arbitrary: scalar },
  { weight: 1, arbitrary: among<unknown>(['a'], [1, 'b'], { x: 'a' }, null) },
);
const [type, title, tag] = [
  among('Member', 'Fw::Rule', 'Class'),
  among('A', 'a', 'B'),
  among('web', 'db', 'p1'),
];
const environment = among('production', 'production', 'feature');
const someOf = <T>(fields: Record<string, fc.Arbitrary<T>>): fc.Arbitrary<object> =>
  fc.record(fields, { requiredKeys: [] });

const resource = fc.record({
  type,
  title,
  exported: fc.boolean(),
  tags: fc.uniqueArray(tag, { maxLength: 2 }),
  parameters: someOf({ port: value, peer: value }),
  line: among(1, 2),
});

const runFields = {
  environment,
  noop: fc.boolean(),
  status: among('changed', 'failed' as const),
  facts: someOf<unknown>({
    role: value,
    rack: value,
    os: someOf({ family: value, 'a.b': scalar }),
    trusted: someOf({ role: scalar }),
  }),
  resources: fc.uniqueArray(resource, { maxLength: 5, selector: (one) => `${one.type} ${one.title}` }),
};

/** Each step changes some aspects of a node, and submits one part of a run, or deactivates it. */
export const steps = fc.record({
  node,
  change: fc.record(runFields, { requiredKeys: [] }) as fc.Arbitrary<PlayedRun>,
  action: among('facts', 'facts', 'catalog', 'catalog', 'report', 'all', 'all', 'deactivate' as const),
});

const literal = (given: fc.Arbitrary<unknown>): fc.Arbitrary<string> =>
  given.map((one) => JSON.stringify(one));
const joined = (...parts: readonly (string | fc.Arbitrary<string>)[]): fc.Arbitrary<string> =>
  tuple(...parts.map((part) => (typeof part === 'string' ? fc.constant(part) : part))).map((texts) =>
    texts.join(''),
  );

const comparison = (field: fc.Arbitrary<string>): fc.Arbitrary<string> =>
  oneof(
    joined(field, among(' = ', ' = ', ' = ', ' != '), literal(scalar)),
    joined(field, among(' ~ "^a"', ' > 1', ' is null', ' in ["a", "b"]', ' in [1, 2]')),
  );
const ofNode = oneof(
  joined('certname = ', literal(node)),
  among('certname ~ "[12]$"', 'certname in ["p1", "p3"]'),
);
const inEnvironment = joined('environment = ', literal(environment));
const factPath = among(
  'facts.role',
  'facts.rack',
  'facts.os.family',
  'facts.os."a.b"',
  'facts.rack[0]',
  'facts.role.x',
  'trusted.role',
);
const factName = joined('name = ', literal(among('role', 'rack', 'os')));

const entities = {
  nodes: {
    columns: [
      '[certname]',
      '',
      '[certname, catalog_environment]',
      '[count()]',
      '[certname, latest_report_status]',
    ],
    test: oneof(
      ofNode,
      among(
        'latest_report_status = "failed"',
        'facts_environment = "feature"',
        'node_state = "inactive"',
        'node_state = "any"',
      ),
    ),
  },
  inventory: {
    columns: ['[certname]', '[certname]', '', '[certname, facts.os]', '[facts.role]', '[count()]'],
    test: oneof(comparison(factPath), comparison(factPath), ofNode, inEnvironment),
  },
  facts: {
    columns: ['[certname]', '', '[value]', '[certname, value]'],
    test: oneof(factName, comparison(fc.constant('value')), ofNode),
  },
  fact_contents: {
    columns: ['[certname]', '', '[certname, path]'],
    test: oneof(
      factName,
      among('path = ["os", "family"]', 'path ~> ["r.*"]'),
      comparison(fc.constant('value')),
    ),
  },
  resources: {
    columns: [
      '[certname]',
      '[certname]',
      '',
      '[certname, title, tags]',
      '[parameters]',
      '[certname, parameters.port]',
      '[count()]',
    ],
    test: oneof(
      joined('type = ', literal(type)),
      joined('title = ', literal(title)),
      joined(among('tag = ', 'tags = '), literal(oneof(tag, fc.constant('Web')))),
      comparison(among('parameters.port', 'parameters.peer')),
      among('exported = true', 'exported = false', 'line = 2'),
      inEnvironment,
      ofNode,
    ),
  },
};
type EntityName = keyof typeof entities;

const subquery = oneof(
  ...(['inventory', 'facts', 'resources', 'nodes'] as const).map((name) =>
    joined(`certname in ${name}[certname] { `, entities[name].test, ' }'),
  ),
  joined('resources { ', entities.resources.test, ' }'),
);

const conditionOn = (name: EntityName): fc.Arbitrary<string> => {
  const test = oneof({ weight: 4, arbitrary: entities[name].test }, { weight: 1, arbitrary: subquery });
  const part = oneof(
    { weight: 4, arbitrary: test },
    joined('!(', test, ')'),
    joined('(', test, ' or ', test, ')'),
  );
  return oneof(part, joined(part, ' and ', part));
};

const pql = oneof(
  ...(Object.keys(entities) as EntityName[]).map((name) =>
    joined(name, among(...entities[name].columns), ' { ', conditionOn(name), ' }'),
  ),
);

/** Forms that the random ones lack: joins across nodes, grouping, paging, other entities, and arrays instead of PQL. */
export const unusualQueries: readonly unknown[] = [
  'resources[certname, title] { title in resources[title] { tag = "web" and certname = "p1" } }',
  'resources[type, count()] { exported = true group by type }',
  'inventory[certname] { facts.role is not null order by certname limit 1 }',
  'reports[certname, status] { latest_report? = true }',
  'catalogs[certname, environment] {}',
  'environments {}',
  ['from', 'nodes', ['extract', 'certname', ['=', ['fact', 'role'], 'a']]],
  ['from', 'resources', ['=', ['parameter', 'port'], 1]],
  ['from', 'facts', ['in', 'certname', ['extract', 'certname', ['select_resources', ['=', 'tag', 'db']]]]],
];

const filterTest = oneof(
  tuple(fc.constant('tag'), among('==', '==', '!='), oneof(tag, fc.constant('Web'))),
  tuple(fc.constant('title'), among('==', '!='), title),
  tuple(among('port', 'peer'), among('==', '==', '!='), scalar),
);
const filter = oneof(
  fc.constant(null),
  filterTest,
  filterTest,
  tuple(filterTest, among('and', 'or'), filterTest),
);

/** As the compiler records them. */
export const questions: fc.Arbitrary<object> = oneof(
  { weight: 3, arbitrary: fc.record({ query: pql }) },
  { weight: 1, arbitrary: fc.record({ type, filter }) },
);
