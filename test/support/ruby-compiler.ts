/** A Ruby process that compiles catalogs with our module: see ruby/compiler.rb. */
import { spawn, type ChildProcessByStdio } from 'node:child_process';
import { mkdirSync, mkdtempSync, symlinkSync, writeFileSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { createInterface } from 'node:readline';
import type { Readable, Writable } from 'node:stream';
// For its Ruby options.
import './puppet-agents.ts';

export interface CompileOptions {
  /** Default: lb. */
  readonly node?: string;
  /** The name in the request's certificate. Default: the node. */
  readonly requester?: string;
  readonly extensions?: Readonly<Record<string, string>>;
  readonly facts?: object;
  /** From a node classifier. */
  readonly classes?: object;
  readonly hiera?: object;
  /** Levels above the one for `hiera`. */
  readonly levels?: readonly object[];
  /** Successive responses. Status 0 refuses the connection. */
  readonly puppetDb?: Partial<Record<'collection' | 'query', readonly (readonly [number, string])[]>>;
  /** Returns without waiting until the draft is written. */
  readonly leaveDraft?: boolean;
}

export interface Compiled {
  readonly catalog?: {
    readonly catalog_uuid: string;
    readonly edges: unknown;
    readonly resources: readonly { readonly title: string; readonly parameters?: Record<string, unknown> }[];
  };
  readonly error?: string;
  readonly warnings: readonly string[];
  readonly unsaved: number;
  /** The base names of the manifests that Puppet has parsed for this catalog. */
  readonly parsed: readonly string[];
}

export const nodeFacts = {
  os: { family: 'Debian', architecture: 'amd64' },
  futurestore: {
    installed: '0.5.0',
    puppet: { certificate: '/ssl/cert.pem', key: '/ssl/key.pem', authority: '/ssl/ca.pem' },
  },
};

export class RubyCompiler {
  readonly #directory: string;
  readonly #child: ChildProcessByStdio<Writable, Readable, null>;
  readonly #lines: AsyncIterator<string>;

  constructor(parent: string, socket: string, module = resolve('puppet')) {
    this.#directory = mkdtempSync(join(parent, 'compiler-'));
    mkdirSync(join(this.#directory, 'modules'));
    symlinkSync(module, join(this.#directory, 'modules', 'futurestore'));
    this.write('puppetdb.conf', '[main]\nserver_urls = https://localhost:8081,https://localhost:8082\n');
    this.write('futurestore.yaml', `socket: ${socket}\n`);
    this.write('environments/production/manifests/site.pp', '');
    const script = resolve('test', 'support', 'ruby', 'compiler.rb');
    this.#child = spawn('ruby', [script, this.#directory], { stdio: ['pipe', 'pipe', 'inherit'] });
    this.#lines = createInterface({ input: this.#child.stdout })[Symbol.asyncIterator]();
  }

  /** Below Puppet's confdir. */
  write(name: string, text: string): void {
    mkdirSync(dirname(join(this.#directory, name)), { recursive: true });
    writeFileSync(join(this.#directory, name), text);
  }

  async compile(manifest: string, options: CompileOptions = {}): Promise<Compiled> {
    const hierarchy = [
      ...(options.levels ?? []),
      { name: 'common', path: 'common.json', data_hash: 'json_data' },
    ];
    const files = {
      'manifests/site.pp': manifest,
      'hiera.yaml': JSON.stringify({ version: 5, hierarchy }),
      'data/common.json': JSON.stringify({
        'futurestore::servers': ['fs1'],
        'futurestore::version': nodeFacts.futurestore.installed,
        ...options.hiera,
      }),
    };
    for (const [name, text] of Object.entries(files)) this.write(`environments/production/${name}`, text);
    const request = {
      node: 'lb',
      environment: 'production',
      ...options,
      facts: { ...nodeFacts, ...options.facts },
    };
    this.#child.stdin.write(`${JSON.stringify(request)}\n`);
    const line = await this.#lines.next();
    if (line.done === true) throw new Error('the compiler has exited: see its errors above');
    return JSON.parse(line.value) as Compiled;
  }

  close(): void {
    this.#child.kill('SIGKILL');
  }
}
