/** The orchestrator's decision after every node has changed its Sshkey, which every node collects. Plans wait for as long as it takes. */
import assert from 'node:assert/strict';
import process from 'node:process';
import { decideReruns, RerunSite } from '../../src/orchestration/reruns/index.ts';
import { ModelSite } from '../../test/orchestration/reruns/support/model-site.ts';
import { megabytesText, print } from './print.ts';

const liveBytes = (): number => {
  assert(globalThis.gc !== undefined, 'start this benchmark with npm run bench -- reruns');
  globalThis.gc();
  return process.memoryUsage().heapUsed;
};

/** As a new leader loads it, so that no earlier decision has cached anything. */
const siteWithChangedKeys = (count: number): readonly [site: RerunSite, nowMs: number] => {
  const model = new ModelSite({ consumers_max: count });
  const nodes = Array.from({ length: count }, (_, at) => `node${at}`);
  for (const node of nodes) model.export(node, 'Sshkey', 'old');
  for (const node of nodes) model.add(node, { collects: ['Sshkey'] });
  model.pass(30);
  for (const node of nodes) model.export(node, 'Sshkey', 'new');
  model.pass(1);
  const site = new RerunSite();
  for (const [key, future] of model.futures)
    site.apply({ kind: 'future', key, revision: future.revision, future }, 0);
  return [site, model.nowMs + site.settings.mergeDelayMs];
};

export const printLargeDecisions = (): void => {
  console.log('One decision, after each node has changed an Sshkey that all collect');
  for (const count of [500, 1000, 2000]) {
    const [site, nowMs] = siteWithChangedKeys(count);
    const [bytesBefore, startMs] = [liveBytes(), performance.now()];
    const decision = decideReruns(site, () => () => true, nowMs);
    const tookMs = performance.now() - startMs;
    const keptBytes = liveBytes() - bytesBefore;
    const outdated = [...decision.statuses.values()].filter(({ need }) => need !== undefined);
    assert.equal(outdated.length, count);
    assert(decision.operations.length > 0, 'no rerun was started');
    print(`  ${count} nodes: time`, `${tookMs.toFixed(0)} ms`);
    print(`  ${count} nodes: heap that it keeps`, megabytesText(keptBytes));
  }
};
