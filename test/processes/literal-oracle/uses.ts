/** Ordinary uses of the classes and defined types of public modules. */
import type { Edition } from '../../support/public-modules.ts';
import { secretWord, type Case } from './cases.ts';

export interface Group {
  /** Puppet code that the cases share. */
  readonly common: string;
  /** None may depend on another, because they fail in the same run. */
  readonly cases: readonly Case[];
}

interface Use extends Omit<Case, 'id' | 'files'> {
  /** The file that gets the value. */
  readonly file?: string;
  /** Debian lacks the module or this feature. */
  readonly isRecent?: true;
}

const address = '192.0.2.7';
const host = 'db1.example.com';

const rendered = (name: string, content: string, isRecent?: true): Use => ({
  name,
  value: host,
  code: `file { '/srv/$id/old': content => ${content} }`,
  before: "File['/srv/$id/old']",
  file: 'old',
  ...(isRecent && { isRecent }),
});

const postgresql = `
  class { 'postgresql::globals': version => '15', confdir => '/srv', datadir => '/srv/data', user => daemon, group => daemon,
    service_status => '/bin/true', psql_path => '/run/programs/psql' }
  include postgresql::server`;

const addressUses: readonly Use[] = [
  {
    name: 'a class parameter of the type Stdlib::Host',
    value: host,
    code: "class { 'typed': host => $value, path => '/srv/$id/old' }",
    before: "Class['typed']",
    file: 'old',
  },
  {
    name: 'a defined type parameter of the type String',
    value: host,
    code: "note { '/srv/$id/old': text => $value }",
    before: "Note['/srv/$id/old']",
    file: 'old',
  },
  {
    name: 'concat::fragment',
    value: host,
    code: `concat { '/srv/$id/old': } ~> exec { '$id': command => '/bin/true restart', refreshonly => true }
      concat::fragment { '$id': target => '/srv/$id/old', content => $value }`,
    before: "Exec['$id']",
    file: 'old',
  },
  {
    name: 'concat::fragment with a separate file as its source',
    value: host,
    code: `file { '/srv/$id/old': content => $value } -> concat { '/srv/$id/whole': }
      concat::fragment { '$id': target => '/srv/$id/whole', source => '/srv/$id/old' }`,
    before: "Concat['/srv/$id/whole']",
    file: 'old',
  },
  {
    name: 'haproxy::balancermember',
    value: address,
    code: `include haproxy
      haproxy::listen { 'shop': ipaddress => '127.0.0.1', ports => [80], collect_exported => false }
      haproxy::balancermember { '$id': listening_service => shop, server_names => app, ipaddresses => $value, ports => [8080] }`,
    before: "Service['haproxy']",
    file: '/etc/haproxy/haproxy.cfg',
    resources: /haproxy\.cfg\]|Service\[haproxy/,
  },
  {
    name: 'postgresql::server::pg_hba_rule',
    value: '2001:db8::7',
    code: `${postgresql}
      postgresql::server::pg_hba_rule { '$id': type => host, database => app, user => app, auth_method => md5,
        address => if $value =~ Deferred { $value } else { "\${value}/128" } }`,
    before: "Class['postgresql::server']",
    file: '/srv/pg_hba.conf',
    resources: /pg_hba\.conf\]/,
  },
  {
    name: 'postgresql::server::config_entry',
    value: host,
    code: `postgresql::server::config_entry { '$id': value => $value, path => '/srv/$id/server.conf' }`,
    before: "Postgresql_conf['$id']",
    file: 'server.conf',
  },
  {
    name: 'apache::vhost',
    value: host,
    code: `class { 'apache': default_vhost => false, default_mods => false }
      apache::vhost { 'site': port => 80, docroot => '/srv/www', proxy_pass => [{ path => '/', url => "http://\${value}/" }] }`,
    before: "Service['httpd']",
    file: '/etc/apache2/sites-available/25-site.conf',
    resources: /25-site\.conf\]|site-proxy\]|Service\[httpd/,
  },
  {
    name: 'nginx::resource::server',
    isRecent: true,
    value: address,
    code: `nginx::resource::server { '$id': proxy => "http://\${value}:8080" }`,
    before: "Service['nginx']",
    file: '/etc/nginx/sites-available/$id.conf',
  },
  {
    name: 'nginx::resource::upstream::member',
    isRecent: true,
    value: address,
    code: `nginx::resource::upstream { '$id': members => { a => { server => '192.0.2.1', port => 80 } } }
      nginx::resource::upstream::member { 'b': upstream => '$id', server => $value }`,
    before: "Service['nginx']",
    file: '/etc/nginx/conf.d/$id-upstream.conf',
  },
  {
    name: 'systemd::unit_file',
    isRecent: true,
    value: `[Service]\nEnvironment=DB=${host}\n`,
    code: "systemd::unit_file { '$id.service': content => $value }",
    before: "Systemd::Unit_file['$id.service']",
    file: '/etc/systemd/system/$id.service',
  },
  {
    name: 'systemd::manage_dropin',
    isRecent: true,
    value: host,
    code: `systemd::manage_dropin { '$id.conf': unit => 'app.service', service_entry => { 'Environment' => ["DB=\${value}"] } }`,
    before: "Systemd::Manage_dropin['$id.conf']",
    file: '/etc/systemd/system/app.service.d/$id.conf',
  },
  rendered('an ERB template', "inline_template('db=<%= @value %>')"),
  rendered('an EPP template', "inline_epp('db=<%= $host %>', { host => $value })"),
  rendered('stdlib::to_json_pretty', 'stdlib::to_json_pretty({ db => $value })', true),
  rendered('stdlib::to_yaml', 'stdlib::to_yaml({ db => $value })', true),
  rendered('stdlib::shell_escape', 'stdlib::shell_escape($value)', true),
];

