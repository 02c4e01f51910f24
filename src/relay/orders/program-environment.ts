/** The environment variables of the programs that orders start: like those of a login, not those of the relay's service. */
import { userInfo } from 'node:os';

type Variables = Readonly<Record<string, string | undefined>>;

/** What systemd passes to the relay alone, and parameters of a task that has started the relay. */
const ofTheRelay = /^(?:(?:RUNTIME|STATE|CREDENTIALS)_DIRECTORY|NOTIFY_SOCKET|WATCHDOG_\w+|PT_\w+)$/;

const login = (): Variables => {
  try {
    const { username, homedir, shell } = userInfo();
    return { HOME: homedir, USER: username, LOGNAME: username, SHELL: shell ?? '/bin/sh' };
  } catch {
    // In a container, the user may be missing in /etc/passwd.
    return { HOME: '/' };
  }
};

/** systemd gives a service without `User=` no HOME. Values that the relay has are kept. */
export const programEnvironment = (relay: Variables): Variables => {
  const defaults = login();
  const kept = Object.entries(relay).filter(
    ([name, value]) => !ofTheRelay.test(name) && !(value === '' && name in defaults),
  );
  return { ...defaults, ...Object.fromEntries(kept) };
};
