/** A signed release, as the real apt, dnf, gpg, npm and Puppet read it. Each package manager has a private root. */
import { execFile } from 'node:child_process';
import {
  appendFileSync,
  cpSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  truncateSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { parse } from 'yaml';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { builtVersion } from '../../scripts/packaging/contents.ts';
import { writeIndexes, writeRelease } from '../../scripts/packaging/release.ts';
import { gpgSigner } from '../../scripts/packaging/signer.ts';
import { withSigner, writeSignedReleases } from '../support/release.ts';
import { hasPrograms } from '../support/requirements.ts';
import { nodeFacts, RubyCompiler } from '../support/ruby-compiler.ts';

const directory = mkdtempSync(join(tmpdir(), 'futurestore-release-'));
afterAll(() => rmSync(directory, { recursive: true }));

const [earlier, version] = ['0.2.9+gfedc3210', '0.2.10+g0123abcd'];
const release = join(directory, 'release');
/** The same packages, with indexes that another key has signed. */
const resigned = join(directory, 'resigned');
const keyOf = (repository: string): string => join(repository, 'repository.asc');
const deb = `futurestore_${version}_${process.arch === 'arm64' ? 'arm64' : 'amd64'}.deb`;
const rpm = `futurestore-${version}-1.${process.arch === 'arm64' ? 'aarch64' : 'x86_64'}.rpm`;

const newRoot = (): string => mkdtempSync(join(directory, 'root-'));
const sh = async (script: string, cwd = newRoot()): Promise<string> =>
  (
    await promisify(execFile)('sh', ['-ec', script], { cwd, env: { ...process.env, LC_ALL: 'C' } })
  ).stdout.trim();
const copyOfRelease = (copy = newRoot()): string => {
  cpSync(release, copy, { recursive: true });
  return copy;
};
const installedVersion = `${process.execPath} usr/lib/futurestore/dist/cli/futurestore.js --version`;

const download = (repository: string, wanted = 'futurestore', preferences = ''): Promise<string> =>
  sh(`mkdir -p etc/apt/apt.conf.d etc/apt/preferences.d var/lib/apt/lists/partial var/cache/apt/archives/partial
    touch status; echo '${preferences}' >etc/apt/preferences
    echo "Dir \\"$PWD\\"; Dir::State::status \\"$PWD/status\\"; APT::Sandbox::User \\"$(id -un)\\";" >apt.conf
    echo 'deb [signed-by=${keyOf(release)}] copy://${repository} stable main' >etc/apt/sources.list
    export APT_CONFIG=$PWD/apt.conf
    apt-get -qq update; apt-get -qq download ${wanted}
    dpkg-deb --extract *.deb .; ${installedVersion}`);

describe("the workflow's build command", () => {
  const { jobs } = parse(readFileSync('.github/workflows/release.yml', 'utf8')) as {
    readonly jobs: { readonly build: { readonly steps: readonly { readonly run?: string }[] } };
  };
  const command = jobs.build.steps.findLast(({ run }) => run !== undefined)?.run;
  const output = join(directory, 'tagged');
  // The bundled Node.js would be downloaded.
  const build = (tag: string): Promise<string> =>
    sh(`TAG=${tag}; ${command} --without-node --output ${output}`, resolve('.'));

  test('refuses the tag of another version', async () => {
    await expect(build('v0.1.0')).rejects.toThrow('the tag v0.1.0 does not name the version');
  });

  test('makes the packages, both npm archives, SBOMs and checksums', async () => {
    const { version: series } = JSON.parse(readFileSync('package.json', 'utf8')) as { version: string };
    await build(`v${series}`);
    const built = builtVersion(resolve('.'));
    const files = readdirSync(output);
    expect(files.map((name) => name.replace(built, 'V')).sort()).toEqual([
      'SHA256SUMS',
      'futurestore-V-1.aarch64.rpm',
      'futurestore-V-1.x86_64.rpm',
      'futurestore-V.tgz',
      'futurestore-client-V.tgz',
      'futurestore-futurestore-V.tar.gz',
      'futurestore-puppetfile-V.tar.gz',
      'futurestore_V_amd64.cdx.json',
      'futurestore_V_amd64.deb',
      'futurestore_V_arm64.cdx.json',
      'futurestore_V_arm64.deb',
    ]);
    expect((await sh('sha256sum --check SHA256SUMS', output)).split('\n')).toHaveLength(files.length - 1);

    const client = newRoot();
    await sh(`tar -xzf ${output}/futurestore-client-${built}.tgz --strip-components 1`, client);
    const manifest = JSON.parse(readFileSync(join(client, 'package.json'), 'utf8')) as Record<string, string>;
    expect(manifest['version']).toBe(built);
    const read = (file = ''): string => readFileSync(join(client, file), 'utf8');
    expect(read(manifest['main'])).toContain('connectWithProfile');
    expect(read(manifest['types'])).toContain("export * from './public.ts'");
    expect(read('dist/client/public.d.ts')).toContain('connectWithProfile');
  });
});

describe.skipIf(!hasPrograms('gpg', 'gpgv'))('a signed release', () => {
  beforeAll(async () => {
    await writeSignedReleases(release, earlier, version);
    await withSigner((signer) => writeIndexes(copyOfRelease(resigned), signer));
  });

  test('has signed checksums of all archives and SBOMs', async () => {
    await sh(`gpg --homedir . --dearmor <${keyOf(release)} >key.gpg
      gpgv --homedir . --keyring ./key.gpg ${release}/SHA256SUMS.asc ${release}/SHA256SUMS`);
    expect(await sh('sha256sum --check SHA256SUMS', release)).toBe(
      await sh("ls futurestore* | sed 's/$/: OK/'", release),
    );
  });

  test('has an npm package with its version', async () => {
    const [packed] = JSON.parse(
      await sh(`npm pack --dry-run --json --cache cache ${release}/futurestore-${version}.tgz`),
    ) as [{ version: string; files: { path: string }[] }];
    expect(packed.version).toMatch(/^0\.2\.10\b/);
    expect(packed.files.map(({ path }) => path)).toEqual(
      expect.arrayContaining(['dist/client/index.d.ts', 'scripts/prepare.mjs', 'README.md']),
    );
    expect(
      await sh(`tar -xzf ${release}/futurestore-${version}.tgz; package/dist/cli/futurestore.js --version`),
    ).toBe(version);
  });

  test('is not overwritten by an unsigned build', async () => {
    const build = { root: resolve('.'), version, modifiedSeconds: 0, output: release, architectures: [] };
    await expect(writeRelease(build)).rejects.toThrow('is a signed repository: pass --key');
  });

  test('is not made with an unknown key or an incomplete package', () =>
    withSigner((signer) => {
      expect(() => gpgSigner('nobody@example.com')).toThrow('failed to sign with the key nobody@example.com');
      for (const name of [deb, rpm]) {
        const copy = copyOfRelease();
        truncateSync(join(copy, name), 1_000_000);
        expect(() => writeIndexes(copy, signer)).toThrow(`${name} (it is incomplete`);
      }
    }));

  describe.skipIf(!hasPrograms('apt-get'))('for apt', () => {
    test('offers the newest version, and still the earlier one', async () => {
      expect(await download(release)).toBe(version);
      expect(await download(release, `futurestore=${earlier}`)).toBe(earlier);
    });

    test('is readable behind a cache that still has an old list of packages', async () => {
      const cached = copyOfRelease();
      await sh("sed -i '/^$/,$d' dists/stable/main/binary-*/Packages", cached);
      expect(await download(cached)).toBe(version);
    });

    test("is refused with another key's signature, or a changed package", async () => {
      await expect(download(resigned)).rejects.toThrow('is not signed');
      const changed = copyOfRelease();
      appendFileSync(join(changed, deb), '\n');
      await expect(download(changed)).rejects.toThrow(/Hash Sum mismatch|unexpected size/);
    });
  });

  describe.skipIf(!hasPrograms('dnf', 'rpmbuild') || process.getuid?.() !== 0)('for dnf, as root', () => {
    const system = join(directory, 'noarch', 'system-1-1.noarch.rpm');
    beforeAll(async () => {
      writeFileSync(
        join(directory, 'system.spec'),
        `Name: system\nVersion: 1\nRelease: 1\nSummary: -\nLicense: MIT\nBuildArch: noarch
Provides: /bin/sh shadow-utils libc.so.6(GLIBC_2.28)(64bit) libstdc++.so.6(GLIBCXX_3.4.21)(64bit) libatomic.so.1()(64bit)
%description\n%files\n`,
      );
      await sh('HOME=$PWD rpmbuild --quiet -bb --define "_rpmdir $PWD" system.spec', directory);
    });

    const dnf = (repository: string, key: string, command: string, root = newRoot()): Promise<string> => {
      writeFileSync(
        join(root, 'dnf.conf'),
        `[main]\nreposdir=${root}/none\nplugins=0\ntsflags=noscripts
[own]\nname=own\nbaseurl=file://${repository}\ngpgkey=file://${key}\ngpgcheck=1\nrepo_gpgcheck=1\nskip_if_unavailable=0\n`,
      );
      return sh(
        `dnf -y --config $PWD/dnf.conf --installroot $PWD --releasever 9 ${command} >&2; ${installedVersion}`,
        root,
      );
    };

    test('installs the earlier version, and upgrades it', async () => {
      const root = newRoot();
      expect(await dnf(release, keyOf(release), `install ${system} futurestore-${earlier}`, root)).toBe(
        earlier,
      );
      expect(await dnf(release, keyOf(release), 'upgrade', root)).toBe(version);
    });

    test("lists the package's requirements", async () => {
      await expect(dnf(release, keyOf(release), 'install futurestore')).rejects.toThrow(
        'nothing provides libatomic',
      );
    });

    test("is refused with another key's signature on the index or the package", async () => {
      const install = `install ${system} futurestore`;
      await expect(dnf(resigned, keyOf(release), install)).rejects.toThrow(
        'repomd.xml GPG signature verification error',
      );
      await expect(dnf(resigned, keyOf(resigned), install)).rejects.toThrow('GPG check FAILED');
    });
  });

  describe.skipIf(!hasPrograms('puppet'))('its module', () => {
    const module = join(directory, 'modules', 'futurestore');
    const repository = { 'futurestore::repository': 'https://packages.example.com/futurestore' };
    let released: RubyCompiler, checkout: RubyCompiler;

    beforeAll(async () => {
      const places = ['conf', 'code', 'var', 'log', 'run', 'public', 'ssl'].map(
        (kind) => `--${kind}dir $PWD`,
      );
      await sh(
        `puppet module install ${places.join(' ')} --modulepath ${directory}/modules --ignore-dependencies ${release}/futurestore-futurestore-${version}.tar.gz`,
      );
      released = new RubyCompiler(directory, join(directory, 'no.sock'), module);
      checkout = new RubyCompiler(directory, join(directory, 'no.sock'));
    });
    afterAll(() => [released, checkout].forEach((compiler) => compiler?.close()));

    const compile = async (compiler: RubyCompiler, installed: string | undefined, hiera: object) => {
      const { catalog, error, warnings } = await compiler.compile('include futurestore', {
        facts: { futurestore: { ...nodeFacts.futurestore, installed } },
        hiera: { 'futurestore::version': undefined, ...hiera },
      });
      const parameters = (wanted: string) =>
        catalog?.resources.find(({ title }) => title === wanted)?.parameters;
      return { ensure: error ?? parameters('futurestore')?.['ensure'], parameters, warnings };
    };

    test.skipIf(!hasPrograms('metadata-json-lint'))(
      "has metadata that passes Puppet's validation",
      async () => {
        const validate = 'puts Puppet::ModuleTool::Metadata.new.update(JSON.parse(STDIN.read)).release_name';
        expect(
          await sh(
            `metadata-json-lint --strict-dependencies --strict-puppet-version metadata.json
          ruby -rpuppet -rpuppet/module_tool -e '${validate}' <metadata.json`,
            module,
          ),
        ).toBe(`futurestore-futurestore-${version}`);
      },
    );

    test.each([
      [undefined, version],
      ['0.1.0', version],
      [earlier, version],
      ['0.2.10+gffffffff', version],
      [version, 'installed'],
      ['0.2.11+g00000000', 'installed'],
    ])('gives a node that has %s the package: %s', async (installed, ensure) => {
      expect(await compile(released, installed, repository)).toMatchObject({ ensure });
    });

    test("leaves a later build of the site's own numbering alone", async () => {
      const copy = join(newRoot(), 'futurestore');
      cpSync(module, copy, { recursive: true });
      await sh(`sed -i 's/${version}/0.2.10+site.2/' metadata.json`, copy);
      const compiler = new RubyCompiler(directory, join(directory, 'no.sock'), copy);
      onTestFinished(() => compiler.close());
      const ensureFor = async (suffix: string): Promise<unknown> =>
        (await compile(compiler, `0.2.10${suffix}`, repository)).ensure;
      expect(await ensureFor('+site.10')).toBe('installed');
      for (const suffix of ['+site.1', '', '+gffffffff'])
        expect(await ensureFor(suffix)).toBe('0.2.10+site.2');
    });

    test.skipIf(!hasPrograms('apt-get'))(
      'holds futurestore::version against apt, until Hiera has none',
      async () => {
        const pinWith = async (hiera: object) =>
          (await compile(released, earlier, hiera)).parameters('/etc/apt/preferences.d/futurestore-module');
        const pin = await pinWith({ 'futurestore::version': earlier });
        expect(await download(release, 'futurestore', String(pin?.['content']))).toBe(earlier);
        expect(await pinWith({})).toMatchObject({ ensure: 'absent' });
      },
    );

    test('brings its key, and removes the source once Hiera has none', async () => {
      const { parameters } = await compile(released, version, repository);
      expect(parameters('/usr/share/keyrings/futurestore-module.asc')).toMatchObject({
        content: readFileSync(keyOf(release), 'utf8'),
      });
      const without = await compile(released, version, {});
      expect(without.parameters('/etc/apt/sources.list.d/futurestore-module.list')).toMatchObject({
        ensure: 'absent',
      });
    });

    test('refuses a URL that would add settings', async () => {
      const { ensure } = await compile(released, version, {
        'futurestore::repository': 'https://a\ngpgcheck=0',
      });
      expect(ensure).toContain("parameter 'repository' expects");
    });

    test('as a checkout, needs the version and the key from Hiera', async () => {
      const ensureWith = async (hiera: object): Promise<unknown> =>
        (await compile(checkout, '0.1.0', hiera)).ensure;
      expect(await compile(checkout, '0.1.0', {})).toMatchObject({
        ensure: 'installed',
        warnings: [expect.stringContaining('upgrades no packages')],
      });
      expect(await ensureWith(repository)).toContain('set futurestore::repository_key');
      const withKey = { ...repository, 'futurestore::repository_key': readFileSync(keyOf(release), 'utf8') };
      expect(await ensureWith(withKey)).toContain('Set futurestore::version');
      expect(await ensureWith({ ...withKey, 'futurestore::version': earlier })).toBe(earlier);
    });
  });
});
