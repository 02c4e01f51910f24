#!/bin/sh
# Every program of examples/procedures, by a link with its name. A fact is a file in $SITE, and $SITE/rules says what the programs do.
# Nothing sleeps: a restarted service counts as down until a plan has waited for it, so a plan that does not wait is always caught.
cd "$SITE" || exit 1
call="${0##*/}${1:+ $*}"
echo "$NODE: $call" >>calls

has() { [ -e "$1" ]; }
add() { for fact; do : >"$fact"; done; }
remove() { rm -f "$@"; }
violation() { echo "$NODE: $*" >>violations; }

# all FACT NODE…
all() {
  fact=$1
  shift
  for one; do has "$fact.$one" || return 1; done
}

# only FACT NODE: no other node has the fact.
only() {
  for file in "$1".*; do
    if has "$file" && [ "$file" != "$1.$2" ]; then return 1; fi
  done
}

restart() {
  add "down.$NODE"
  only down "$NODE" || violation 'went down while another node was down'
  has "broken.$NODE" || add "updated.$NODE"
}

wait_until_up() { ! has "broken.$1" && remove "down.$1"; }

unknown() {
  violation "no stand-in for $call"
  exit 127
}

. ./rules
