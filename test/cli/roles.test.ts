import { readFileSync } from 'node:fs';
import { describe, expect, test } from 'vitest';
import { parse } from 'yaml';
import { fileWithRole } from '../../src/cli/access/policy-file-edits.ts';
import { withRole } from '../../src/protocol/scopes/index.ts';
import { policyText } from '../../src/cli/cluster/yaml-text.ts';
import type { PolicyDocument } from '../../src/protocol/scopes/index.ts';

const alice = { realm: 'agents', name: 'alice' };
const empty: PolicyDocument = { realms: {}, policies: {}, bindings: [] };

describe('roles', () => {
  test('are the same with user add, with init and in the Puppet module', () => {
    const { policies } = withRole(withRole(empty, alice, 'admin'), alice, 'viewer');
    const template = readFileSync('puppet/templates/policy.yaml.epp', 'utf8')
      .replace(/<% \} else \{ -%>\n +on:.*/, '')
      .replaceAll(/^.*<%.*$/gm, '');
    expect((parse(template) as PolicyDocument).policies).toMatchObject(policies);
    expect((parse(policyText()) as PolicyDocument).policies['admin']).toEqual(policies['admin']);
  });

  test("replace each other and leave a user's other policies, in a document and in a file alike", () => {
    const text = `${policyText()}  - { realm: agents, principal: alice, policies: [admin, agent] }\n`;
    const before = parse(text) as PolicyDocument;
    const after = withRole(before, alice, 'viewer');
    expect(after.bindings.slice(2).map(({ policies }) => policies)).toEqual([['agent'], ['viewer']]);
    expect(parse(fileWithRole(text, before, alice, 'viewer'))).toEqual(after);
  });
});
