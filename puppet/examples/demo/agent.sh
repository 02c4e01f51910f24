#!/bin/sh
# Stands in for `puppet agent` and its Puppet server on a demo web node, because a real Puppet server needs a gigabyte and a minute to
# start. It does what a run of this manifest does, and reports the run as the Puppet module would:
#
#   file { 'app.conf': content => Deferred('futurestore::get', ['nodes/demo-db/out/address', { 'default' => 'none' }]) }
set -eu
node=$1 home=$2 admin_profile=$3
key=nodes/demo-db/out/address
run=$(date +%s)-$$

# The compiler's record of the catalog.
futurestore resolve "reruns/drafts/$node/$run" '{"complete":true,"inputs":[]}' --profile "$admin_profile" >/dev/null

generation=$(futurestore get "$key" --json 2>/dev/null | grep '"state": *"resolved"' | sed 's/.*"generation": *\([0-9]*\).*/\1/')
address=$(futurestore get "$key" 2>/dev/null) || address=none
printf '%s uses the database at %s\n' "$node" "$address" | tee "$home/app.conf"

# The record of the run, with the input that it has read.
futurestore resolve "nodes/$node/runs/demo" --supersede --content-type application/json >/dev/null \
  "{\"outcome\":\"changed\",\"catalog\":{\"uuid\":\"$run\"},\"inputs\":[{\"key\":\"$key\",\"digest\":${generation:-0}}]}"
# Puppet's exit code for a run with changes.
exit 2
