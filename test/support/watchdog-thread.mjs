// The timer of watchdog.ts. It needs a thread of its own, because the tests may block theirs.
import { spawnSync } from 'node:child_process';
import { writeSync } from 'node:fs';
import process from 'node:process';
import { parentPort } from 'node:worker_threads';

let timer;
let lastTest;

/** The worker's process and its children, as `ps` lists them. */
const family = () => {
  const columns = 'pid=,ppid=,stat=,etime=,time=,args=';
  const { stdout, pid: ps } = spawnSync('ps', ['-A', '-o', columns], { encoding: 'utf8' });
  return (stdout ?? '').split('\n').flatMap((line) => {
    const [pid, parent] = line.trim().split(/ +/).map(Number);
    return pid !== ps && [pid, parent].includes(process.pid) ? [{ pid, line: line.slice(0, 300) }] : [];
  });
};

const expire = ({ file, timeoutMs }) => {
  const processes = family();
  const lines = [
    `${file} did not end within ${timeoutMs / 1000} s, so its worker is killed.`,
    lastTest === undefined
      ? 'No test has started.'
      : `The last test started ${Math.round((performance.now() - lastTest.atMs) / 1000)} s ago: ${lastTest.name}`,
    'Processes (id, parent, state, age, CPU time, command):',
    ...processes.map(({ line }) => line),
  ];
  writeSync(2, `${lines.join('\n')}\n`);
  // One call: a blocked test would continue as soon as its child is dead.
  const children = processes.map(({ pid }) => pid).filter((pid) => pid !== process.pid);
  spawnSync('sh', ['-c', `kill -KILL ${process.pid} ${children.join(' ')}`]);
};

parentPort.on('message', (progress) => {
  if ('test' in progress) lastTest = { name: progress.test, atMs: performance.now() };
  else {
    lastTest = undefined;
    clearTimeout(timer);
    timer = setTimeout(expire, progress.timeoutMs, progress);
  }
});
