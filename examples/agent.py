"""An agent that prints its settings after each change. It speaks the JSON protocol, and needs only websockets 10 or later.

With `npm start` running, and after `npx futurestore cert web1`:

  python3 examples/agent.py .futurestore/agents/web1 'nodes/web1/config/**' wss://127.0.0.1:742{1,2,3}
  npx futurestore resolve nodes/web1/config/workers 8 --supersede
"""
import asyncio, base64, itertools, json, random, ssl, sys
import websockets

if len(sys.argv) < 4:
    sys.exit(f'usage: agent.py IDENTITY PATTERN SERVER...\n\n{__doc__}')
if int(websockets.__version__.split('.')[0]) < 10:
    sys.exit(f'websockets {websockets.__version__} is too old: install version 10 or later')
identity, pattern, *servers = sys.argv[1:]
tls = ssl.create_default_context(cafile=f'{identity}.ca')
tls.load_cert_chain(f'{identity}.pem', f'{identity}.key')


async def states(server):
    """Yields each complete state. Every connection starts with all values, so no position has to be remembered."""
    protocols = ['futurestore.v1.json', 'futurestore.v1.level.13']
    async with websockets.connect(server, ssl=tls, subprotocols=protocols, max_size=4 << 20,
                                  open_timeout=5, ping_interval=5, ping_timeout=5, close_timeout=1) as socket:
        subscribe = {'id': 1, 'subscribe': {'patterns': [pattern]}}
        await socket.send(json.dumps({'hello': {'clientName': 'agent.py'}, 'requests': [subscribe]}))
        values = {}
        while 'goaway' not in (frame := json.loads(await socket.recv())):
            if 'welcome' in frame:
                print('connected to', frame['welcome']['serverName'], file=sys.stderr)
            for part in frame.get('answers', []) + frame.get('pushes', []):
                if error := part.get('error') or part.get('ended'):
                    raise (ConnectionError if error.get('retryable') else SystemExit)(error['message'])
                for change in part.get('changes', []):
                    future = change.get('future', {})
                    if 'value' in future:
                        values[future['key']] = base64.b64decode(future['value']).decode(errors='replace')
                    else:  # Deleted, pending, rejected or expired.
                        values.pop(future.get('key') or change['deleted'], None)
                if 'subscription' in part and 'catchingUpTo' not in part:
                    yield dict(values)


async def main():
    shown, pause = None, 0.1
    for attempt, server in enumerate(itertools.cycle(servers), 1):
        try:
            async for values in states(server):
                if values != shown:
                    print(json.dumps(values, sort_keys=True), flush=True)
                shown, pause = values, 0.1
        except (OSError, EOFError, asyncio.TimeoutError, websockets.WebSocketException) as error:
            if isinstance(error, websockets.ConnectionClosed) and error.rcvd and error.rcvd.code >= 4500:
                sys.exit(f'{server} refuses this agent: {error}')
            print(f'no connection to {server}: {error!r}', file=sys.stderr)
        if shown is None and attempt == len(servers):  # Once it has been served, it retries for ever.
            sys.exit(f'no server answers at {", ".join(servers)}: check the addresses, and that the servers are running')
        await asyncio.sleep(random.uniform(0, pause))
        pause = min(2 * pause, 10)


asyncio.run(main())
