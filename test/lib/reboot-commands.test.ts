/** Which commands count as reboots, in the command, in plans and in the Puppet module. None of them is run. */
import { spawnSync } from 'node:child_process';
import { expect, test } from 'vitest';
import { commandReboots, shellLineReboots } from '../../src/lib/text/index.ts';

const lines = {
  always: [
    'reboot',
    'systemctl reboot',
    '/usr/bin/systemctl --no-wall kexec',
    'systemctl --message "new kernel" reboot',
    'shutdown -r +5',
    '/sbin/shutdown -rf now "it\'s time" </dev/null >/dev/null 2>&1 &',
    'init 6',
    'sudo -n -u root LANG=C /sbin/reboot',
    'timeout 5s systemctl reboot',
    'systemd-run --on-active=5 systemctl reboot',
    'apt-get -y upgrade 2>&1 && sudo reboot',
    'drain || true; reboot || true',
    'upgrade &&\n  reboot # at last\n',
    "nohup sh -c 'sleep 2 && reboot' &",
    'sudo bash -ec "upgrade; shutdown -r \\"+1\\""',
    '(sleep 2; reboot) &',
    '(sleep 2 && reboot) &',
    'upgrade && { sync; reboot; }',
    'cat > notes <<END\nsome text\nEND\nreboot',
  ],
  sometimes: [
    'needs-restarting -r || reboot',
    'needs-restarting -r || { sync; reboot; }',
    'needs-restarting -r || (sync; reboot)',
    'test -e /run/reboot-required && reboot || true',
    'test -e /run/reboot-required && reboot; true',
    'test -e /run/reboot-required && { sync; reboot; } || true',
    'if [ -e /run/reboot-required ]; then\n  shutdown -r +1\nfi',
    'test -e /run/reboot-required || exit 0; reboot',
    '(sleep 1; test -e /run/reboot-required && reboot) &',
    "sh -c 'test -e /run/reboot-required && reboot' || true",
    'finish() { sync; reboot; }',
    'sh -c "is-current || reboot"',
  ],
  never: [
    '',
    'systemctl restart reboot',
    'systemctl reboot --dry-run',
    'systemctl --host=db2 reboot',
    'shutdown -r -k now',
    'shutdown -c',
    'shutdown -h now',
    'last reboot',
    'command -v reboot',
    'ssh db2 sudo reboot',
    'test -e /run/reboot-required',
    'echo "upgrade && reboot" \'; reboot\'',
    'true # ; reboot',
    "cat > script <<'END'\nreboot\nEND",
    'sh reboot',
  ],
};
const cases = Object.entries(lines).flatMap(([verdict, all]) => all.map((line) => [line, verdict] as const));

test.each(cases)('%j reboots %s', (line, verdict) => {
  expect([shellLineReboots(line), commandReboots(['/bin/sh', '-c', line])]).toEqual([verdict, verdict]);
});

test('the arguments of a program are not shell code', () => {
  expect(commandReboots(['echo', 'done', '&&', 'reboot'])).toBe('never');
});

test.skipIf(spawnSync('ruby', ['--version']).status !== 0)('the Puppet module agrees', () => {
  const script = `puts JSON.generate(JSON.parse($stdin.read).map { |line| [line, PuppetX::Futurestore::RebootCommand.reboots(line)] })`;
  const { stdout, stderr } = spawnSync(
    'ruby',
    ['-rjson', '-r./puppet/lib/puppet_x/futurestore/reboot_command', '-e', script],
    { input: JSON.stringify(cases.map(([line]) => line)), encoding: 'utf8' },
  );
  expect(stderr).toBe('');
  expect(JSON.parse(stdout)).toEqual(cases);
});
