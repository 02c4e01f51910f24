/** A bare Deferred loads no code of the module, so a Puppet server that has just started gets the checks from `include futurestore`. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { CatalogClient, parameterOf, type Resource } from '../support/catalog-client.ts';
import { nodeFacts } from '../support/ruby-compiler.ts';
import { missingForPuppetServer, startPuppetServers } from '../support/site-puppet-server.ts';

const include = `class { 'futurestore': servers => ['fs1'], version => '${nodeFacts.futurestore.installed}' }`;
const awaiting = "$await = Deferred('futurestore::await', ['shared/primary'])";

// Promise: puppet-placeholders
test(
  "a Puppet server refuses an await's comparison and hash, from its first catalog on",
  { timeout: 900_000 },
  async (context) => {
    const missing = missingForPuppetServer();
    context.skip(missing !== undefined, `this needs ${missing}`);
    const { servers, ready, reload, close } = await startPuppetServers();
    context.onTestFinished(close);
    await ready();
    const [site] = servers;
    const environment = site.environment('fresh');
    const client = new CatalogClient(site, site.directory);
    const compile = async (manifest: string): Promise<readonly Resource[]> => {
      writeFileSync(join(environment, 'manifests', 'site.pp'), manifest);
      const puppet = await client.credentials('web1');
      const futurestore = { ...nodeFacts.futurestore, puppet, placeholders: true };
      return client.compile('web1', 'fresh', { facts: { futurestore } });
    };

    await expect(compile(`${include} ${awaiting} $hash = sha256("é\${await}")`)).rejects.toThrow(
      'sha256() computes with the text of the futurestore::await of shared/primary',
    );
    const start = `${awaiting} $host = futurestore::placeholder('shared/primary', { 'type' => 'host' })
      notify { 'intact': message => [$host, $await] }`;
    for (const expression of [
      "$await in ['web1']",
      "$host == 'web1'",
      '"é${host}" =~ /web/',
      "$host ? { 'web1' => 1, default => 2 }",
      '{ web1 => 1 }[$host]',
      '[web1] - $host',
    ])
      await expect(compile(`${start} $result = ${expression}`), expression).rejects.toThrow('is compared');
    await expect(
      compile(`${start} $hash = inline_template('<%= Digest::MD5.hexdigest([@await].inspect) %>')`),
    ).rejects.toThrow('inline_template() computes');
    const resources = await compile(`${start} Notify <| message == 'web1' |>
      notify { 'n': message => [$await == '', $host == '*', "é://\${host}" =~ /^é:/, "é://\${host}" =~ /^ü/] }`);
    expect(parameterOf(resources, 'n', 'message')).toEqual([false, false, true, false]);

    await reload();
    await expect(compile(`${awaiting} $is_primary = $await == 'web1' ${include}`)).rejects.toThrow(
      'futurestore::await of shared/primary is compared',
    );
    await reload();
    const first = await compile(`${awaiting} notify { 'n': message => $await } ${include}`);
    expect(parameterOf(first, 'n', 'message')).toMatchObject({ name: 'futurestore::await' });
  },
);
