/** The source locations in a waiting record: where a client waits, and where it publishes its own keys (`owes`). */
import { shortened } from '../../protocol/waiting/index.ts';
import type { WaitLocation, WaitingRecord } from '../../protocol/waiting/index.ts';

/** Reads a location from unvalidated JSON. `what` names the resource. */
const placeOf = (json: unknown): WaitLocation => {
  if (typeof json !== 'object' || json === null) return {};
  const what = 'what' in json && typeof json.what === 'string' ? json.what : undefined;
  const file = 'file' in json && typeof json.file === 'string' ? json.file : undefined;
  const line = 'line' in json && typeof json.line === 'number' ? json.line : undefined;
  return {
    ...(what !== undefined && { what: shortened(what) }),
    ...(file !== undefined && { file: shortened(file) }),
    ...(line !== undefined && { line }),
  };
};

const listOf = (json: unknown, field: 'waits' | 'owes'): readonly unknown[] => {
  const fields: Partial<Readonly<Record<string, unknown>>> =
    typeof json === 'object' && json !== null ? { ...json } : {};
  const list = fields[field];
  return Array.isArray(list) ? list : [];
};

/** Encodes JSON in the shape of a stored record, with only the locations. */
const encodeLocations = ({ waits, owes }: WaitingRecord): Uint8Array => {
  const onlyLocation = ({ what, file, line }: WaitLocation): object => ({ what, file, line });
  const json = JSON.stringify({ waits: waits.map(onlyLocation), owes: owes.map(onlyLocation) });
  return new TextEncoder().encode(json);
};

/**
 * The source locations of a record's waits, followed by those of its owed keys. Only explanations need them, and as objects they
 * would use more memory than the rest of the wait graph. So they are parsed on demand from the bytes that the store holds anyway.
 */
export class Places {
  readonly #jsonBytes: Uint8Array;

  /** `storedJson` is the same record as the store holds it. Without it, the record's locations are encoded here. */
  constructor(record: WaitingRecord, storedJson?: Uint8Array) {
    this.#jsonBytes = storedJson ?? encodeLocations(record);
  }

  at(index: number): WaitLocation {
    const json: unknown = JSON.parse(new TextDecoder().decode(this.#jsonBytes));
    const entries = [...listOf(json, 'waits'), ...listOf(json, 'owes')];
    return placeOf(entries[index]);
  }
}
