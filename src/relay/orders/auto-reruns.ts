/**
 * Skips automatic reruns on nodes whose puppet.conf sets `use_cached_catalog` or `noop`. An order from a person overrides
 * `use_cached_catalog`, but a rerun must not, or it would deploy code that the site holds back.
 */
import { isAutoRerunOrder, type Order, type OrderResult } from '../../orchestration/plans/model/index.ts';
import type { PuppetSettings } from './puppet-settings.ts';

/** Undefined if the order may run. */
export const skippedRerun = (order: Order, settings: PuppetSettings | undefined): OrderResult | undefined => {
  const setting = (['use_cached_catalog', 'noop'] as const).find((name) => settings?.[name] === 'true');
  if (setting === undefined || !isAutoRerunOrder(order)) return undefined;
  return { outcome: 'skipped', cause: `${setting} is set in puppet.conf`, runs: [] };
};
