/** A write that lacks the protection of its key reaches no server's disk. No client can see that, so this check watches the disks. */
import type { Storage } from '../../../src/store/disk/index.ts';
import { carelessMark } from '../../workloads/index.ts';

const isCareless = (bytes: Uint8Array | undefined): boolean =>
  bytes !== undefined && Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).includes(carelessMark);

export const watchForPlaintext = (storage: Storage, onFound: () => void): void => {
  const write = storage.write.bind(storage);
  storage.write = (batch) => {
    const { entries, stateWrites } = batch;
    if (
      entries.some(({ payload }) => isCareless(payload)) ||
      stateWrites.some(({ value }) => isCareless(value))
    )
      onFound();
    return write(batch);
  };
};
