/**
 * Agents that write and mirror their own keys, one for each name in the arguments. It runs beside an installed library and `cluster/`, and
 * keeps its findings in agents.json.
 */
import { renameSync, writeFileSync } from 'node:fs';
import process from 'node:process';
import { setTimeout as sleep } from 'node:timers/promises';
import { connectWithProfile, textOf } from 'futurestore';

const write = async (client, prefix, report) => {
  for (;;) {
    const number = report.acknowledged + 1;
    await client.batch(
      (batch) =>
        batch
          .resolve(`${prefix}/${number}`, 'kept')
          .resolve(`${prefix}/count`, String(number), { supersede: true }),
      { timeoutMs: 600_000 },
    );
    report.acknowledged = number;
    await sleep(200);
  }
};

/** A lost write leaves a gap, and half of a write a wrong count. */
const mirror = async (client, prefix, report) => {
  for await (const { values } of client.mirror(`${prefix}/*`)) {
    const count = values.size === 0 ? 0 : Number(textOf(values.get(`${prefix}/count`)));
    if (count < report.mirrored || count !== Math.max(0, values.size - 1))
      throw new Error(`the mirror has ${values.size} keys and the count ${count}, after ${report.mirrored}`);
    report.mirrored = count;
  }
};

const reports = process.argv.slice(2).map((name) => {
  const report = { acknowledged: 0, mirrored: 0, problems: [] };
  const client = connectWithProfile(`cluster/agents/${name}.yaml`, { sessionGraceMs: 600_000 });
  for (const work of [write, mirror])
    work(client, `nodes/${name}/out`, report).catch((error) => report.problems.push(String(error)));
  return report;
});

setInterval(() => {
  writeFileSync('agents.partial', JSON.stringify(reports));
  renameSync('agents.partial', 'agents.json');
}, 500);
