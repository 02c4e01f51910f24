/**
 * An agent that keeps a JSON file in step with its own settings. Run `npm run example:sync-file`, and then:
 *
 *   npx futurestore resolve nodes/web1/config/workers 8 --supersede
 */
import { rename, writeFile } from 'node:fs/promises';
import { connectWithProfile, textOf } from 'futurestore';

const prefix = 'nodes/web1/config/';
const file = '.futurestore/web1.json';

const client = connectWithProfile('.futurestore/agents/web1.yaml', {
  onStateChange: ({ kind }) => console.error(`web1 is ${kind}`),
});
const settings = new Map<string, string>();
let isComplete = false;

// The subscription delivers the present state and then the changes, also across reconnects.
for await (const event of client.subscribe(`${prefix}**`)) {
  if (event.kind === 'caught_up') isComplete = true;
  else if (event.kind === 'reset') {
    settings.clear();
    isComplete = false;
  } else {
    const name = event.key.slice(prefix.length);
    if (event.kind === 'future' && event.future.state === 'resolved')
      settings.set(name, textOf(event.future));
    else settings.delete(name);
  }
  if (!isComplete) continue;

  // Renaming is atomic, so no reader sees half a file.
  await writeFile(`${file}.new`, `${JSON.stringify(Object.fromEntries(settings))}\n`, { mode: 0o600 });
  await rename(`${file}.new`, file);
  console.log(`wrote ${file}: ${[...settings.keys()].join(', ') || 'no settings'}`);
}
