/** Adds the console's realm and roles to a policy file, and keeps its comments. */
import { writeFileSync } from 'node:fs';
import { isSeq } from 'yaml';
import { editableYaml } from '../command/editable-yaml.ts';
import { withConsole, type ConsoleSettings } from '../../console/index.ts';
import { canonicalJson } from '../../protocol/scopes/index.ts';
import { readRawPolicyDocument, readText } from '../daemons/server-files.ts';

export const addConsoleToFile = (path: string, settings: ConsoleSettings): void => {
  const before = readRawPolicyDocument(path);
  // `after` shares the policies and bindings that it keeps with `before`, so they can be compared by identity below.
  const after = withConsole(before, settings);
  if (canonicalJson(before) === canonicalJson(after)) return;
  const file = editableYaml(readText(path, 'the policy'));
  const oneLineNode = (value: object): unknown =>
    file.createNode(value, { flow: true, aliasDuplicateObjects: false });
  file.setIn(['realms', 'console'], file.createNode(after.realms['console']));

  for (const name of Object.keys(before.policies))
    if (!Object.hasOwn(after.policies, name)) file.deleteIn(['policies', name]);
  for (const [name, rules] of Object.entries(after.policies))
    if (rules !== before.policies[name])
      file.setIn(['policies', name], file.createNode(rules.map(oneLineNode)));

  const bindings = file.get('bindings', /* keepScalar */ true);
  if (!isSeq(bindings)) throw new Error(`the bindings of ${path} are not a plain list`);
  // Reuse the YAML node of each unchanged binding, which has its comments.
  const oldNodes = bindings.items;
  bindings.items = after.bindings.map((binding) => {
    const oldNode = oldNodes.find((_, index) => before.bindings[index] === binding);
    return oldNode ?? oneLineNode(binding);
  });
  writeFileSync(path, file.toString({ lineWidth: 0 }));
};
