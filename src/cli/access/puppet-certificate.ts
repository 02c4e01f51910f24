/** Gets a user's certificate from the Puppet CA on this machine. */
import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import { readFile, rm } from 'node:fs/promises';
import type { Credentials } from '../../lib/issuing/index.ts';
import { escapeForTerminal } from '../command/output.ts';

/** Where Puppet's own packages install the program. sudo does not search there. */
const packagedPuppetserver = '/opt/puppetlabs/bin/puppetserver';

const generate = (name: string): Promise<{ readonly error: Error | null; readonly output: string }> =>
  new Promise((resolve) => {
    const program = existsSync(packagedPuppetserver) ? packagedPuppetserver : 'puppetserver';
    execFile(program, ['ca', 'generate', '--certname', name], (error, stdout, stderr) =>
      resolve({ error, output: `${stdout}${stderr}` }),
    );
  });

/** Leaves no copy of the private key on the Puppet server. */
export const puppetCertificate = async (name: string): Promise<Credentials> => {
  const { error, output } = await generate(name);
  const savedFile = (what: string): string | undefined =>
    new RegExp(`^Successfully saved ${what} for \\S+ to (.+)$`, 'm').exec(output)?.[1];
  const certificateFile = savedFile('certificate');
  const privateKeyFile = savedFile('private key');
  const publicKeyFile = savedFile('public key');
  try {
    if (error !== null || certificateFile === undefined || privateKeyFile === undefined) {
      const outputLine = output.trim().replaceAll(/\s+/g, ' ');
      const reason = outputLine || (error?.message ?? '');
      throw new Error(
        `puppetserver ca generate failed (${escapeForTerminal(reason)}): ` +
          "run this as root on Puppet's CA server, with a name that has no certificate yet",
      );
    }
    return {
      certificate: await readFile(certificateFile, 'utf8'),
      privateKey: await readFile(privateKeyFile, 'utf8'),
    };
  } finally {
    for (const file of [certificateFile, privateKeyFile, publicKeyFile])
      if (file !== undefined) await rm(file, { force: true });
  }
};
