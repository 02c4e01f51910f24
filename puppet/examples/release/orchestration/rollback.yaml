description: Roll the shop back to a version, one web server at a time
parameters:
  version: { type: String }
  web: { type: TargetSpec }
steps:
  - name: web
    apply: shop::web
    parameters: { version: $version }
    targets: $web
    concurrency: 1
