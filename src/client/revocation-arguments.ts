/** Brings a revocation from a program into the form that the servers store. */
import { FuturestoreError } from '../protocol/index.ts';
import type { Revocation } from '../protocol/index.ts';
import { parseSerial, readSerial } from '../protocol/scopes/index.ts';

/** Throws INVALID_ARGUMENT for a serial number that is not valid, or can be read in two ways. */
export const revocationToAdd = (revocation: Revocation): Revocation => {
  if (revocation.kind !== 'certificate') return revocation;
  const read = readSerial(revocation.serial);
  if ('serial' in read) return { ...revocation, serial: read.serial };
  const shown = JSON.stringify(revocation.serial.slice(0, 100));
  throw new FuturestoreError('INVALID_ARGUMENT', `the serial number ${shown} ${read.problem}`);
};

/** Also accepts a serial number exactly as `access` lists it. */
export const revocationToUndo = (revocation: Revocation): Revocation =>
  revocation.kind === 'certificate' && parseSerial(revocation.serial) === revocation.serial
    ? revocation
    : revocationToAdd(revocation);
