import { execFileSync } from 'node:child_process';
import process from 'node:process';
import { rootCertificates } from 'node:tls';
import { expect, test } from 'vitest';

test('TLS works in a process that has first read the name of a certificate', () => {
  const module = new URL('../../../src/lib/certificates/certificates.ts', import.meta.url);
  const program = `
    const { certificatesIn, commonNamesOf } = await import(${JSON.stringify(module.href)});
    commonNamesOf(certificatesIn(process.env.PEM)[0]);
    console.log(typeof (await import('node:tls')).createSecureContext);`;
  const env = { ...process.env, PEM: rootCertificates[0] };
  const output = execFileSync(process.execPath, ['--input-type=module', '--eval', program], { env });
  expect(output.toString()).toBe('function\n');
});
