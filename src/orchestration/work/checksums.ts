/** Checksums by which an order names its catalogs, scripts and task files. */
import { createHash } from 'node:crypto';

export const checksumOf = (content: Uint8Array): string => createHash('sha256').update(content).digest('hex');
