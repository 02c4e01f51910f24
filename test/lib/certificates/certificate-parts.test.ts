import 'reflect-metadata';
import { X509Certificate } from 'node:crypto';
import { fc, test } from '@fast-check/vitest';
import * as x509 from '@peculiar/x509';
import { describe, expect } from 'vitest';
import { certificateParts } from '../../../src/lib/certificates/index.ts';
import { derElementAt, derElementsIn, objectIdentifierIn } from '../../../src/lib/certificates/der.ts';
import { certificateProblem, extensionIn } from '../../../src/client/sealed/certificates.ts';
import { issue, makeAuthority, puppetExtension } from '../../store/gateway/certificates.ts';

const authority = await makeAuthority('CN=CA');

const oids = fc
  .tuple(
    fc.constantFrom('0.9', '1.3.6.1.4.1', '2.47', '2.999'),
    fc.array(fc.nat(), { minLength: 1, maxLength: 8 }),
  )
  .map(([start, numbers]) => [start, ...numbers].join('.'));
// Lengths above 127 and above 255 are written in other forms.
const extensions = fc.array(
  fc.record({ oid: oids, critical: fc.boolean(), value: fc.uint8Array({ maxLength: 300, size: 'max' }) }),
  { maxLength: 5 },
);

describe('the parts of a certificate', () => {
  test.prop([extensions], { numRuns: 50 })(
    'are those that the library for certificates reads',
    async (own) => {
      const { cert } = await issue(authority, {
        subject: 'CN=web1',
        extensions: own.map(({ oid, critical, value }) => new x509.Extension(oid, critical, value)),
      });
      const byLibrary = new x509.X509Certificate(cert);
      const parts = certificateParts(new X509Certificate(cert).raw);
      expect(parts.extensions).toEqual(
        byLibrary.extensions.map(({ type, critical, value }) => ({
          oid: type,
          critical,
          value: Buffer.from(value),
        })),
      );
      expect(parts.subject).toEqual(Buffer.from(byLibrary.subjectName.toArrayBuffer()));
    },
  );

  test('are not read if the value of an extension comes in pieces, which OpenSSL allows', async () => {
    const piece = '0403616263';
    const own = new x509.Extension('1.2.3', false, Buffer.from(piece, 'hex'));
    const { raw } = new X509Certificate(
      (await issue(authority, { subject: 'CN=web1', extensions: [own] })).cert,
    );
    const inPieces = Buffer.from(raw.toString('hex').replace(`0405${piece}`, `2405${piece}`), 'hex');
    expect(() => certificateParts(inPieces)).toThrow('an extension has no value');
  });
});

// Any node can publish such a certificate, and producers of sealed values look at all of them.
test('a certificate whose parts cannot be read is no reader, and stops no producer', async () => {
  const unreadable = new x509.Extension(`1.2${'.1'.repeat(300)}`, false, Buffer.alloc(1));
  const own = [puppetExtension('1.2.3', 'db'), unreadable];
  const certificate = new X509Certificate(
    (await issue(authority, { subject: 'CN=web1', extensions: own })).cert,
  );
  expect(extensionIn(certificate, '1.2.3')).toBeUndefined();
  const trust = { authorities: [authority.pem], lists: [] };
  expect(certificateProblem(certificate, 'web1', trust, Date.now())).toContain('cannot be parsed');
});

describe('DER', () => {
  const elementsIn = (hex: string): unknown[] => {
    const bytes = Buffer.from(hex, 'hex');
    return [...derElementsIn(bytes, derElementAt(bytes, 0))];
  };

  test.each([
    ['an element without a length', `30820082 3080 ${'00'.repeat(128)}`, 'unsupported encoding'],
    ['a tag of several bytes', '3003 1f0100', 'unsupported encoding'],
    ['an element that reaches out of the one around it', '3002 0401 00', 'longer than'],
    ['an end that comes too early', '3003 0400', 'is truncated'],
  ])('does not have %s', (_what, hex, problem) => {
    expect(() => elementsIn(hex.replaceAll(' ', ''))).toThrow(problem);
  });

  test('has no object identifiers so long that reading them would hold up the process', () => {
    const bytes = Buffer.from(`0682ffff${'81'.repeat(0xfffe)}01`, 'hex');
    expect(() => objectIdentifierIn(bytes, derElementAt(bytes, 0))).toThrow('65535 bytes');
  });

  test('has object identifiers with numbers above 64 bits', () => {
    // The example of X.667, in which a UUID is one number.
    const bytes = Buffer.from('06146983f09da7ebcfdee0c7a1a7b2c0948cc8f9d776', 'hex');
    expect(objectIdentifierIn(bytes, derElementAt(bytes, 0))).toBe(
      '2.25.329800735698586629295641978511506172918',
    );
  });
});
