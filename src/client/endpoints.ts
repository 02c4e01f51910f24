/** 'wss://a:1' and 'wss://a:1/' are the same endpoint. */
export const isSameEndpoint = (one: string, other: string): boolean =>
  one === other || (URL.canParse(one) && URL.canParse(other) && new URL(one).href === new URL(other).href);

/** What is wrong with a server's address. Undefined: nothing. */
export function endpointProblem(endpoint: string): string | undefined {
  let url: URL;
  try {
    url = new URL(endpoint);
  } catch {
    return `${JSON.stringify(endpoint.slice(0, 200))} is not an address: write wss://host:port`;
  }
  if (url.protocol !== 'wss:')
    return `${JSON.stringify(url.protocol)} is not supported: write wss://host:port`;
  if (url.username !== '' || url.password !== '')
    return 'it must not have a user name or password: clients identify themselves by certificate or token';
  if (url.pathname !== '/' || url.search !== '' || url.hash !== '') return 'it must end after the port';
  return undefined;
}
