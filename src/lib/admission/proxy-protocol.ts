/**
 * Reads the header of the PROXY protocol, version 2 (haproxy.org, proxy-protocol.txt, section 2.2). A load balancer
 * that passes on TCP connections sends it first, to tell the client's address. Pure.
 *
 * The reader is strict: it refuses version 1, datagrams, Unix sockets, and lengths that do not fit. Additional fields
 * (TLVs) must be well formed and are ignored.
 */

/** No other protocol begins with these bytes. */
const signature = Uint8Array.from([0x0d, 0x0a, 0x0d, 0x0a, 0x00, 0x0d, 0x0a, 0x51, 0x55, 0x49, 0x54, 0x0a]);

const fixedBytes = 16;

/** After the fixed part. Addresses take up to 36 bytes, and balancers add some hundred at most. */
const variableBytesMax = 2048;

export const proxyHeaderBytesMax = fixedBytes + variableBytesMax;

/** The agent's address, as the balancer sees it. */
interface ClientAddress {
  /** As Node.js writes it: dotted, or the shortest form of IPv6. */
  readonly address: string;
  readonly port: number;
}

export type ProxyHeader =
  | { readonly kind: 'incomplete' }
  | { readonly kind: 'refused'; readonly problem: string }
  /**
   * `bytes` is the length of the header. `client` is undefined for the balancer's own connections, such as health
   * checks.
   */
  | { readonly kind: 'complete'; readonly bytes: number; readonly client: ClientAddress | undefined };

const incomplete: ProxyHeader = { kind: 'incomplete' };
const refused = (problem: string): ProxyHeader => ({ kind: 'refused', problem });

const commands = { local: 0, proxy: 1 } as const;

/** Address family and transport, in one byte. */
const unspecified = 0x00;
const tcpOverIpv4 = 0x11;
const tcpOverIpv6 = 0x21;

/** Never throws. */
export const readProxyHeader = (bytes: Uint8Array): ProxyHeader => {
  for (const [index, expected] of signature.entries()) {
    if (index >= bytes.length) return incomplete;
    if (bytes[index] !== expected)
      return refused('the connection does not start with a version 2 PROXY header');
  }
  if (bytes.length < fixedBytes) return incomplete;
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  const version = view.getUint8(12) >> 4;
  const command = view.getUint8(12) & 0x0f;
  const family = view.getUint8(13);
  const length = view.getUint16(14);
  if (version !== 2)
    return refused(`the PROXY header has version ${version}, but only version 2 is supported`);
  if (command !== commands.local && command !== commands.proxy)
    return refused(`the PROXY header has the unknown command ${command}`);
  if (length > variableBytesMax)
    return refused(
      `the PROXY header has ${length} bytes after its fixed part, but at most ${variableBytesMax} are allowed`,
    );
  if (bytes.length < fixedBytes + length) return incomplete;
  const variable = bytes.subarray(fixedBytes, fixedBytes + length);
  const total = fixedBytes + length;
  // The specification says to ignore the addresses of a balancer's own connection.
  if (command === commands.local) return { kind: 'complete', bytes: total, client: undefined };
  switch (family) {
    case unspecified:
      return { kind: 'complete', bytes: total, client: undefined };
    case tcpOverIpv4:
      return addressed(variable, 4, ipv4Text, total);
    case tcpOverIpv6:
      return addressed(variable, 16, ipv6Text, total);
    default:
      return refused(`the PROXY header is for 0x${family.toString(16)}, which is not TCP over IP`);
  }
};

/** Source address, destination address, source port, destination port, then TLVs. */
const addressed = (
  variable: Uint8Array,
  addressBytes: number,
  textOf: (address: Uint8Array) => string,
  total: number,
): ProxyHeader => {
  const bytes = 2 * addressBytes + 4;
  if (variable.length < bytes)
    return refused(`the PROXY header has ${variable.length} bytes, but its addresses need ${bytes}`);
  if (!areTlvs(variable.subarray(bytes)))
    return refused('the PROXY header has invalid fields after its addresses');
  const view = new DataView(variable.buffer, variable.byteOffset, variable.byteLength);
  const client = {
    address: textOf(variable.subarray(0, addressBytes)),
    port: view.getUint16(2 * addressBytes),
  };
  return { kind: 'complete', bytes: total, client };
};

/** Each TLV has a byte for its type, two for its length, and then its value. */
const areTlvs = (bytes: Uint8Array): boolean => {
  let at = 0;
  while (at < bytes.length) {
    const high = bytes[at + 1];
    const low = bytes[at + 2];
    if (high === undefined || low === undefined) return false;
    at += 3 + high * 256 + low;
  }
  return at === bytes.length;
};

const ipv4Text = (address: Uint8Array): string => address.join('.');

/** The short form of RFC 5952, which Node.js uses, too. */
const ipv6Text = (address: Uint8Array): string => {
  const groups: string[] = [];
  for (let at = 0; at < 16; at += 2)
    groups.push((((address[at] ?? 0) << 8) | (address[at + 1] ?? 0)).toString(16));
  return new URL(`http://[${groups.join(':')}]`).hostname.slice(1, -1);
};
