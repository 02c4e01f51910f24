/**
 * Servers compile schedules and published plans from their text, and so do the relays that check a signed plan. An earlier release refuses
 * a plan with one of these keywords, even if it could run the compiled steps.
 */
import { parsePlanFile } from '../language/plan-reader.ts';
import type { StoredPlan } from './publication.ts';

/** A relay lists them in `NodeRecord.knows`, and a schedule those that it uses in `Schedule.requires`. */
export const newerKeywords = ['lockstep', 'for_each', 'always'] as const;
export type NewerKeyword = (typeof newerKeywords)[number];

export const newerKeywordsIn = ({ files }: Pick<StoredPlan, 'files'>): readonly NewerKeyword[] => {
  const keywords = Object.values(files).flatMap(({ file, text }) => {
    const root = parsePlanFile({ file, content: new TextEncoder().encode(text) }, []);
    const maps = root === undefined ? [] : [root, ...(root.field('steps')?.items() ?? [])];
    return maps.flatMap((map) => map.fields().map(([keyword]) => keyword));
  });
  const used = new Set(keywords);
  return newerKeywords.filter((keyword) => used.has(keyword));
};
