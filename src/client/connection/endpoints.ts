/** 'wss://a:1' and 'wss://a:1/' are the same endpoint. */
export const isSameEndpoint = (one: string, other: string): boolean =>
  one === other || (URL.canParse(one) && URL.canParse(other) && new URL(one).href === new URL(other).href);

/** What is wrong with a server's address. Undefined: nothing. */
export function endpointProblem(endpoint: string): string | undefined {
  let url: URL;
  try {
    url = new URL(endpoint);
  } catch {
    return `${JSON.stringify(endpoint.slice(0, 200))} is not an address: use wss://host:port`;
  }
  if (url.protocol !== 'wss:') return `${JSON.stringify(url.protocol)} is not supported: use wss://host:port`;
  if (url.username !== '' || url.password !== '')
    return 'the address must not contain a user name or password: clients authenticate with a certificate or a token';
  if (url.pathname !== '/' || url.search !== '' || url.hash !== '')
    return 'the address must end after the port';
  return undefined;
}
