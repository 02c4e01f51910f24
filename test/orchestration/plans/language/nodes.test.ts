import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import {
  nodesWithoutCluster,
  selectNodes,
  type SelectorData,
} from '../../../../src/orchestration/plans/language/index.ts';
import { publishedFacts, type KnownNode } from '../../../../src/orchestration/plans/model/index.ts';

const node = (
  name: string,
  variables: Readonly<Record<string, string>>,
  facts?: Readonly<Record<string, string>>,
): KnownNode => ({
  name,
  nodeRecord: {
    version: '1',
    takes: ['apply'],
    variables,
    start: 's',
    ...(facts !== undefined && { facts }),
  },
});
const debian = { 'os.family': 'Debian', 'os.release.major': '12' };
const redHat = { 'os.family': 'RedHat', 'os.release.major': '9' };

const nodes: readonly KnownNode[] = [
  node('web1', { role: 'web' }, redHat),
  node('web2', { role: 'web' }, debian),
  node('web10', { role: 'web server' }, redHat),
  node('db1', { role: 'db', department: 'Research and Development' }, redHat),
  // Its relay is of an older release.
  node('db2', { role: 'db', group: 'blue' }),
  { name: 'mon1' },
];
const further: SelectorData = {
  groups: new Map([
    ['canary', ['web1, db1']],
    ['old', ['web1', 'gone1', 'role=gone']],
    ['webs', ['web*', 'group=canary and not role=db']],
    ['empty', ['gone1']],
    ['spared', ['web*', 'not web2']],
    ['round', ['db1', 'group=trip']],
    ['trip', ['group=round']],
    ['broken', ['group=deleted']],
  ]),
  classes: new Map([
    ['web1', ['profile::web', 'profile::web::tls']],
    ['web2', ['profile::web']],
    ['gone1', ['profile::gone']],
  ]),
  answers: new Map<string, readonly string[] | string>([
    ['inventory[certname] { facts.os.family = "RedHat" }', ['web1', 'db1']],
    ['nodes[certname] { x }', 'PQL parse error'],
    ['nodes[certname] { certname = "x" }', []],
  ]),
  files: new Map([
    ['nodes.txt', ['web2', 'role=db']],
    ['itself', ['@itself']],
    ['repair.txt', ['not web2']],
    ['webs.txt', ['web*', 'not web2']],
    ['empty.txt', []],
  ]),
};

const selected = (...specs: readonly string[]): readonly string[] => {
  const found = selectNodes(specs, nodes, further);
  return found.ok ? found.nodes : found.problems;
};

describe('chooses', () => {
  test.each([
    // As every release has read it.
    ['web1', ['web1']],
    ['web*', ['web1', 'web2', 'web10']],
    ['*', ['db1', 'db2', 'mon1', 'web1', 'web2', 'web10']],
    ['role=web', ['web1', 'web2']],
    ['role=web*', ['web1', 'web2', 'web10']],
    ['role=web server', ['web10']],
    [' db2 ,, web1,', ['db2', 'web1']],
    ['web1, web*', ['web1', 'web2', 'web10']],
    ['department=Research and Development', ['db1']],
    ['group=blue', ['db2']],
    // Facts, classes and groups.
    ['facts.os.family=RedHat', ['db1', 'web1', 'web10']],
    ['facts.os.family = RedHat and role=web', ['web1']],
    ['class=profile::web', ['web1', 'web2']],
    ['class=::Profile::Web::*', ['web1']],
    ['group=canary', ['db1', 'web1']],
    ['group=webs', ['web1', 'web2', 'web10']],
    ['group=old', ['web1']],
    // Words between them.
    ['db1 or web1', ['db1', 'web1']],
    ['mon1, db1 or web1 and role=web', ['mon1', 'db1', 'web1']],
    ['(db1 or web1) and role=web', ['web1']],
    ['(db1, web1) AND NOT role=web', ['db1']],
    ['* and not (role=db or role=web*)', ['mon1']],
    ['role!=db and facts.os.family!=RedHat', ['web2']],
    ['"web1" or role="web server"', ['web1', 'web10']],
    ["role='web server'", ['web10']],
    // Files, in their own order.
    ['@nodes.txt', ['web2', 'db1', 'db2']],
    ['@nodes.txt and not db1', ['db2', 'web2']],
    // PuppetDB's own language. The names are all that is asked for.
    ['inventory { facts.os.family = "RedHat" } and role=web', ['web1']],
    ['inventory[certname] { facts.os.family = "RedHat" }', ['db1', 'web1']],
  ])('%s', (text, expected) => {
    expect(selected(text)).toEqual(expected);
  });

  test('each node once, in the order of the terms', () => {
    expect(selected('mon1', 'web*', 'web2', 'db1')).toEqual(['mon1', 'web1', 'web2', 'web10', 'db1']);
  });
});

