/** What it costs to seal a value of 1 KB for ten readers, and to open it, with keys like those of `futurestore cert` and of Puppet. */
import { issue, makeCa } from '../../test/support/certificates.ts';
import type { Future } from '../../src/protocol/index.ts';
import { certificateKey } from '../../src/protocol/keys/index.ts';
import type { MicroCase } from './cases.ts';
import type { Modules } from './modules.ts';

const readers = 10;
const key = 'nodes/db1/out/password';
const value = Buffer.alloc(1024, 'a');

type Sealed = Modules['sealed'];

const fieldOf = async ({ Seals }: Sealed, rsaBits: number | undefined) => {
  const ca = await makeCa('agents');
  const nodes = await Promise.all(
    Array.from({ length: readers }, (_, at) =>
      issue(ca, { cn: `web${at}`, ...(rsaBits !== undefined && { rsaBits }) }),
    ),
  );
  const trust = () => ({ authorities: [ca.cert], lists: [] });
  const [producer, reader] = [nodes[0], nodes[1]].map(
    (certificate) => new Seals(() => ({ ...certificate, trust })),
  );
  if (producer === undefined || reader === undefined) throw new Error('there are no certificates');
  const base = {
    generation: 1,
    state: 'resolved',
    revision: 1,
    sensitive: false,
    producer: 'agents:db1',
  } as const;
  const certificates = new Map(nodes.map(({ cert }, at) => [certificateKey(`web${at}`), cert] as const));
  const get = (of: string): Future | undefined => {
    const found = certificates.get(of);
    return found === undefined
      ? undefined
      : { ...base, key: of, value: Buffer.from(found), contentType: 'text/plain', changedAtMs: 0 };
  };
  let stored: Future | undefined;
  const seal = async (): Promise<void> => {
    await producer.resolve(
      {
        kind: 'resolve',
        key,
        value,
        contentType: 'text/plain',
        sensitive: true,
        supersede: true,
        preconditions: {},
      },
      Array.from({ length: readers }, (_, at) => `web${at}`),
      {
        get: (of) => Promise.resolve(get(of)),
        list: () => Promise.resolve([]),
        write: (operation) => {
          if (operation.kind === 'resolve')
            stored = {
              ...base,
              key,
              value: operation.value,
              contentType: operation.contentType,
              changedAtMs: 0,
            };
          return Promise.resolve({ generation: 1, state: 'resolved', revision: 1, unchanged: false });
        },
      },
    );
  };
  await seal();
  const open = async (): Promise<void> => {
    if (stored !== undefined && (await reader.open(stored)).sealed?.problem !== undefined)
      throw new Error('the value cannot be opened');
  };
  return { seal, open };
};

const caseOf = (what: 'seal' | 'open', rsaBits: number | undefined): MicroCase => ({
  name: `sealed values: ${what} 1 KB, ${rsaBits === undefined ? 'P-256' : `RSA ${rsaBits}`}`,
  operations: 1,
  make: ({ sealed }) => {
    const field = fieldOf(sealed, rsaBits);
    return async () => (await field)[what]();
  },
});

export const sealingCases: readonly MicroCase[] = [undefined, 2048, 4096].flatMap((rsaBits) =>
  (['seal', 'open'] as const).map((what) => caseOf(what, rsaBits)),
);
