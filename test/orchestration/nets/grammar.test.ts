import { expect, test } from 'vitest';
import { readPnml, writePnml } from '../../../src/orchestration/nets/index.ts';
import { arrangedNet, planNet } from '../../../src/orchestration/plans/analysis/index.ts';
import { plan, step } from '../plans/support/small-plans.ts';
import { grammarProblems } from './support/pnml-grammar.ts';

const net = {
  id: '1',
  name: '<a> & b',
  places: [
    { id: 'web/a b', name: '', tokens: 3 },
    { id: 'web_a_b', name: '"', tokens: 0 },
  ],
  transitions: [{ id: '7', name: 'ok' }],
  arcs: [
    { id: 'web/a b to 7', source: 'web/a b', target: '7', weight: 2 },
    { id: 'page', source: '7', target: 'web_a_b', weight: 1 },
  ],
};

const release = plan(
  step('primary', ['db1.example.com']),
  step('sure', [], { require: ['primary'] }),
  step('web', ['web1', 'web2', 'web3'], { require: ['sure'], concurrency: 2, maxFailures: 1 }),
  step('undo', ['web1', 'web2'], { when: [{ steps: ['web', 'sure'], is: 'failed' }] }),
);
const written = writePnml(arrangedNet(release, planNet(release).net));

test("written nets keep to the standard's grammar, whatever the ids and names are", () => {
  expect(grammarProblems(writePnml(net))).toEqual([]);
  expect(grammarProblems(written)).toEqual([]);
});

test.each([
  ['an element that is not there', /<page/, '<leaf/><page'],
  ['a weight of 0', '<text>2</text></inscription>', '<text>0</text></inscription>'],
  ['an arc between two places', 'target="_7"', 'target="web_a_b"'],
  ['an id that stands twice', 'id="_7"', 'id="page"'],
])('the check of the grammar finds %s', (_, from, to) => {
  expect(grammarProblems(writePnml(net).replace(from, to))).not.toEqual([]);
});

test('the net of a plan is written as editors need it', () => {
  // WoPeD looks into a page only if there is one, and nothing beside it. It and ProM want a name and whole numbers for the position of each node.
  expect(written.match(/<page /g)).toHaveLength(1);
  const { places, transitions } = readPnml(Buffer.from(written));
  for (const { id, name, position } of [...places, ...transitions]) {
    expect(name).not.toBe(id === 'start' || id === 'end' ? '' : id);
    expect([position?.x, position?.y].every((at) => Number.isInteger(at) && Number(at) >= 0)).toBe(true);
  }
});
