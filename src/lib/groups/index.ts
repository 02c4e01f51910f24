/** The user groups of this machine, for options that give a group access to a file or socket. */
import { readFileSync } from 'node:fs';

/** The ID of a group, given by its name or number. Undefined if /etc/group has no such name. */
export const findGroupId = (group: string): number | undefined => {
  if (/^[0-9]{1,10}$/.test(group)) return Number(group);
  // Each line is name:password:id:members.
  const line = readFileSync('/etc/group', 'utf8')
    .split('\n')
    .find((candidate) => candidate.startsWith(`${group}:`));
  const id = line?.split(':')[2];
  return id === undefined ? undefined : Number(id);
};
