/** Small sites that several tests start from. */
import { ModelSite, type Manifest } from './model-site.ts';

export const names = (prefix: string, count: number): readonly string[] =>
  Array.from({ length: count }, (_, at) => `${prefix}${at + 1}`);

/** lb has collected the export of web1. */
export const balanced = (settings: object = {}, manifest: Manifest = {}): ModelSite => {
  const site = new ModelSite(settings);
  site.export('web1', 'Member', '80');
  site.add('lb', Object.assign(manifest, { collects: ['Member'] }));
  site.pass(30);
  return site;
};

/** The balancers lb1, lb2, … have collected the exports of web1, web2, …. */
export const pool = (
  members: number,
  balancers: number,
  settings: object = {},
  manifest: Manifest = {},
): ModelSite => {
  const site = new ModelSite(settings);
  for (const node of names('web', members)) site.export(node, 'Member', '80');
  for (const node of names('lb', balancers)) site.add(node, { collects: ['Member'], ...manifest });
  site.pass(30);
  return site;
};

export const runAll = (site: ModelSite, rounds: number): void => {
  for (let round = 0; round < rounds; round += 1)
    for (const node of site.manifests.keys()) {
      site.run(node);
      site.pass(60);
    }
};

/** The orchestrator gets the reports of these runs all at once. */
export const runUnobserved = (site: ModelSite, node: string, count: number): void => {
  site.isOrchestratorStalled = true;
  for (let run = 0; run < count && !site.running.has(node); run += 1) {
    site.run(node);
    site.pass(11);
  }
  site.isOrchestratorStalled = false;
};

export const codesOf = (site: ModelSite): readonly string[] => site.reports().map(({ code }) => code);
