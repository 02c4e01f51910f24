/** What one poll of the Reruns page costs with 5,000 nodes, beside loading the whole site as `futurestore reruns` does. */
import { readFileSync } from 'node:fs';
import process from 'node:process';
import { isDeepStrictEqual } from 'node:util';
import {
  FollowedReruns,
  planTexts,
  reportReruns,
  type RerunReport,
} from '../../src/orchestration/operations/index.ts';
import { processorSeconds } from '../machine.ts';
import { median } from '../statistics.ts';
import { print } from './print.ts';
import { fill, playRuns, puppetDb } from './servers.ts';
import { withSite } from './with-site.ts';

const nodeCount = 5000;
const polls = 5;
const pauseMs = 2000;

const bytesRead = (): number => Number(/rchar: (\d+)/.exec(readFileSync('/proc/self/io', 'utf8'))?.[1]);

export const printPolls = (): Promise<void> =>
  withSite(puppetDb, async ({ pids }, client) => {
    await fill(client, true, nodeCount);
    const context = {
      client,
      timeoutMs: 600_000,
      source: planTexts({}),
      now: Date.now,
      notify: () => undefined,
    };
    const meters = [
      { what: "the reader's CPU time", unit: 's', read: () => processorSeconds([process.pid]) },
      { what: "the three servers' CPU time", unit: 's', read: () => processorSeconds(pids) },
      { what: 'received', unit: 'MB', read: () => bytesRead() / 1e6 },
    ];
    let playedMs = 0;
    /** Each round includes the Puppet runs since the last one, and the dashboard's comparison of the two reports. */
    const measure = async (title: string, poll: () => Promise<RerunReport>): Promise<void> => {
      const rounds: number[][] = [];
      let last: RerunReport | undefined;
      for (; rounds.length < polls; playedMs += pauseMs) {
        const before = meters.map(({ read }) => read());
        await playRuns(client, true, { fromMs: playedMs, forMs: pauseMs });
        const report = await poll();
        if (report.nodes.length !== nodeCount) throw new Error(`the report has ${report.nodes.length} nodes`);
        if (!isDeepStrictEqual(report, last)) last = report;
        rounds.push(meters.map(({ read }, at) => read() - (before[at] ?? NaN)));
      }
      console.log(`${title}, median of ${polls}`);
      for (const [at, { what, unit }] of meters.entries())
        print(`  ${what}`, `${median(rounds.map((round) => round[at] ?? NaN)).toFixed(2)} ${unit}`);
    };
    await measure('Loading the whole site', () => reportReruns(context, []));
    const followed = new FollowedReruns(context);
    await measure('One poll of the page', () => followed.report());
    followed.release();
  });
