import { expect, test } from 'vitest';
import {
  parseEnvironmentFile,
  programPath,
  proxyExceptions,
} from '../../src/relay/orders/program-environment.ts';

test.each([
  ['A=http://proxy:3128/?a=b', 'http://proxy:3128/?a=b'],
  ['  export A="two words"\n', 'two words'],
  ["A='$HOME'", '$HOME'],
  ['A="one#two"', 'one'],
  ['A=one\\\ntwo', 'onetwo'],
  ['A=1\nA=2', '2'],
  ['\uFEFFA=1\r\n', '1'],
  ['# A=1\nA = 2\nA=\0', undefined],
])('in /etc/environment, %j sets %j', (text, value) => {
  expect(parseEnvironmentFile(text)).toEqual({ A: value });
});

test.each([
  ['/usr/bin:/bin', '/opt/java/bin:/usr/bin', '/opt/java/bin:/usr/bin:/bin'],
  ['/stubs:/usr/bin:/last', '/usr/local/bin:/usr/bin', '/stubs:/usr/local/bin:/usr/bin:/last'],
  ['/usr/bin', '$PATH:/opt/tools::.', '/opt/tools:/usr/bin'],
])("the relay's PATH %s and the site's %s give %s", (relay, site, path) => {
  expect(programPath(relay, site)).toBe(path);
});

const proxy = 'http://proxy:3128';
const loopback = 'localhost,127.0.0.1,::1';

test.each([
  [{ ALL_PROXY: proxy, no_proxy: '' }, loopback, loopback],
  [{ https_proxy: proxy, NO_PROXY: '.site' }, `.site,${loopback}`, `.site,${loopback}`],
  [{ http_proxy: proxy, no_proxy: 'localhost', NO_PROXY: 'b' }, loopback, `b,${loopback}`],
  [{ http_proxy: proxy, no_proxy: '*' }, '*', '*'],
  [{ http_proxy: '', no_proxy: 'a' }, undefined, undefined],
])('with %j, the exceptions from the proxy are %s and %s', (inherited, lower, upper) => {
  expect(proxyExceptions(inherited, {})).toEqual({ no_proxy: lower, NO_PROXY: upper });
});

test("an order's own exceptions from the proxy are the only ones", () => {
  expect(proxyExceptions({ http_proxy: proxy }, { NO_PROXY: '' })).toEqual({});
});
