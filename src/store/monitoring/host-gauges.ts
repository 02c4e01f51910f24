/** Metrics of the host and of the files there: version, disk, and the ends of certificates. */
import { readdir, stat, statfs } from 'node:fs/promises';
import { join } from 'node:path';
import { Gauge } from 'prom-client';
import type { Registry } from 'prom-client';

interface ObservedCredential {
  readonly kind: 'certificate' | 'revocation_list';
  readonly labels: Readonly<Record<'use' | 'realm' | 'subject', string>>;
  /** Milliseconds since 1970. */
  readonly untilMs: number;
}

export interface ObservedHost {
  readonly version: string;
  readonly dataDirectory: string;
  /** The certificates and revocation lists that the server uses. */
  readonly credentials: () => readonly ObservedCredential[];
}

const credentialTexts: Readonly<Record<ObservedCredential['kind'], string>> = {
  certificate: 'Expiry of each certificate that this server uses, as Unix time',
  revocation_list: 'Expiry of each CRL that this server uses, as Unix time',
};

/** Files may be removed meanwhile. */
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
  const measured = (name: string, help: string, measure: () => Promise<number>): void => {
    const gauge: Gauge = new Gauge({
      name: `futurestore_${name}`,
      help,
      registers,
      collect: async () => {
        try {
          gauge.set(await measure());
        } catch {
          // Otherwise the scrape would get none of the other metrics either.
          gauge.reset();
        }
      },
    });
  };
  measured('disk_available_bytes', 'Space available to this server on its data disk', async () => {
    const { bavail, bsize } = await statfs(host.dataDirectory);
    return bavail * bsize;
  });
  measured('disk_size_bytes', 'Size of the data disk', async () => {
    const { blocks, bsize } = await statfs(host.dataDirectory);
    return blocks * bsize;
  });
  measured('data_bytes', 'Size of the data directory: the state and the log', () =>
    bytesBelow(host.dataDirectory),
  );
  for (const kind of ['certificate', 'revocation_list'] as const) {
    const gauge: Gauge = new Gauge({
      name: `futurestore_${kind}_expiration_timestamp_seconds`,
      help: credentialTexts[kind],
      labelNames: ['use', 'realm', 'subject'],
      registers,
      collect: () => {
        // A renewed authority may have another name.
        gauge.reset();
        const found = host.credentials().filter((one) => one.kind === kind);
        // If several have the same labels, the first to end counts.
        for (const { labels, untilMs } of found.sort((a, b) => b.untilMs - a.untilMs))
          gauge.set(labels, untilMs / 1000);
      },
    });
  }
};
