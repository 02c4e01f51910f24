description: Apply the database's and the web servers' classes together, then restart the web servers one at a time
steps:
  - name: database
    targets: demo-db
    apply: demo::database
  - name: configure
    targets: demo-web*
    require: [] # starts at once: only the resource that needs the port waits for it
    apply: demo::web
  - name: confirm
    approve: Restart the web servers?
  - name: restart
    targets: demo-web*
    concurrency: 1
    apply: demo::restart
