/** The traits of a site's keys. They are combined independently, because guarantees fail where two features meet. */
import { resolveOperation, type Operation } from '../../src/client/index.ts';
import { sealedContentType } from '../../src/protocol/index.ts';

/** `kept`: a short TTL that is renewed in time. `lapsing`: a short TTL that often ends. */
const lifetimes = ['endless', 'long', 'kept', 'lapsing'] as const;
export const protections = ['plain', 'secret', 'sealed'] as const;
const renewals = ['touch', 'new value'] as const;

export type Protection = (typeof protections)[number];

export interface Traits {
  readonly lifetime: (typeof lifetimes)[number];
  readonly protection: Protection;
  readonly renewal: (typeof renewals)[number];
}

export const ttlsMs: Readonly<Record<Traits['lifetime'], number | undefined>> = {
  endless: undefined,
  long: 86_400_000,
  kept: 4000,
  lapsing: 2500,
};

const combinations: readonly Traits[] = lifetimes.flatMap((lifetime) =>
  protections.flatMap((protection) => renewals.map((renewal) => ({ lifetime, protection, renewal }))),
);

/** Draws without replacement, so that every combination occurs before any is repeated. */
export const drawTraits = (count: number, random: () => number): Traits[] => {
  const drawn: Traits[] = [];
  for (let left: Traits[] = []; drawn.length < count;) {
    if (left.length === 0) left = [...combinations];
    drawn.push(...left.splice(Math.floor(random() * left.length), 1));
  }
  return drawn;
};

/** Servers recognise a sealed value by its content type alone. Nothing is encrypted, because that cannot run under virtual time. */
export const publication = (
  key: string,
  value: string,
  {
    protection,
    ttlMs,
    supersede = true,
  }: { readonly protection: Protection; readonly ttlMs?: number | undefined; readonly supersede?: boolean },
): Operation =>
  resolveOperation(key, value, {
    supersede,
    sensitive: protection !== 'plain',
    ...(protection === 'sealed' && { contentType: sealedContentType }),
    ...(ttlMs !== undefined && { ttlMs }),
  });
