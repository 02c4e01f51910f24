description: Release a version of the shop, one web server at a time
parameters:
  version: { type: String }
  last: { type: String, description: The version to roll back to if the new one fails }
  web: { type: 'Array[String]', default: [web1, web2, web3] }
steps:
  - name: web
    apply: shop::web
    parameters: { version: $version }
    targets: $web
    concurrency: 1 # the first node that fails stops the others
    check: { apply: shop::healthy, tries: 3, try_sleep: 1s }
  - name: smoke
    apply: shop::smoke_test
    parameters: { version: $version }
    targets: mon1
  - name: undo
    plan: rollback
    parameters: { version: $last, web: $web }
    when: smoke.failed
