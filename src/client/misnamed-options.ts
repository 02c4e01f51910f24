/** Plain JavaScript has no compiler to refuse `{ ttl }`, and a value that should expire would silently stay for ever. */
import process from 'node:process';

const warned = new Set<string>();

const warn = (name: string, options: object): void => {
  if (warned.has(name) || `${name}Ms` in options) return;
  warned.add(name);
  process.emitWarning(`futurestore ignores the option ${name}: use ${name}Ms, a number of milliseconds`, {
    code: 'FUTURESTORE_UNKNOWN_OPTION',
  });
};

/** Warns once per process about each duration whose name lacks its unit. */
export const warnOfMisnamedOptions = (options: object): void => {
  if ('timeout' in options) warn('timeout', options);
  if ('ttl' in options) warn('ttl', options);
  if ('deadline' in options) warn('deadline', options);
};
