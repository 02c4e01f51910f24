/** The keys under which the history keeps output, and the decoding of that output. */
import { promisify } from 'node:util';
import { gunzip } from 'node:zlib';
import { timePrefix } from '../records.ts';
import { DamagedRecordError } from '../rows.ts';

// `id` is the id of the run's history entry, and sorts by time.
export const prefixes = {
  queued: 'q',
  status: 'z',
  output: 't',
  fetch: 'w',
  runSize: 'y',
  rerun: 'x',
} as const;
/** Exists while the run is queued. Its value is empty. */
export const queuedKey = (id: string): string => `${prefixes.queued}/${id}`;
/** Written when the run leaves the queue. Holds `keptStatus`, or the `RunProblem` that says why the output is not kept. */
export const statusKey = (id: string): string => `${prefixes.status}/${id}`;
export const keptStatus = '';
/** Holds the node's output, as compressed JSON. */
export const outputKey = (id: string, node: string): string => `${prefixes.output}/${id}/${node}`;
/** Schedules a fetch of the node's output. Its value is empty. */
export const fetchKey = (dueAtMs: number, id: string, node: string): string =>
  `${prefixes.fetch}/${timePrefix(dueAtMs)}/${id}/${node}`;
/** These two hold the compressed size of one run's output, and of all runs' output. */
export const runSizeKey = (id: string): string => `${prefixes.runSize}/${id}`;
export const totalSizeKey = 'output-bytes';
/** Exists while an automatic rerun has output. Its value is empty. */
export const rerunKey = (id: string): string => `${prefixes.rerun}/${id}`;

export const isOutputKey = (key: string): boolean => key.startsWith(`${prefixes.output}/`);

/** Throws a `DamagedRecordError` if gzip's checksum is wrong. */
export const uncompressOutput = (key: string, bytes: Buffer): Promise<Buffer> =>
  promisify(gunzip)(bytes).catch(() => Promise.reject(new DamagedRecordError(key)));