describe('explains what is wrong with', () => {
  test.each([
    ['', 'no nodes were given: name at least one, or * for all'],
    ['class=profile::wep', 'no node has the class profile::wep: did you mean profile::web?'],
    ['group=canray', 'there is no group canray: did you mean canary?'],
    ['group=empty', 'the group empty has no nodes now: futurestore group show empty explains why'],
    [
      'group=broken',
      'there is no group deleted: known names are canary, old, webs, empty, spared, round, trip, broken',
    ],
    [
      'group=round',
      'the group round, which contains trip, which contains round: a group cannot contain itself',
    ],
    ['@itself', '"@itself" cannot be used inside a group or another file'],
    ['nodes { x }', 'PQL parse error'],
    ['nodes { certname = "x" }', 'PuppetDB returned no nodes for "nodes[certname] { certname = \\"x\\" }"'],
    ['nodes { a = "}"', '"nodes { a = \\"}\\"" is not a valid selector: a } is missing'],
  ])('%s', (text, expected) => {
    expect(selected(text)).toEqual([expected]);
  });

  test('a fact that no relay reports, and how to enable it', () => {
    expect(selected('facts.datacentre=a')[0]).toMatch(
      /^no relay reports the fact datacentre: known names are os\.family.*"facts" in a relay's profile/,
    );
  });

  test('a long list, at the beginning of it', () => {
    const gone = Array.from({ length: 5000 }, (_, index) => `gone${index}`);
    const problems = selected(...gone);
    expect(problems).toHaveLength(11);
    expect(problems[10]).toBe('and 4990 more errors');
  });

  test('deeply nested parentheses, or thousands of terms', () => {
    expect(selected('('.repeat(100_000))[0]).toMatch(/nested too deeply/);
    expect(selected('not '.repeat(100_000))[0]).toMatch(/nested too deeply/);
    expect(selected(Array.from({ length: 20_000 }, () => 'web1').join(' or '))).toEqual(['web1']);
  });
});

test('only data that has not been fetched yet is requested', () => {
  const wanted = (text: string) => {
    const found = selectNodes(text, nodes);
    return found.ok ? [] : found.wanted;
  };
  expect(wanted('role=web')).toEqual([]);
  expect(wanted('web1 and (class=a or class=b)')).toEqual([{ kind: 'classes' }]);
  expect(wanted('group=a, nodes { x }')).toEqual([
    { kind: 'groups' },
    { kind: 'answer', query: 'nodes[certname] { x }' },
  ]);
});

test('a fact does not pass over nodes with old relays in silence', () => {
  const warning = (text: string) => {
    const found = selectNodes(text, nodes, further);
    return found.ok ? found.warning : found.problems;
  };
  expect(warning('role=web')).toBeUndefined();
  expect(warning('facts.os.family=RedHat')).toBe('db2 cannot be selected by facts: update the relay there');
});

test.each([
  ['facts.os.family!=RedHat', ['web2'], 'db2, mon1'],
  ['not class=profile::web::tls', ['web2'], 'web10, db1, db2, mon1'],
  ['not (not class=profile::web::tls)', ['web1'], 'web10, db1, db2, mon1'],
  ['class=profile::web and not web1', ['web2'], undefined],
])('%s does not guess about nodes that have not reported', (text, chosen, untold) => {
  const warning = `"not" and "!=" do not select nodes that have not reported their facts or classes: ${untold}`;
  expect(selectNodes(text, nodes, further)).toEqual({ ok: true, nodes: chosen, ...(untold && { warning }) });
});

test.each([
  ['group=empty', { group: 'empty' }],
  ['group=canary and web2', { group: 'canary and web2' }],
  ['web2 and role=db', { 'web2 and role': 'db' }],
])('a node is not chosen for %s, which fits nobody, by a variable that it has made up', (text, variables) => {
  expect(selectNodes(text, [...nodes, node('liar1', variables, {})], further)).toMatchObject({ ok: false });
});

test('if `not` leaves no node, the error names the nodes that have not reported', () => {
  expect(selected('not class=profile::web')).toEqual([
    expect.stringMatching(
      /^no node matches .* have not reported their facts or classes: web10, db1, db2, mon1$/,
    ),
  ]);
});

test('`not` does not guess a fact that is missing from a node record, unless the record marks it as absent', () => {
  const relay = { version: '1', takes: ['agent'], variables: {}, start: 's' } as const;
  const nodeRecord = { ...relay, facts: debian, ownSchedule: {} };
  const all = [
    node('web1', {}, { ...redHat, site: 'oslo' }),
    { name: 'web2', nodeRecord: { ...relay, facts: redHat, lacks: ['site'] } },
    // Its profile does not name the fact yet.
    node('web3', {}, redHat),
    { name: 'plain', nodeRecord },
  ];
  expect(selectNodes('facts.site!=oslo', all)).toEqual({
    ok: true,
    nodes: ['web2'],
    warning: expect.stringMatching(/: web3, plain$/) as string,
  });
  expect(selectNodes('facts.os.family!=RedHat', all)).toEqual({ ok: true, nodes: ['plain'] });
});

