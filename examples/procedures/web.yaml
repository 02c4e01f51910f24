# Follows lamp_haproxy/rolling_update.yml of ansible/ansible-examples.
description: Update the web servers one at a time, without losing a request
parameters:
  version: { type: 'Pattern[/\A[0-9a-z][0-9a-z._-]*\z/]' }
steps:
  - name: web
    plan: web_server
    for_each: { node: web* }
    parameters: { version: $version }
