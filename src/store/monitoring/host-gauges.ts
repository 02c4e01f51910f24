/** Metrics of the host and of the files there: version, disk, and the expiry of certificates. */
import { readdir, stat, statfs } from 'node:fs/promises';
import { join } from 'node:path';
import { Gauge } from 'prom-client';
import type { Registry } from 'prom-client';

interface ObservedCredential {
  readonly kind: 'certificate' | 'revocation_list';
  readonly labels: Readonly<Record<'use' | 'realm' | 'subject', string>>;
  /** Milliseconds since 1970. */
  readonly fromMs: number;
  readonly untilMs: number;
}

export interface ObservedHost {
  readonly version: string;
  readonly dataDirectory: string;
  /** The certificates and revocation lists that the server uses. */
  readonly credentials: () => readonly ObservedCredential[];
}

const credentialNames = { certificate: 'certificate', revocation_list: 'CRL' } as const;

const validityGauges = [
  { suffix: 'expiration', title: 'Expiry', field: 'untilMs' },
  { suffix: 'start', title: 'Start of validity', field: 'fromMs' },
] as const;

/** The total size of the files under a directory. Files that are removed meanwhile count as 0. */
const bytesBelow = async (directory: string): Promise<number> => {
  const entries = await readdir(directory, { withFileTypes: true }).catch(() => []);
  let bytes = 0;
  for (const entry of entries) {
    const path = join(directory, entry.name);
    bytes += entry.isDirectory()
      ? await bytesBelow(path)
      : await stat(path).then(
          ({ size }) => size,
          () => 0,
        );
  }
  return bytes;
};

export const registerHostGauges = (registry: Registry, host: ObservedHost): void => {
  const registers = [registry];
  new Gauge({
    name: 'futurestore_build_info',
    help: 'Always 1; the label has the running version',
    labelNames: ['version'],
    registers,
  }).set({ version: host.version }, 1);
  const addGauge = (name: string, help: string, measure: () => Promise<number>): void => {
    const gauge: Gauge = new Gauge({
      name: `futurestore_${name}`,
      help,
      registers,
      collect: async () => {
        try {
          gauge.set(await measure());
        } catch {
          // An exception would fail the whole scrape, and `reset` would report 0.
          gauge.remove();
        }
      },
    });
  };
  addGauge('disk_available_bytes', 'Space available to this server on its data disk', async () => {
    const { bavail, bsize } = await statfs(host.dataDirectory);
    return bavail * bsize;
  });
  addGauge('disk_size_bytes', 'Size of the data disk', async () => {
    const { blocks, bsize } = await statfs(host.dataDirectory);
    return blocks * bsize;
  });
  addGauge('data_bytes', 'Size of the data directory: the state and the log', () =>
    bytesBelow(host.dataDirectory),
  );
  for (const kind of ['certificate', 'revocation_list'] as const)
    for (const { suffix, title, field } of validityGauges) {
      const gauge: Gauge = new Gauge({
        name: `futurestore_${kind}_${suffix}_timestamp_seconds`,
        help: `${title} of each ${credentialNames[kind]} that this server uses, as Unix time`,
        labelNames: ['use', 'realm', 'subject'],
        registers,
        collect: () => {
          // Drop the old labels, because a renewed CA may have another name.
          gauge.reset();
          const credentials = host.credentials().filter((credential) => credential.kind === kind);
          // Among credentials with the same labels, the earliest expiry is set last, and wins.
          for (const credential of credentials.sort((a, b) => b.untilMs - a.untilMs))
            gauge.set(credential.labels, credential[field] / 1000);
        },
      });
    }
};
