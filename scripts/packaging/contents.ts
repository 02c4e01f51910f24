/** The contents of a package: the program, its bundled Node.js if any, the command, and the systemd units. */
import { readFileSync } from 'node:fs';
import { join, posix } from 'node:path';
import { pathToFileURL } from 'node:url';
import { ownFiles } from '../../src/cli/daemons/relay-update/own-package.ts';
import { packageVersion } from '../../src/cli/package-version.ts';
import type { NodeBinary } from './node-binary.ts';
import { sbomOf } from './sbom.ts';
import type { PackagedFile } from '../../src/cli/cluster/tar.ts';

export interface PackageParts {
  readonly name: string;
  readonly version: string;
  readonly license: string;
  readonly summary: string;
  readonly description: string;
  /** If the package has no Node.js of its own: the oldest version of the system's that it runs with. */
  readonly systemNode?: string;
  /** Each directory before what is in it. */
  readonly files: readonly PackagedFile[];
  /** For /bin/sh, each ends with a new line. */
  readonly scripts: {
    readonly installed: string;
    readonly beforeRemoval: string;
    readonly removed: string;
    /** With all that the program has written. Only Debian's packages know this moment. */
    readonly purged: string;
  };
}

const home = 'usr/lib/futurestore';
const command = '/usr/bin/futurestore';
const unitDirectory = 'usr/lib/systemd/system';

const scriptsOf = (root: string): PackageParts['scripts'] => ({
  installed: `getent group futurestore >/dev/null || groupadd --system futurestore
getent passwd futurestore >/dev/null ||
  useradd --system --gid futurestore --no-create-home --home-dir /nonexistent --shell /usr/sbin/nologin futurestore
if [ -d /run/systemd/system ]; then
  systemctl daemon-reload
  # A waiting Puppet run continues with the new relay. This returns once the server is ready again.
  systemctl try-restart futurestore-relay.service futurestore-server.service futurestore-console.service futurestore-puppetdb.service ||
    echo 'futurestore: a service failed to restart: see systemctl status futurestore-relay futurestore-server' >&2
fi
`,
  beforeRemoval: `if [ -d /run/systemd/system ]; then
  systemctl disable --now futurestore-relay.service futurestore-server.service futurestore-console.service futurestore-puppetdb.service >/dev/null 2>&1 || true
  rm -rf /run/futurestore-relay
fi
`,
  removed: `if [ -d /run/systemd/system ]; then
  systemctl daemon-reload
fi
`,
  purged: `${readFileSync(join(root, 'puppet', 'templates', 'except-mounts.sh.epp'), 'utf8')}
except_mounts delete /etc/futurestore /etc/systemd/system/futurestore-relay.service.d \\
  /etc/systemd/system/futurestore-server.service.d /var/lib/futurestore-relay /var/lib/futurestore-server-marks \\
  /var/lib/futurestore-console /etc/systemd/system/futurestore-puppetdb.service.d /var/lib/futurestore-server
if getent passwd futurestore >/dev/null; then
  userdel futurestore
fi
`,
});

const defaults = `# Options for the Futurestore services. After a change, run: systemctl restart futurestore-relay futurestore-server

# Extra options for \`futurestore relay\`, for example --group puppet
RELAY_OPTIONS=

SERVER_CONFIG=/etc/futurestore/server.yaml
`;

/** `changes`: texts of the unit that are others in a package. */
const unit = (root: string, name: string, changes: Readonly<Record<string, string>>): Uint8Array => {
  const text = readFileSync(join(root, 'systemd', name), 'utf8');
  const changed = Object.entries({ '/usr/local/bin/futurestore': command, ...changes }).reduce(
    (before, [from, to]) => {
      if (!before.includes(from)) throw new Error(`systemd/${name} no longer contains ${from}`);
      return before.replace(from, to);
    },
    // The comment at its start is for people who copy the file.
    text.slice(text.indexOf('[Unit]')),
  );
  return Buffer.from(changed.replace('ExecStart=', 'EnvironmentFile=-/etc/default/futurestore\nExecStart='));
};

/** Native parts for other systems. Those for both architectures stay, since `futurestore update` sends this program to all nodes. */
const isForOthers = (path: string): boolean =>
  path.endsWith('.node') && !/\/linux-(x64\/[a-z-]+|arm64\/[a-z-]+\.armv8)\.node$/.test(path);

