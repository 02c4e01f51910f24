/** Reads and checks the file of an import, a few entries at a time. */
import { decodeTextStream } from '../../lib/text/index.ts';
import { JsonTextError, parseJson } from '../../protocol/index.ts';
import { checkedEntry, type Entry } from './entries.ts';
import { BadLine, ObjectSplitter, type ObjectText } from './object-splitter.ts';
import { SeenKeys } from './seen-keys.ts';

export interface LocatedEntry {
  readonly entry: Entry;
  readonly line: number;
}

/** Generous, so that a value that is JSON instead of a string gets the message that says so. */
const jsonLimits = { depthMax: 64, valuesMax: 100_000 };

const groupLengthMax = 256 * 1024;

const entryIn = ({ text, line }: ObjectText): Entry => {
  try {
    const entry = checkedEntry(parseJson(text, jsonLimits) as ReadonlyMap<string, unknown>);
    if (typeof entry === 'string') throw new BadLine(line, entry);
    return entry;
  } catch (error) {
    if (!(error instanceof JsonTextError)) throw error;
    const lineBreaks = text.slice(0, error.offset).match(/\r\n?|\n/g)?.length ?? 0;
    const entryStart = lineBreaks === 0 ? '' : ` that starts in line ${line}`;
    throw new BadLine(
      line + lineBreaks,
      `the entry${entryStart} is not valid JSON (${error.problem}): correct it`,
    );
  }
};

/** Ends normally only if the whole file is valid. Throws BadLine or EncodingError. */
export async function* readEntries(
  bytes: AsyncIterable<Uint8Array>,
  groupEntriesMax: number,
): AsyncGenerator<readonly LocatedEntry[], void, undefined> {
  const splitter = new ObjectSplitter();
  const seen = new SeenKeys();
  let group: LocatedEntry[] = [];
  let groupLength = 0;
  for await (const piece of decodeTextStream(bytes)) {
    for (const object of splitter.add(piece)) {
      const entry = entryIn(object);
      if (!seen.add(entry.key))
        throw new BadLine(object.line, `${entry.key} is in the file twice: remove one of its entries`);
      group.push({ entry, line: object.line });
      groupLength += object.text.length;
      if (group.length < groupEntriesMax && groupLength < groupLengthMax) continue;
      yield group;
      group = [];
      groupLength = 0;
    }
  }
  splitter.end();
  if (group.length > 0) yield group;
}
