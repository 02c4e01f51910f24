/** What catalogs wait for and publish, as short as a test wants to say it. */
import type { CatalogValues } from '../../../../../src/orchestration/plans/model/index.ts';
import type { KnownValues } from '../../../../../src/orchestration/plans/analysis/index.ts';

interface Written {
  /** Keys; all of them are needed, or so many. */
  readonly waits?: readonly string[];
  readonly atLeast?: number;
  /** Published after all waits if `late`, or else before. */
  readonly publishes?: readonly string[];
  readonly late?: boolean;
}

const valuesOf = ({ waits = [], atLeast, publishes = [], late = false }: Written): CatalogValues => ({
  waits:
    atLeast === undefined
      ? waits.map((key) => ({ kind: 'sets', sets: [[key]], what: `File[/etc/${key}]` }))
      : [{ kind: 'sets', sets: waits.map((key) => [key]), atLeast }],
  owes: publishes.map((key) => ({
    key,
    after: late ? [...waits.keys()] : [],
    what: `Futurestore_value[${key}]`,
  })),
  unknown: [],
});

/** By step and node. */
export const knownValues = (
  written: Readonly<Record<string, Readonly<Record<string, Written>>>>,
): KnownValues =>
  new Map(
    Object.entries(written).map(([step, byNode]) => [
      step,
      new Map(Object.entries(byNode).map(([node, values]) => [node, valuesOf(values)])),
    ]),
  );
