/**
 * An agent that keeps a JSON file in step with its own settings. Run `npm run example:sync-file`, and then:
 *
 *   npx futurestore resolve nodes/web1/config/workers 8 --supersede
 *
 * It shows how a program uses a mirror. If you only need the file, use `futurestore sync`.
 */
import { rename, writeFile } from 'node:fs/promises';
import { connectWithProfile, textOf } from 'futurestore';

const prefix = 'nodes/web1/config/';
const file = '.futurestore/web1.json';
const client = connectWithProfile('.futurestore/agents/web1.yaml');

// Each state is one that the store really had, so the file never has half of a batch.
for await (const { values, isCurrent } of client.mirror(`${prefix}**`)) {
  const settings = new Map<string, string>();
  for (const [key, future] of values) {
    try {
      settings.set(key.slice(prefix.length), textOf(future));
    } catch (error) {
      console.error(`skipped ${key}: ${String(error)}`);
    }
  }
  // Renaming is atomic, so no reader sees half a file.
  await writeFile(`${file}.new`, `${JSON.stringify(Object.fromEntries(settings))}\n`, { mode: 0o600 });
  await rename(`${file}.new`, file);
  console.log(`wrote ${settings.size} settings to ${file}${isCurrent ? '' : ', which may be outdated'}`);
}
