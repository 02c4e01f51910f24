/** For `node --import`. At SIGUSR2, the process prints how much memory is alive in its main thread. */
import { heapBytes } from './heap-bytes.ts';

process.on('SIGUSR2', () => {
  console.log(`live bytes: ${heapBytes() + process.memoryUsage().arrayBuffers}`);
});
