# @summary Removes files and directories, except for what is mounted in them. A `file` with `force` would delete that too.
# @api private
# @param paths Absolute paths.
define futurestore::removal (Array[String[1], 1] $paths) {
  $functions = epp('futurestore/except-mounts.sh.epp')
  $words = $paths.join(' ')
  exec { "futurestore: remove ${title}":
    command   => "${functions}except_mounts delete ${words}",
    onlyif    => "${functions}except_mounts echo ${words} | grep -q .",
    provider  => shell,
    path      => ['/usr/bin', '/bin'],
    logoutput => true,
  }
}
