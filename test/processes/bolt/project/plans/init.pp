# An ordinary Bolt plan. The calls that it makes for web1, up to the large file, are recorded in ../../calls.ts.
plan site (TargetSpec $targets, String $directory, String $large) {
  $all = get_targets($targets)
  $first = get_target('web1')
  $home = "${directory}/web1"

  $command = run_command('echo out; echo err >&2; [[ -n bash ]] && exit 3', $all, _catch_errors => true)
  $login = run_task('shop::login', $all, password => "it's hunter2")
  $other = run_task('shop::login', $all, password => 'hunter2', _run_as => 'nobody')
  $files = run_task('shop', $all)
  $refused = run_task('site::refuse', $all, _catch_errors => true)
  $script = run_script('shop/scripts/greet.sh', $all, arguments => ['a b', '-c'], _env_vars => { 'GREETING' => 'hello' })
  parallelize($all) |$target| { upload_file('shop/site', "${directory}/${target.name}/my site", $target) }
  $directory_back = download_file("${home}/my site", 'site', $first)
  $file_back = download_file("${home}/my site/index.txt", 'index', $first, _run_as => 'root')
  $broken = apply($first, _catch_errors => true) { file { "${directory}/missing/file": content => 'x' } }

  parallelize($all) |$target| { upload_file($large, "${directory}/${target.name}/large", $target) }

  $inventory = $all.map |$target| { [$target.name, $target.facts['os']['family'] =~ String, $target.features] }
  apply_prep($all)
  $applied = apply($all) { class { 'shop': directory => "${directory}/${trusted['certname']}" } }

  # Neither command finishes unless both run on the node at once.
  $waiting = background() || { run_command("touch ${home}/a; until [ -e ${home}/b ]; do sleep 0.1; done; echo met", $first) }
  run_command("until [ -e ${home}/a ]; do sleep 0.1; done; touch ${home}/b", $first)

  $result = {
    'inventory' => $inventory,
    'canary'    => get_targets('canary').map |$target| { $target.name },
    'command'   => $command.map |$one| { [$one['stdout'], $one['stderr'], $one['exit_code']] }.unique,
    'login'     => $login.map |$one| { [$one['user'], $one['variable'], $one.sensitive.unwrap['password']] }.unique,
    'other'     => $other.map |$one| { [$one['user'], $one.sensitive.unwrap['password']] }.unique,
    'files'     => $files.map |$one| { $one.message }.unique,
    'refused'   => $refused.map |$one| { $one.error.kind }.unique,
    'script'    => $script.map |$one| { $one['stdout'] }.unique,
    'downloads' => [file::read("${directory_back.first['path']}/css/main.txt"), file::read($file_back.first['path'])],
    'broken'    => $broken.first.error.kind,
    'applied'   => $applied.map |$one| { $one.report['status'] },
    'parallel'  => wait($waiting)[0].first['stdout'],
  }
  return $result
}
