# Fails if this node's web server does not respond.
class shop::healthy {
  exec { 'the first page':
    path    => $facts['path'],
    command => "curl -fsS http://127.0.0.1:${facts['example_port']}/",
  }
}
