#!/usr/bin/env bash
# Makes the files of this folder from the first release: run `test/first-release/make.sh` in the repository's root, with its
# whole history there. It needs about a minute, and the ports 27421, 27431 and 27441 of this machine.
set -euo pipefail
release=5647859
here=$(cd "$(dirname "$0")" && pwd)
root=$(git -C "$here" rev-parse --show-toplevel)
work=$(mktemp -d)
server=
trap '[ -z "$server" ] || kill -9 "$server"; rm -rf "$work"' EXIT

git -C "$root" archive "$release" | tar -x -C "$work"
ln -s "$root/node_modules" "$work/node_modules"
cd "$work"
npm run --silent build

# A server with something of everything.
fs() { node dist/cli/futurestore.js "$@"; }
fs init cluster --servers 1 --port 27421 >/dev/null
export FUTURESTORE_PROFILE="$work/cluster/admin.yaml"
node dist/cli/futurestore.js server --config cluster/server-1/server.yaml >server.log &
server=$!
until fs status >/dev/null 2>&1; do
  kill -0 "$server" || { cat server.log; exit 1; }
  sleep 0.2
done

fs declare nodes/web1/out/pending
fs declare nodes/web1/out/late --deadline 1s
fs resolve nodes/web1/out/url http://web1:8080
fs resolve nodes/web1/out/url http://web1:9090 --supersede
fs resolve nodes/web1/out/token t0p --sensitive --ttl 8760h
fs resolve nodes/web1/out/short-lived gone --ttl 1s
fs resolve nodes/web1/out/settings '{"port":80}' --content-type application/json
head -c 3000 /dev/zero | fs resolve nodes/web1/out/zeros - --content-type application/octet-stream
fs reject nodes/web1/out/cert --code NO_CA --message 'the CA did not answer'
fs resolve nodes/web1/out/deleted x
fs delete nodes/web1/out/deleted
fs member add server-2 >/dev/null
fs acl apply cluster/policy.yaml
fs acl revoke agents:web9
sleep 2

# A session whose client is gone without closing it, and a future that is tied to it.
node --input-type=module - <<'PROGRAM'
import { connectWithProfile } from './dist/client/index.js';
const client = connectWithProfile(process.env.FUTURESTORE_PROFILE, { sessionGraceMs: 24 * 3_600_000 });
await client.declare('nodes/web1/out/tied', { tied: true });
process.exit(0);
PROGRAM

fs snapshot save "$work/backup.snapshot"
fs list '**' --json --values >"$here/futures.json"
fs acl get --json >"$here/policies.json"
fs acl revocations --json >"$here/revocations.json"
fs member list --json >"$here/members.json"
# The last entries are in the log, but not yet in the state on disk.
fs resolve nodes/web1/out/last 'only in the log'
kill -9 "$server"
wait "$server" || true
server=
tar -czf "$here/data.tar.gz" -C "$work" backup.snapshot -C "$work/cluster/server-1" data