/** The licences of all that the package contains. */
const licenses = (root: string, node: NodeBinary | undefined): Uint8Array => {
  const own = `futurestore\n\n${readFileSync(join(root, 'LICENSE'), 'utf8')}`;
  const libraries = readFileSync(join(root, 'dist', 'third-party-licences.txt'), 'utf8');
  const ofNode = node === undefined ? [] : [`Node.js\n\n${node.license}`];
  return Buffer.from([own, libraries, ...ofNode].join(`\n${'-'.repeat(80)}\n\n`));
};

/** With all directories above them. */
const withDirectories = (files: readonly PackagedFile[]): readonly PackagedFile[] => {
  const all = new Map(files.map((file) => [file.path, file]));
  for (const { path } of files)
    for (let above = posix.dirname(path); above !== '.' && !all.has(above); above = posix.dirname(above))
      all.set(above, { path: above, mode: 0o755 });
  return [...all.values()].sort((one, other) => (one.path < other.path ? -1 : 1));
};

export const builtVersion = (root: string): string => packageVersion(pathToFileURL(`${root}/`));

export const manifestWithVersion = (file: string, version: string): Uint8Array => {
  const manifest = JSON.parse(readFileSync(file, 'utf8')) as object;
  return Buffer.from(`${JSON.stringify({ ...manifest, version }, undefined, 2)}\n`);
};

/** `root`: the directory with the program's package.json. Without `node`, the package needs the system's Node.js. */
export const packageParts = (root: string, node?: NodeBinary, version = builtVersion(root)): PackageParts => {
  const { license, description, engines } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8')) as {
    readonly license: string;
    readonly description: string;
    readonly engines: { readonly node: string };
  };
  const file = (path: string, content: string | Uint8Array, mode = 0o644): PackagedFile => ({
    path,
    content: Buffer.from(content),
    mode,
  });
  // The Puppet module's fact reads the version from there.
  const own = new Map(ownFiles(root)).set(
    'package.json',
    manifestWithVersion(join(root, 'package.json'), version),
  );
  const program = [...own].filter(([path]) => !isForOthers(path));
  const nodePath = node === undefined ? '/usr/bin/node' : `/${home}/node`;
  const start = `#!/bin/sh\nexec ${nodePath} /${home}/dist/cli/futurestore.js "$@"\n`;
  const options = {
    ' that accepts orders': '',
    ' --profile /etc/futurestore/relay.yaml': ' --profile /etc/futurestore/relay.yaml $RELAY_OPTIONS',
  };
  const configuration = { '/etc/futurestore/server.yaml': '${SERVER_CONFIG}' };
  return {
    name: 'futurestore',
    version,
    license,
    summary: 'Replicated store of futures for configuration management',
    description:
      `${description}.\n` +
      'It contains the relay that runs on each node, the server, and the command-line tool.',
    ...(node === undefined && { systemNode: engines.node.replace('>=', '') }),
    files: withDirectories([
      file(command.slice(1), start, 0o755),
      file(`${command.slice(1)}-ssh`, readFileSync(join(root, 'src/cli/bolt/futurestore-ssh.rb')), 0o755),
      ...(node === undefined ? [] : [file(nodePath.slice(1), node.program, 0o755)]),
      ...program.map(([path, content]) => file(`${home}/${path}`, content)),
      file(
        `${unitDirectory}/futurestore-server.service`,
        unit(root, 'futurestore-server.service', configuration),
      ),
      file(`${unitDirectory}/futurestore-console.service`, unit(root, 'futurestore-console.service', {})),
      file(`${unitDirectory}/futurestore-puppetdb.service`, unit(root, 'futurestore-puppetdb.service', {})),
      file(
        `${unitDirectory}/futurestore-relay.service`,
        unit(root, 'futurestore-relay-with-orders.service', options),
      ),
      file(
        `${unitDirectory}/futurestore-relay.service.d/sandbox.conf`,
        readFileSync(join(root, 'systemd', 'futurestore-relay-sandbox.conf')),
      ),
      { ...file('etc/default/futurestore', defaults), isConfiguration: true },
      // Not with the documentation, which some systems do not install.
      file(`${home}/sbom.cdx.json`, sbomOf(root, node, version)),
      ...['alerts.yaml', 'grafana-dashboard.json'].map((name) =>
        file(`usr/share/futurestore/monitoring/${name}`, readFileSync(join(root, 'monitoring', name))),
      ),
      file('usr/share/doc/futurestore/copyright', licenses(root, node)),
    ]),
    scripts: scriptsOf(root),
  };
};
