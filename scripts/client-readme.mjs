// The README of the package futurestore-client is the client's reference, so that the two cannot differ.
import { posix } from 'node:path';

const opening = `# futurestore-client

The client library of Futurestore, a replicated store of **futures**: keys that will get a value. Agents publish (*resolve*) values, await them, and
subscribe to changes, over secure WebSockets. Each agent has a *scope*: the keys that it may read and write.

The servers, the command and the manual are in the package \`futurestore\`. Paths in parentheses refer to its files.
`;

/**
 * The manual has no public address, so links to its other pages become paths.
 * @param {string} reference The text of docs/reference/client.md.
 */
export const clientReadme = (reference) =>
  reference
    .replace(/^# .*\n/, opening)
    .replaceAll(" from 'futurestore';", " from 'futurestore-client';")
    .replaceAll(
      /\[([^[\]]+)\]\((?![a-z]+:)([^)#\s]+)[^)]*\)/g,
      (_, text, path) => `${text} (\`${posix.join('docs/reference', path)}\`)`,
    );
