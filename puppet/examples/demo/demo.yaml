description: The web servers wait for the database's port, and then restart one at a time
steps:
  - name: database
    targets: demo-db
    command: sleep 3 && futurestore resolve nodes/demo-db/out/port 5432 --ttl 1m --supersede
  - name: configure
    targets: demo-web*
    require: [] # starts at once, and waits for the port
    command: futurestore await nodes/demo-db/out/port
  - name: confirm
    approve: Restart the web servers?
  - name: restart
    targets: demo-web*
    concurrency: 1
    command: sleep 2 && echo restarted
