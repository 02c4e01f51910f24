node 'db1' { include shop::database }
node 'app1', 'app2' { include shop::application }
node 'lb1' { include shop::balancer }
