/** Commands whose input is a large file. */
import { readFileSync, readdirSync } from 'node:fs';
import assert from 'node:assert/strict';
import { parse, stringify } from 'yaml';
import { resolveOperation } from '../../../src/client/index.ts';
import { writePnml } from '../../../src/orchestration/nets/index.ts';
import { range, type Group, type Site } from '../site.ts';

const measurePolicies = async (site: Site): Promise<void> => {
  const teams = range(100 * site.scale).map((index) => `team${index}`);
  const file = site.cluster.path('policy.yaml');
  const document = parse(readFileSync(file, 'utf8')) as {
    policies: Record<string, object>;
    bindings: object[];
  };
  for (const team of teams) {
    document.policies[team] = [{ allow: ['get', 'resolve'], on: `teams/${team}/**` }];
    document.bindings.push({ realm: 'agents', principal: team, policies: [team] });
  }
  site.save('cluster/policy.yaml', stringify(document));
  await site.measureCall('`acl apply`, 100 policies', 'acl apply cluster/policy.yaml', '');
  const expectations = teams.map((team) => ({
    as: `agents:${team}`,
    verb: 'get',
    on: `teams/${team}/x`,
    expect: 'allow',
  }));
  site.save('expected.yaml', stringify(expectations));
  await site.measureCall('`acl test`, one expectation for each', 'acl test expected.yaml', `${teams.length}`);
};

const measurePlans = async (site: Site): Promise<void> => {
  const fields = range(4000 * site.scale).map((index) => `      k${index}: ${index}`);
  site.save(
    'map.yaml',
    ['steps:', '  - name: big', '    apply: app', '    targets: web1', '    parameters:', ...fields].join(
      '\n',
    ),
  );
  await site.measureCall('`plan check`, a map of 4,000 keys', 'plan check map.yaml --offline', 'big');
  const targets = range(20)
    .map((index) => `web${index}`)
    .join();
  const steps = range(10 * site.scale).map((step) => {
    const limits = step % 2 === 1 ? ', concurrency: 10, max_failures: 10%' : '';
    return `  - { name: s${step}, command: work, targets: [${targets}]${limits} }`;
  });
  site.save('long.yaml', ['steps:', ...steps].join('\n'));
  await site.measureCall(
    '`plan check`, 10 steps on 20 nodes',
    'plan check long.yaml --offline',
    `s${steps.length - 1}`,
  );
};

const saveChain = (site: Site, length: number): void => {
  const links = range(length);
  const net = {
    id: 'chain',
    name: '',
    places: range(length + 1).map((index) => ({ id: `p${index}`, name: '', tokens: index === 0 ? 1 : 0 })),
    transitions: links.map((index) => ({ id: `t${index}`, name: '' })),
    arcs: links.flatMap((index) => [
      { id: `a${index}`, source: `p${index}`, target: `t${index}`, weight: 1 },
      { id: `b${index}`, source: `t${index}`, target: `p${index + 1}`, weight: 1 },
    ]),
  };
  site.save('chain.pnml', writePnml(net));
};

export const group: Group = {
  run: async (site) => {
    await measurePolicies(site);
    await measurePlans(site);
    saveChain(site, 1000 * site.scale);
    await site.measureCall('`net check`, a chain of 1,000', 'net check chain.pnml', 'sound');
    saveChain(site, 70 * site.scale);
    await site.measureCall(
      '`net convert --to svg`, a chain of 70',
      'net convert chain.pnml --to svg',
      '<svg',
    );
    const keys = range(1000 * site.scale).map((index) => `settings/${index}`);
    await site.write(keys.map((key) => resolveOperation(key, 'x'.repeat(100))));
    await site.measureCall(
      '`sync --directory --once`, 1,000 keys',
      'sync settings/* --directory synced --once',
      '',
    );
    assert(readdirSync(site.path('synced')).includes(`${keys.length - 1}`));
  },
};
