description: Build all parts of the shop in parallel
lockstep: false # faster, and safe here: the futures put the work in order
parameters:
  version: { type: String }
  web: { type: 'Array[String]', default: [web1, web2, web3] }
steps:
  - name: primary
    apply: shop::primary
    targets: db1
  - name: replica
    apply: shop::replica
    targets: db2
    require: [] # starts immediately: each catalog awaits the values that it needs from the others
  - name: web
    apply: shop::web
    parameters: { version: $version }
    targets: $web
    require: []
  - name: balancer
    apply: shop::balancer
    parameters: { web: $web }
    targets: lb1
    require: []
  - name: smoke
    apply: shop::smoke_test
    parameters: { version: $version }
    targets: mon1