test('a node cannot join a group through the facts that it reports', () => {
  const liar = node('liar1', { group: 'canary' }, {});
  expect(selectNodes('group=canary', [...nodes, liar], further)).toEqual({
    ok: true,
    nodes: ['db1', 'web1'],
  });
});

test('without an inventory, each term is taken literally and must be valid', () => {
  expect(selectNodes('web*, group=a and (b, c)', nodesWithoutCluster)).toEqual({
    ok: true,
    nodes: ['web*', 'group=a and (b, c)'],
  });
  expect(selectNodes('web* and (', nodesWithoutCluster)).toMatchObject({ ok: false });
});

describe('an exclusion', () => {
  test.each([
    [['web*, not web2']],
    [['web*', 'not web2']],
    [['not web2', 'web*']],
    [['(web*, not web2)']],
    [['* and (web*, not web2)']],
    [['web*, (not web2, not db1)']],
    [['web*, not web2 and not db1']],
    [['web*, db1, not (web2, db1)']],
    [['not web2, not db*, not mon1']],
    [['web*, facts.os.family!=Debian']],
    [['@webs.txt']],
    [['@webs.txt and *']],
    [['web*, @repair.txt']],
    [['group=spared']],
  ])('removes nodes from a list, and adds none: %j', (specs) => {
    expect(selected(...specs)).toEqual(['web1', 'web10']);
  });

  test('never widens a list, wherever it is added', async () => {
    const word = fc.constantFrom<string>(
      'web1',
      'db*',
      'role=web',
      'group=canary',
      '@nodes.txt',
      'web* and not web1',
    );
    await fc.assert(
      fc.property(fc.array(word, { minLength: 1 }), word, fc.nat(), (list, excluded, at) => {
        const found = selectNodes(
          list.toSpliced(at % (list.length + 1), 0, `not (${excluded})`),
          nodes,
          further,
        );
        const wanted = selected(...list).filter((name) => !selected(excluded).includes(name));
        expect(found.ok ? found.nodes : []).toEqual(wanted);
      }),
    );
  });

  test.each([
    ['web*, not group=emtpy', /there is no group emtpy/],
    ['web*, not nodes { certname = "x" }', /PuppetDB returned no nodes/],
    ['web*, @empty.txt', /empty.txt lists no nodes/],
  ])('is refused in %s', (text, problem) => {
    expect(selected(text)).toEqual([expect.stringMatching(problem)]);
  });

  test.each([
    'web* and not group=empty',
    'web*, group!=empty',
    'web*, not (group=empty, @empty.txt)',
    'web*, not @empty.txt',
  ])('that fits no node excludes none: %s', (text) => {
    expect(selected(text)).toEqual(['web1', 'web2', 'web10']);
  });
});

describe('facts of every shape', () => {
  const withFacts = (name: string, values: Readonly<Record<string, unknown>>): KnownNode => ({
    name,
    nodeRecord: { version: '1', takes: [], variables: {}, start: 's', ...publishedFacts(values) },
  });
  const all = [
    withFacts('a', {
      roles: ['web', 'db'],
      site: { rack: 4 },
      users: [{ name: 'ann' }],
      held: false,
      hold: null,
    }),
    withFacts('b', { roles: ['web'], site: { city: 'Tromsø' }, users: [], held: false, hold: '' }),
    withFacts('c', {
      roles: [],
      site: null,
      users: [{ name: 'bo' }, { name: 'ann' }],
      held: false,
      hold: {},
    }),
  ];

  test.each([
    ['facts.roles=web', ['a', 'b']],
    ['facts.roles.1=db', ['a']],
    ['facts.roles!=db', ['b', 'c']],
    ['facts.site.rack=4', ['a']],
    ['facts.site.city!=Tromsø', ['a', 'c']],
    ['facts.users.name=ann', ['a', 'c']],
    ['facts.held=false', ['a', 'b', 'c']],
    ['not facts.held=true', ['a', 'b', 'c']],
    ['not facts.hold=*', ['a', 'b', 'c']],
  ])('select nodes: %s', (text, chosen) => {
    expect(selectNodes(text, all)).toEqual({ ok: true, nodes: chosen });
  });

  test.each([
    ['not facts.site=4', 'the fact site is a hash: name one of its keys, such as facts.site.rack'],
    ['facts.held=true', 'no node has facts.held=true'],
    ['not facts.held=ture', 'no node has facts.held=ture'],
    ['not facts.site.rakc=4', 'no relay reports the fact site.rakc: did you mean site.rack?'],
  ])('do not hide a mistake: %s', (text, problem) => {
    expect(selectNodes(text, all)).toMatchObject({ problems: [expect.stringContaining(problem)] });
  });
});
