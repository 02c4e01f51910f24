# @summary Pretends to restart a web server.
class demo::restart {
  exec { 'restart the web server':
    command => '/bin/sleep 2',
  }
}
