/** Follows the certificate that a relay presents: warns before it expires, and notices a renewal. */
import { createPrivateKey, X509Certificate } from 'node:crypto';
import { loadProfile, type Profile } from '../../client/index.ts';
import {
  certificateBlocks,
  certificateFacts,
  certificateParts,
  clientPemProblem,
  validityState,
} from '../../lib/certificates/index.ts';
import { errorMessage } from '../../lib/values/index.ts';
import { CertificateWatch } from './certificate-watch.ts';

interface RelayCertificateOptions {
  readonly profile: string;
  readonly logger: {
    warn(fields: object, message: string): void;
    error(fields: object, message: string): void;
  };
  /** Milliseconds since 1970. */
  readonly now: () => number;
  /** Called when the same CA has renewed the certificate. A connection keeps the certificate that it began with. */
  readonly onRenewed: () => void;
}

const problemOf = (cert: string, key: string): string | undefined => {
  try {
    if (!new X509Certificate(cert).checkPrivateKey(createPrivateKey(key)))
      return 'does not belong to the key: copy both files';
  } catch (error) {
    return `or its key cannot be read (${errorMessage(error)})`;
  }
  return clientPemProblem(cert);
};

const isValidAt = (cert: string, nowMs: number): boolean =>
  ['valid', 'ends soon'].includes(validityState(certificateFacts(cert), nowMs));

const authorityKeyIdentifierOid = '2.5.29.35';

/** A CA that was made anew usually keeps its name, so its key must match too. False if a certificate does not name that key. */
const haveSameSigner = (...certs: readonly [string, string]): boolean => {
  const [one, other] = certs.map((cert) => {
    const { raw, issuer } = new X509Certificate(cert);
    const key = certificateParts(raw).extensions.find(({ oid }) => oid === authorityKeyIdentifierOid);
    return key && `${issuer} ${key.value.toString('hex')}`;
  });
  return one !== undefined && one === other;
};

/** The caller must `check` it regularly. */
export const relayCertificateWatch = ({
  profile,
  logger,
  now,
  onRenewed,
}: RelayCertificateOptions): CertificateWatch => {
  let presented: string | undefined;
  let loggedCert: string | undefined;
  let loggedProblem: string | undefined;

  /** Throws if the files cannot be used, as when they are another node's. The relay then keeps the ones that it has. */
  const reload = (): Profile => {
    try {
      // `hasToken` keeps the loader from requiring a certificate.
      const loaded = loadProfile(profile, /* hasToken */ true, presented);
      loggedProblem = undefined;
      return loaded;
    } catch (error) {
      const problem = errorMessage(error);
      if (presented !== undefined && problem !== loggedProblem)
        logger.error(
          { profile, problem },
          "the relay ignores the profile's files, and keeps its certificate",
        );
      loggedProblem = problem;
      throw error;
    }
  };

  const isUsable = (cert: string, key: string): boolean => {
    const problem = problemOf(cert, key);
    if (problem === undefined) return isValidAt(cert, now());
    // Otherwise an unusable renewal would only show at the next connection, perhaps months later.
    if (cert !== loggedCert)
      logger.error(
        { profile, problem: `cert ${problem}` },
        "the servers would refuse the profile's certificate",
      );
    loggedCert = cert;
    return false;
  };

  const follow = (cert: string | undefined, key = ''): void => {
    const before = presented;
    if (cert === before) return;
    const isKept = cert !== undefined && !isUsable(cert, key) && before !== undefined;
    if (isKept) return;
    presented = cert;
    if (before === undefined || cert === undefined) return;
    // The servers may not trust another CA yet, so a working connection is not given up for it.
    if (haveSameSigner(cert, before)) onRenewed();
  };

  return new CertificateWatch({
    sources: () => {
      const { cert, key, ca } = reload();
      follow(cert, key);
      return [
        ...(presented === undefined
          ? []
          : [{ use: 'client', title: "this relay's certificate", text: presented }]),
        { use: 'servers_ca', title: "the servers' CA", text: ca },
      ];
    },
    factsIn: (text) => certificateBlocks(text).map(certificateFacts),
    logger,
    now,
  });
};