const passwordUses: readonly Use[] = [
  {
    name: 'a parameter of the type Variant[String, Sensitive[String]]',
    value: secretWord,
    code: "account { '/srv/$id/old': password => $value }",
    before: "Account['/srv/$id/old']",
    file: 'old',
  },
  {
    name: 'postgresql::server::role',
    isRecent: true,
    value: secretWord,
    code: `${postgresql} postgresql::server::role { '$id': password_hash => $value }`,
    before: "Postgresql::Server::Role['$id']",
  },
  {
    name: 'mysql::db',
    isRecent: true,
    value: secretWord,
    code: "mysql::db { 'shop': user => '$id', password => $value }",
    before: "Mysql::Db['shop']",
  },
  {
    name: 'systemd::dropin_file',
    isRecent: true,
    value: `[Service]\nEnvironment=PASSWORD=${secretWord}\n`,
    code: "systemd::dropin_file { '$id.conf': unit => 'app.service', content => $value }",
    before: "Systemd::Dropin_file['$id.conf']",
    file: '/etc/systemd/system/app.service.d/$id.conf',
  },
];

const token = `${secretWord}+/c2VjcmV0dA==`;

/** All render the value at compile time. */
const tokenUses: readonly Use[] = [
  {
    name: 'a token in a parameter of the type Stdlib::Base64',
    value: token,
    code: "member { '/srv/$id/old': key => $value }",
    before: "Member['/srv/$id/old']",
    file: 'old',
  },
  {
    name: 'a token in haproxy::userlist',
    value: token,
    code: `include haproxy
      haproxy::userlist { '$id': users => ["admin insecure-password \${value}"] }`,
    before: "Service['haproxy']",
    file: '/etc/haproxy/haproxy.cfg',
    resources: /haproxy\.cfg\]|Service\[haproxy/,
  },
  {
    name: 'a token in systemd::manage_dropin',
    isRecent: true,
    value: token,
    code: `systemd::manage_dropin { '$id.conf': unit => 'app.service', service_entry => { 'Environment' => ["KEY=\${value}"] } }`,
    before: "Systemd::Manage_dropin['$id.conf']",
    file: '/etc/systemd/system/app.service.d/$id.conf',
  },
  {
    ...rendered('a token in stdlib::to_json_pretty', 'stdlib::to_json_pretty({ encrypt => $value })', true),
    value: token,
  },
  { ...rendered('a token in stdlib::to_yaml', 'stdlib::to_yaml({ token => $value })', true), value: token },
  {
    ...rendered('a token in stdlib::to_toml', 'stdlib::to_toml({ password => $value })', true),
    value: token,
  },
];

const casesOf = (uses: readonly Use[], edition: Edition): Case[] =>
  uses
    .filter(({ isRecent }) => edition === 'current' || !isRecent)
    .map(({ file, ...use }, index) => {
      const id = `case${1000 + index}`;
      const expand = (text: string): string => text.replaceAll('$id', id);
      const files = file === undefined ? {} : { [expand(file)]: '# old\n' };
      return { ...use, id, code: expand(use.code), before: expand(use.before), files };
    });

export const usesOfAnAddress = (edition: Edition): Group => ({
  common: `
    class typed(Stdlib::Host $host, String $path) { file { $path: content => $host } }
    define note(String $text) { file { $title: content => $text } }
    ${edition === 'current' ? "class { 'nginx': manage_repo => false }" : ''}`,
  cases: casesOf(addressUses, edition),
});

export const usesOfAPassword = (edition: Edition): Group => ({
  common:
    'define account(Variant[String, Sensitive[String]] $password) { file { $title: content => $password } }',
  cases: casesOf(passwordUses, edition),
});

export const usesOfAToken = (edition: Edition): Group => ({
  common: `define member(Stdlib::Base64 $key) { file { $title: content => inline_template('key = "<%= @key %>"') } }`,
  cases: casesOf(tokenUses, edition),
});
