/** A person with the console open, without the cost of a browser: one socket, and one page at a time. */
import { once } from 'node:events';
import { WebSocket } from 'ws';
import type { ServerMessage, Topic } from '../../src/dashboard/models/index.ts';

export class Watcher {
  readonly #socket: WebSocket;
  #id = 0;

  private constructor(socket: WebSocket) {
    this.#socket = socket;
  }

  /** A console knows a person by `cookie`, and the local dashboard by the secret of its `link`. */
  static async open(
    url: string,
    { cookie = '', link, ca }: { readonly cookie?: string; readonly link?: string; readonly ca?: string },
  ): Promise<Watcher> {
    const socket = new WebSocket(`${url.replace('http', 'ws')}/live`, {
      headers: { cookie, origin: url },
      ca,
    });
    await once(socket, 'open');
    socket.send(JSON.stringify({ kind: 'hello', session: '', link }));
    await once(socket, 'message');
    return new Watcher(socket);
  }

  /** Leaves the last page, and resolves once this page's data includes `marker`. */
  show(topic: Topic, marker: string): Promise<void> {
    const socket = this.#socket;
    if (this.#id > 0) socket.send(JSON.stringify({ kind: 'leave', id: this.#id }));
    const id = (this.#id += 1);
    socket.send(JSON.stringify({ kind: 'follow', id, topic }));
    return new Promise((resolve, reject) => {
      const timer = setTimeout(
        () => reject(new Error(`the page ${topic.kind} did not show ${marker}`)),
        300_000,
      );
      const look = (data: Buffer): void => {
        const text = data.toString();
        const message = JSON.parse(text) as ServerMessage;
        if (!('id' in message) || message.id !== id || !text.includes(marker)) return;
        socket.off('message', look);
        clearTimeout(timer);
        resolve();
      };
      socket.on('message', look);
    });
  }

  close(): void {
    this.#socket.terminate();
  }
}
