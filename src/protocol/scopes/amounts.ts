/** Durations and sizes as people write them: a whole number with its unit. */

type Units = Readonly<Record<string, number>>;

const durationUnits: Units = { ms: 1, s: 1000, m: 60 * 1000, h: 3600 * 1000, d: 24 * 3600 * 1000 };
const sizeUnits: Units = { B: 1, KiB: 1024, MiB: 1024 ** 2, GiB: 1024 ** 3 };

const amountIn = (text: string, units: Units): number | undefined => {
  const [, digits, unit = ''] = /^([0-9]{1,15}) ?([A-Za-z]+)$/.exec(text) ?? [];
  const factor = Object.hasOwn(units, unit) ? units[unit] : undefined;
  if (factor === undefined) return undefined;
  const amount = Number(digits) * factor;
  return Number.isSafeInteger(amount) ? amount : undefined;
};

/** '500ms', '30s', '7d'. Undefined if the text is not a duration. There is no upper limit. */
export const millisecondsIn = (text: string): number | undefined => amountIn(text, durationUnits);

/** '64KiB'. Returns bytes, or undefined if the text is not a size. */
export const parseSize = (text: string): number | undefined => amountIn(text, sizeUnits);
