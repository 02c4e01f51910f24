/**
 * Reads only the beginning of a revocation list: its authority and its dates. Reading all entries of a long list takes
 * seconds, in which a server could not answer.
 */
import { derElementAt, derElementsIn, derTags, objectIdentifierIn } from '../../protocol/index.ts';
import type { DerElement } from '../../protocol/index.ts';

interface RevocationListHead {
  /** The authority's common name, or else all parts of its name. */
  readonly issuer: string;
  /** Milliseconds since 1970. */
  readonly fromMs: number;
  /** Undefined: the list does not say when the next one comes. */
  readonly untilMs: number | undefined;
}

/** The usual parts of a name, by their object identifiers. */
const partNames: Readonly<Record<string, string>> = {
  '2.5.4.3': 'CN',
  '2.5.4.6': 'C',
  '2.5.4.7': 'L',
  '2.5.4.8': 'ST',
  '2.5.4.10': 'O',
  '2.5.4.11': 'OU',
  '2.5.4.12': 'T',
  '2.5.4.4': 'SN',
  '2.5.4.42': 'G',
  '2.5.4.43': 'I',
  '0.9.2342.19200300.100.1.25': 'DC',
  '1.2.840.113549.1.9.1': 'E',
};

/** UTCTime has two digits for the year, from 1950 to 2049. */
const timeIn = (bytes: Buffer, { tag, content, end }: DerElement): number | undefined => {
  if (tag !== derTags.utcTime && tag !== derTags.generalizedTime) return undefined;
  const text = bytes.toString('latin1', content, end);
  const digits =
    tag === derTags.generalizedTime ? text : `${Number(text.slice(0, 2)) < 50 ? '20' : '19'}${text}`;
  const ms = Date.parse(
    digits.replace(/^(\d{4})(\d\d)(\d\d)(\d\d)(\d\d)(\d\d)(?:\.\d+)?Z$/, '$1-$2-$3T$4:$5:$6Z'),
  );
  return Number.isNaN(ms) ? undefined : ms;
};

/** For messages and a label of the metrics. The library for certificates would slow down the start of a server. */
const nameIn = (bytes: Buffer, name: DerElement): string => {
  const parts = [...derElementsIn(bytes, name)]
    .flatMap((set) => [...derElementsIn(bytes, set)])
    .map((attribute) => {
      const type = derElementAt(bytes, attribute.content);
      const { tag, content, end } = derElementAt(bytes, type.end);
      const value = Buffer.from(bytes.subarray(content, end));
      const identifier = objectIdentifierIn(bytes, type);
      return {
        type: partNames[identifier] ?? identifier,
        text: tag === derTags.bmpString ? value.swap16().toString('utf16le') : value.toString(),
      };
    });
  return (
    parts.find(({ type }) => type === 'CN')?.text ??
    parts.map(({ type, text }) => `${type}=${text}`).join(', ')
  );
};

/** Throws if the text (PEM) does not begin like a list. */
export const revocationListHead = (pem: string): RevocationListHead => {
  const bytes = Buffer.from(pem.replaceAll(/-----[^-]+-----|\s/g, ''), 'base64');
  const list = derElementAt(bytes, derElementAt(bytes, 0).content);
  const first = derElementAt(bytes, list.content);
  const algorithm = first.tag === derTags.integer ? derElementAt(bytes, first.end) : first;
  const issuer = derElementAt(bytes, algorithm.end);
  const thisUpdate = derElementAt(bytes, issuer.end);
  const fromMs = timeIn(bytes, thisUpdate);
  if (list.tag !== derTags.sequence || issuer.tag !== derTags.sequence || fromMs === undefined)
    throw new TypeError('this is no revocation list');
  const isLast = thisUpdate.end >= list.end;
  return {
    issuer: nameIn(bytes, issuer),
    fromMs,
    untilMs: isLast ? undefined : timeIn(bytes, derElementAt(bytes, thisUpdate.end)),
  };
};
