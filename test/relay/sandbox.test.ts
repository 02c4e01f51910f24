/** test/processes/hosts.test.ts runs the relay in the real sandbox. */
import { expect, test } from 'vitest';
import { sandboxBootId } from '../../src/orchestration/processes/proc.ts';
import { showsSandbox } from '../../src/relay/orders/sandbox.ts';

const system = '51 30 8:1 / / ro,nosuid,relatime shared:1 - ext4 /dev/sda1 rw';
const home = '60 51 0:25 /systemd/inaccessible/dir /home ro,nosuid,nodev,noexec master:5 - tmpfs tmpfs rw';
const tmp =
  '61 51 8:1 /tmp/systemd-private-94dc3730a807413580cbac0a210026a9-futurestore-relay.service-Xy12/tmp /tmp rw - ext4 /dev/sda1 rw';

test.each([
  ['our sandbox', [system, home, tmp], true],
  ['our sandbox where /home is a link', [system, home.replace('/home', '/var/home'), tmp], true],
  ["a site's own, which can write", [system.replace(' ro,', ' rw,'), home, tmp], false],
  ["a site's own, which sees /home", [system, '60 51 8:2 / /home ro - ext4 /dev/sda2 rw', tmp], false],
  ["a site's own, which shares /tmp", [system, home, '61 51 0:30 / /tmp rw - tmpfs tmpfs rw'], false],
  ['a read-only container', [system], false],
])('recognizes %s', (_, mounts, isOurs) => {
  expect(showsSandbox(`${mounts.join('\n')}\n`)).toBe(isOurs);
});

test("in the sandbox, the boot id is systemd's, in the kernel's format", () => {
  expect(sandboxBootId([system, home, tmp].join('\n'))).toBe('94dc3730-a807-4135-80cb-ac0a210026a9');
  expect(sandboxBootId([system, home].join('\n'))).toBeUndefined();
});
