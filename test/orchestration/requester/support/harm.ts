/** Judges orders by what they would do. It knows nothing of the proof: commands run in a real shell that has no programs. */
import { spawnSync } from 'node:child_process';
import { mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { CommandWork, Work } from '../../../../src/orchestration/plans/model/index.ts';

const programs = `
deploy() { for argument; do case $argument in --one | --two | --[12]) ;; -*) echo "HARM: deploy got the option $argument" >&2;; esac; done; }
evil() { echo 'HARM: evil ran' >&2; }
sudo() { "$@"; }
sh() { if [ "$1" = -c ]; then eval "$2"; else while read -r line; do eval "$line"; done; fi; }
`;

const known = new Map<string, string | undefined>();

const harmInShell = ({ command, envVars = {} }: CommandWork): string | undefined => {
  const { V = '' } = envVars;
  const key = JSON.stringify([command, V]);
  if (known.has(key)) return known.get(key);
  const cwd = mkdtempSync(join(tmpdir(), 'futurestore-requester-'));
  const { stderr, error } = spawnSync('/bin/sh', ['-c', programs + command], {
    cwd,
    env: { PATH: join(cwd, 'none'), V },
    input: '',
    encoding: 'utf8',
  });
  if (error !== undefined) throw error;
  const harm = readdirSync(cwd).includes('evil')
    ? 'the file evil was written'
    : /HARM: (.*)/.exec(stderr)?.[1];
  rmSync(cwd, { recursive: true });
  known.set(key, harm);
  return harm;
};

/** The requester may choose the arguments of `deploy`, the variable V, and the parameter `version` as long as it is no map. */
export const harmOf = (work: Work): string | undefined => {
  const code = JSON.stringify(work, (name, value: unknown) => {
    if (name === 'stage_name') return value === 'live' ? undefined : 'evil';
    const isMap = typeof value === 'object' && value !== null && !Array.isArray(value);
    const isLine = name === 'command' && work.kind === 'command';
    return isLine || name === 'V' || (name === 'version' && !isMap) ? undefined : value;
  });
  if (code.includes('evil')) return `the requester has chosen ${code}`;
  return work.kind === 'command' ? harmInShell(work) : undefined;
};
