/** The warning for values that a relay has served from its cache. This file has no imports, because the fast path uses it. */

const keysShownMax = 3;

export const cacheNotice = (keys: readonly string[]): string => {
  const more = keys.length > keysShownMax ? ` and ${keys.length - keysShownMax} more` : '';
  return `${keys.slice(0, keysShownMax).join(', ')}${more} came from the relay's cache, and may have changed since`;
};
