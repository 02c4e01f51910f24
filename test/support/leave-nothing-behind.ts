/**
 * Imported for its effect: whatever this process has started ends with it, however it ends. A test that is killed, or
 * crashes, cannot stop its servers any more, and they would continue for ever.
 *
 * All children inherit a variable with this process's id. A shell waits until its input ends, which the kernel sees to when
 * this process is gone, and then kills every process that has the variable.
 */
import { spawn } from 'node:child_process';
import type { Socket } from 'node:net';
import process from 'node:process';

const variable = 'FUTURESTORE_STARTED_BY';

/** More than once: a process may start another one while it is being looked for. */
const supervisor = `
cat >/dev/null
while found=$(grep -lzxF "$1" /proc/[0-9]*/environ 2>/dev/null); [ -n "$found" ]; do
  for file in $found; do
    id=\${file#/proc/}
    kill -KILL "\${id%/environ}" 2>/dev/null
  done
  sleep 0.1
done`;

const mark = `${process.pid}`;
if (process.env[variable] !== mark) {
  const { [variable]: _outer, ...environment } = process.env;
  // In a session of its own: Ctrl-C goes to all processes of a terminal.
  const child = spawn('sh', ['-c', supervisor, 'sh', `${variable}=${mark}`], {
    detached: true,
    env: environment,
    stdio: ['pipe', 'ignore', 'ignore'],
  });
  child.unref();
  (child.stdin as Socket).unref();
  process.env[variable] = mark;
  // A worker of a test run that was killed would finish its file first.
  process.once('disconnect', () => process.exit(1));
}
