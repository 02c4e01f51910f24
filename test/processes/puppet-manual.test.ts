/** Runs the manual's examples for public modules and rspec-puppet, as they are printed. */
import { spawnSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { expect, test } from 'vitest';
import { blockAfter } from '../support/markdown.ts';
import { publicModules } from '../support/public-modules.ts';
import { missingForOracle, Oracle } from './literal-oracle/oracle.ts';

test('an await, a placeholder and a lookup each bring their value into a public module', async (context) => {
  const modules = publicModules('current', ['inifile', 'haproxy', 'mysql', 'concat', 'stdlib']);
  const missing = missingForOracle() ?? modules.missing;
  context.skip(missing !== undefined, `this needs ${missing}`);
  const example = blockAfter('puppet/README.md', '## Await, placeholder or lookup');

  const oracle = await Oracle.start(modules);
  context.onTestFinished(() => oracle.close());
  await oracle.admin.resolve('nodes/db1/out/password', 'tangerine', { sensitive: true });
  await oracle.admin.resolve('nodes/app1/out/address', '192.0.2.7');
  const common = `$password = 'plum' include haproxy
    haproxy::listen { 'shop': ipaddress => '127.0.0.1', ports => [80], collect_exported => false }`;
  const files = { '/etc/shop.ini': '', '/etc/haproxy/haproxy.cfg': '' };
  const { after, log, resources } = await oracle.withLiterals(common, [
    { id: 'case1', name: 'manual', code: example, before: "Mysql::Db['shop']", files },
  ]);
  expect(resources.filter(({ failed }) => failed)).toEqual([]);
  expect(after['case1']?.join()).toContain('password = tangerine');
  expect(after['case1']?.join()).toContain('server app1 192.0.2.7:8080');
  expect(resources.flatMap(({ effects }) => effects).join('\n')).toMatch(
    /CREATE USER .*'shop'@'192\.0\.2\.7'/,
  );
  expect(log.join()).not.toContain('tangerine');
});

const profile = `class profile {
  include futurestore
  file {
    '/lookup': content => futurestore::lookup('nodes/app1/out/address');
    '/await': content => Deferred('futurestore::await', ['nodes/app1/out/address']);
    '/placeholder': content => "host=\${futurestore::placeholder('nodes/app1/out/address')}";
  }
}`;

const specOf = (stubs: string): string => `require 'rspec-puppet'
RSpec.configure { |config| config.module_path = "#{__dir__}/modules" }
describe 'profile', type: :class do
  let(:facts) { { os: { family: 'Debian', architecture: 'amd64' } } }
  context 'without stubs' do
    it { is_expected.to compile.and_raise_error(/futurestore/) }
  end
  context 'with stubs' do
    ${stubs}
    it { is_expected.to compile.with_all_deps }
    it { is_expected.to contain_file('/lookup').with_content('192.0.2.7') }
    it { is_expected.to contain_file('/await').with_content('192.0.2.7') }
    it { is_expected.to contain_file('/placeholder').with_content('host=192.0.2.7') }
  end
end`;

test('with the stubs, rspec-puppet compiles a profile without a relay', (context) => {
  context.skip(spawnSync('ruby', ['-e', 'gem "rspec-puppet"']).status !== 0, 'this needs ruby-rspec-puppet');
  const cwd = mkdtempSync(join(tmpdir(), 'futurestore-rspec-'));
  context.onTestFinished(() => rmSync(cwd, { recursive: true }));
  mkdirSync(join(cwd, 'modules/profile/manifests'), { recursive: true });
  symlinkSync(resolve('puppet'), join(cwd, 'modules/futurestore'));
  writeFileSync(join(cwd, 'modules/profile/manifests/init.pp'), profile);
  writeFileSync(join(cwd, 'profile_spec.rb'), specOf(blockAfter('puppet/README.md', '## Unit tests')));
  const env = { ...process.env, FUTURESTORE_SOCKET: join(cwd, 'none.sock') };
  const { stdout, stderr } = spawnSync('ruby', ['-S', 'rspec', 'profile_spec.rb'], {
    cwd,
    env,
    encoding: 'utf8',
  });
  expect(stdout + stderr).toContain('5 examples, 0 failures');
});
