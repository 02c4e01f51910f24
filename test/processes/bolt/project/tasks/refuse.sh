#!/bin/sh
echo '{"_error": {"kind": "site/refused", "msg": "the password hunter2 is wrong"}}'
