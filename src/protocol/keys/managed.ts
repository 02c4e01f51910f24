/** The keys that Futurestore's own programs write and act on, as opposed to users' data. */
import { isNodeStatusKey } from './nodes.ts';
import { parseScheduleKey } from './plans.ts';

/** Whole folders, because a later version may act on more keys in them. */
const managedFolders =
  /^(?:futurestore|reruns|shared\/futurestore\/packages|nodes\/[^/]+\/(?:orders|relay|runs)|plans\/[^/]+\/(?:runs|requests))\//;

const publication = /^plans\/[^/]+\/published$/;

/** Whether writing or deleting the key could start, repeat or disturb work, or falsify a record of it. */
export const isManagedKey = (key: string): boolean =>
  managedFolders.test(key) ||
  (key.startsWith('nodes/') && isNodeStatusKey(key)) ||
  (key.startsWith('schedules/') && parseScheduleKey(key) !== undefined) ||
  publication.test(key);
