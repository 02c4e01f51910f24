#!/bin/sh
printf '{"user": "%s", "variable": "%s", "_sensitive": %s}\n' "$(id -un)" "$PT_password" "$(cat)"
