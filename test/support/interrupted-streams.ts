/** Lets a test act at an exact point of a transfer. */
import type { Client } from '../../src/client/index.ts';

/** Calls `interrupt` once, and waits for it, when 3 MB have passed in the client's streams. That is more than one window. */
export const interruptedStreams = (
  client: Client,
  interrupt: (stream: { close(): void }) => unknown,
): { readonly openStream: Client['openStream']; readonly bytes: () => number } => {
  const open = client.openStream.bind(client);
  let bytes = 0;
  const openStream: Client['openStream'] = async (request) => {
    const stream = await open(request);
    const passed = async ({ length }: Uint8Array): Promise<void> => {
      bytes += length;
      if (bytes >= 3e6 && bytes - length < 3e6) await interrupt(stream);
    };
    return {
      header: stream.header,
      finished: stream.finished,
      end: () => stream.end(),
      close: () => stream.close(),
      write: (part) => passed(part).then(() => stream.write(part)),
      async *[Symbol.asyncIterator]() {
        for await (const chunk of stream) {
          await passed(chunk.bytes);
          yield chunk;
        }
      },
    };
  };
  return { openStream, bytes: () => bytes };
};
