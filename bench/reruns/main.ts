/** npm run bench -- reruns [PART…]: how soon reruns notice a change, and what they cost PuppetDB and the servers. */
import process from 'node:process';
import { missingForPuppetDb } from '../../test/support/real-puppet-db.ts';
import { printLargeDecisions } from './large-decision.ts';
import { printPolls } from './page.ts';
import { printPlanDelays } from './plan-delay.ts';
import { noticingWithOwnQuestions } from './played-puppet-db.ts';
import { print, secondsText } from './print.ts';
import { printWithRealPuppetDb } from './real-puppet-db.ts';
import { printServers, printUnusedWrites } from './servers.ts';

const parts: Readonly<Record<string, () => Promise<void> | void>> = {
  puppetdb: async () => {
    const missing = missingForPuppetDb();
    console.log(
      `1000 nodes and 180 queries, with a real PuppetDB${missing === undefined ? '' : `: skipped, install ${missing}`}`,
    );
    if (missing === undefined) await printWithRealPuppetDb();
  },
  growth: async () => {
    console.log('A query and a collector for each node, with a played PuppetDB');
    for (const count of [1000, 5000, 10_000]) {
      const [delayMs, queries] = await noticingWithOwnQuestions(count);
      print(`  ${count} nodes: catalog to answer, slowest`, secondsText(delayMs));
      print(`  ${count} nodes: PuppetDB queries per minute`, queries.toFixed(0));
    }
  },
  servers: printServers,
  writes: printUnusedWrites,
  page: printPolls,
  sshkeys: printLargeDecisions,
  plans: printPlanDelays,
};

for (const name of process.argv.length > 2 ? process.argv.slice(2) : Object.keys(parts)) {
  const part = parts[name];
  if (part === undefined)
    throw new Error(`there is no part "${name}": choose from ${Object.keys(parts).join(', ')}`);
  await part();
}
