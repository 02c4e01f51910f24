/** Saves memory in a parsed run or result. Its steps repeat a few lists of names: ten steps have the same 5,000 targets, or 10,000 the same one. */

type Names = readonly string[];

/** Returns a function that gives one and the same array for all equal lists. The names must be segments of keys, which have no slash. */
export const listSharer = (known: readonly Names[] = []): ((names: Names) => Names) => {
  const lists = new Map([...new Set(known)].map((names) => [names.join('/'), names]));
  // The copy drops the spare capacity of an array that has grown while it was parsed.
  return (names) => lists.getOrInsertComputed(names.join('/'), () => names.slice());
};
