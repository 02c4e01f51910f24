/** Fails the run if our own code passes the library an option that it does not know, because users would see that warning. */
import process from 'node:process';
import { afterAll } from 'vitest';

const onWarning = (warning: Error): void => {
  if ('code' in warning && warning.code === 'FUTURESTORE_UNKNOWN_OPTION') throw warning;
};

process.on('warning', onWarning);
afterAll(() => void process.off('warning', onWarning));
