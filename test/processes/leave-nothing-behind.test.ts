import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdtempSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, describe, expect, test } from 'vitest';
import { eventually, ProcessCluster } from '../support/process-cluster.ts';

/** In a test run of its own, which this file starts: where to write the ids of its processes. */
const noteFile = process.env['FUTURESTORE_TEST_HANGS'];

interface Note {
  readonly worker: number;
  readonly servers: readonly number[];
}

const isAlive = (pid: number): boolean => {
  try {
    return process.kill(pid, 0);
  } catch {
    return false;
  }
};

if (noteFile !== undefined)
  test('a run that never ends', async () => {
    const cluster = await ProcessCluster.start({ servers: 2 });
    // What is paused takes no other signal.
    cluster.pause(2, 'SIGSTOP');
    const note: Note = { worker: process.pid, servers: cluster.ids.map((id) => cluster.processId(id)) };
    // Renamed, so that nobody reads half of it.
    writeFileSync(`${noteFile}.new`, JSON.stringify(note));
    renameSync(`${noteFile}.new`, noteFile);
    await new Promise(() => {});
  });

describe.runIf(noteFile === undefined)('the servers of a test end', () => {
  const directory = mkdtempSync(join(tmpdir(), 'futurestore-killed-'));
  afterAll(() => rmSync(directory, { recursive: true, force: true }));

  test.each(['run', 'worker'] as const)('when its %s is killed', async (killed) => {
    const file = join(directory, killed);
    const args = ['run', '--project', 'processes', 'test/processes/leave-nothing-behind.test.ts'];
    const child = spawn(process.execPath, [join('node_modules', 'vitest', 'vitest.mjs'), ...args], {
      env: { ...process.env, FUTURESTORE_TEST_HANGS: file, TMPDIR: directory },
      stdio: 'ignore',
    });
    const ended = once(child, 'exit');
    await eventually('its servers run', async () => existsSync(file));
    const { worker, servers } = JSON.parse(readFileSync(file, 'utf8')) as Note;
    expect(servers.every(isAlive)).toBe(true);
    process.kill(killed === 'run' ? (child.pid ?? 0) : worker, 'SIGKILL');
    await eventually('all are gone', async () => ![worker, ...servers].some(isAlive));
    await ended;
  });
});
