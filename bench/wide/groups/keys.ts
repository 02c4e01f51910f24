/** The command on many keys, with values of 100 bytes, and a server's start with them. */
import { runEtcdProgram } from '../programs.ts';
import { range, type Group } from '../site.ts';

const usualKeys = 10_000;
const usualCalls = 3;
const likeEtcd = { etcdRatio: 2 };

const names = {
  calls: '3 calls each of `resolve` and `get`',
  import: '`import`, 10,000 keys',
  list: '`list`',
  values: '`list --values --json`',
  watch: '`watch`, the present state',
  save: '`snapshot save`',
  verify: '`snapshot verify`',
  restore: '`snapshot restore`',
  start: "A server's start, after a kill",
  delete: '`delete --pattern`',
};

/** The same keys as etcd's program writes. */
const keyAt = (index: number): string => `batches/${index}`;
/** In the order of keys and of revisions. */
const lastKey = (count: number): string => keyAt(count - 1);

export const group: Group = {
  run: async (site) => {
    const count = usualKeys * site.scale;
    const last = lastKey(count);
    // Fills the command's cache of compiled code.
    for (const words of ['resolve one/key value', 'get one/key', 'list one/*', 'snapshot save empty'])
      await site.call(words);
    await site.measure(names.calls, async () => {
      for (const index of range(usualCalls * site.scale)) {
        await site.call(`resolve one/${index} value`);
        await site.call(`get one/${index}`, 'value');
      }
    });
    const lines = range(count).map((index) => JSON.stringify({ key: keyAt(index), value: 'x'.repeat(100) }));
    site.save('made.json', lines.join('\n'));
    await site.measureCall(names.import, 'import made.json --json', `"create":${count}`);
    await site.measureCall(names.list, 'list batches/**', last);
    await site.measureCall(
      { name: names.values, targets: likeEtcd },
      'list batches/** --values --json',
      last,
    );
    await site.measureCall('`export`', 'export batches/** --output out.json --json', `"exported":${count}`);
    await site.measureCall('`sizes`', 'sizes batches/** --json', `"keys":${count}`);
    await site.measure(names.watch, async () => {
      await using watch = site.start('watch batches/**');
      await watch.printed(last);
    });
    await site.measureCall('`sync --file --once`', 'sync batches/** --file all.json --once', '');
    await site.measureCall({ name: names.save, targets: likeEtcd }, 'snapshot save saved', '');
    await site.measureCall(names.verify, 'snapshot verify saved', '');
    await site.measureCall(names.restore, 'snapshot restore saved restored --servers 1', '');
    await site.cluster.kill(1);
    await site.measure({ name: names.start, targets: likeEtcd }, async () => {
      site.cluster.startServer(1);
      await site.cluster.ready();
    });
    const words = 'delete --pattern batches/** --yes --json';
    await site.measureCall({ name: names.delete, targets: likeEtcd }, words, `"delete":${count}`);
  },

  etcd: async (site) => {
    const count = usualKeys * site.scale;
    await site.measure(names.calls, async () => {
      for (const index of range(usualCalls * site.scale)) {
        await site.start(`put one/${index} value`).finished();
        await site.start(`get one/${index}`).finished();
      }
    });
    await site.measure(names.import, () => runEtcdProgram(site, 'batches', count));
    await site.measureCall(names.list, 'get --prefix batches/ --keys-only');
    await site.measureCall(names.values, 'get --prefix batches/ --write-out json');
    await site.measure(names.watch, async () => {
      await using watch = site.start('watch --prefix batches/ --rev 1');
      await watch.printed(lastKey(count));
    });
    await site.measureCall(names.save, 'snapshot save saved');
    await site.measureCall(names.verify, 'snapshot status saved', 'etcdutl');
    await site.measureCall(names.restore, 'snapshot restore saved --data-dir restored', 'etcdutl');
    await site.server.kill(0);
    await site.measure(names.start, () => site.server.restart(0));
    await site.measureCall(names.delete, 'del --prefix batches/');
  },
};
