/** Connections that stay with one server, for commands that examine each server. A client's failover would hide a broken one. */
import { readFile } from 'node:fs/promises';
import { connect, consoleToken, loadProfile, type Client, type ConnectOptions } from '../../client/index.ts';
import { readTokenText } from '../../lib/text/index.ts';
import { errorMessage } from '../../lib/values/index.ts';
import { FuturestoreError, type Welcome } from '../../protocol/index.ts';

export type Dialled =
  | { readonly endpoint: string; readonly client: Client; readonly server: Welcome }
  | { readonly endpoint: string; readonly error: FuturestoreError };

/** Makes one attempt, whereas a client would retry. */
const dialOnce = (options: ConnectOptions, endpoint: string): Promise<Dialled> =>
  new Promise((resolve) => {
    let isSettled = false;
    const client = connect({
      ...options,
      endpoints: [endpoint],
      onStateChange: (state) => {
        if (isSettled || state.kind === 'connecting') return;
        isSettled = true;
        if (state.kind === 'connected') return resolve({ endpoint, client, server: state.server });
        // The attempt has failed: the client is either waiting to retry, or has given up.
        const error = state.kind === 'waiting' ? state.lastError : state.error;
        // Let the client finish its state change before it is closed.
        setImmediate(() => resolve(client.close().then(() => ({ endpoint, error }))));
      },
    });
  });

const readToken = async (file: string): Promise<string> => {
  try {
    return readTokenText(await readFile(file));
  } catch (error) {
    throw new FuturestoreError('CONFIGURATION_INVALID', `cannot read the token file: ${errorMessage(error)}`);
  }
};

/** Connects to each endpoint of a profile. The caller closes the clients. The addresses that they learn are not saved to disk. */
export const dialEach = async (
  file: string,
  givenTokenFile: string | undefined,
  settings: Pick<ConnectOptions, 'name' | 'connectTimeoutMs'>,
): Promise<Dialled[]> => {
  const loaded = loadProfile(file, givenTokenFile !== undefined);
  const { login, tokenFile: ownTokenFile, learnServers: _learnServers, ...profile } = loaded;
  const tokenFile = givenTokenFile ?? ownTokenFile;
  let token: string | undefined;
  if (tokenFile !== undefined) token = await readToken(tokenFile);
  else if (login !== undefined) token = (await consoleToken(login)).token;
  const options = { ...profile, ...settings, ...(token !== undefined && { token }) };
  return Promise.all(profile.endpoints.map((endpoint) => dialOnce(options, endpoint)));
};
