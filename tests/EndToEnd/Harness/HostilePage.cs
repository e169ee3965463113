namespace Diststore.EndToEnd.Tests.Harness;

/// <summary>Scripts that a web page runs against a node, with all that browsers let pages do.</summary>
internal static class HostilePage
{
    /// <summary>
    /// A function that reads <c>path</c> of the server <c>api</c> in each way, or in those without <c>frames</c>.
    /// Returns the outcomes as the page sees them, each as <c>way: outcome</c>.
    /// </summary>
    public const string Read = """
        async ({ api, path, frames }) => {
            const load = (name, source, settings = {}) => new Promise(done => {
                const element = Object.assign(document.createElement(name), settings);
                for (const event of ['load', 'error']) {
                    element.addEventListener(event, () => done(
                        [event, element.naturalWidth, element.contentDocument?.body?.textContent].join(' ')));
                }
                element[source] = api + path;
                document.body.append(element);
            });
            const get = settings => fetch(api + path, { cache: 'no-store', ...settings })
                .then(async response => [response.type, response.status, await response.text()].join(' '), () => 'error');
            const outcomes = {
                'fetch cors': await get({ mode: 'cors' }),
                'fetch no-cors': await get({ mode: 'no-cors' }),
                'fetch same-origin': await get({ mode: 'same-origin' }),
                'fetch HEAD': await get({ mode: 'no-cors', method: 'HEAD' }),
                'script': await load('script', 'src'),
                'image': await load('img', 'src'),
                'stylesheet': await load('link', 'href', { rel: 'stylesheet' }),
            };
            if (frames) {
                outcomes['frame'] = await load('iframe', 'src');
                outcomes['object'] = await load('object', 'data');
            }
            return Object.entries(outcomes).map(outcome => outcome.join(': '));
        }
        """;

    /// <summary>
    /// A function that writes to the server <c>api</c> in each way, and deletes the key <c>victim</c>. Each way has a
    /// key of its own, which begins with <c>prefix</c>. Returns these keys.
    /// </summary>
    public const string Write = """
        async ({ api, prefix }) => {
            const frame = Object.assign(document.createElement('iframe'), { name: 'answer' });
            document.body.append(frame);
            const submit = (path, enctype, fields) => new Promise(done => {
                const form = Object.assign(document.createElement('form'), { action: api + path, method: 'post', target: 'answer', enctype });
                for (const [name, value] of Object.entries(fields)) {
                    form.append(Object.assign(document.createElement('input'), { name, value }));
                }
                frame.addEventListener('load', done, { once: true });
                document.body.append(form);
                form.submit();
            });
            const keys = [];
            const key = name => (keys.push(prefix + name), prefix + name);
            for (const enctype of ['application/x-www-form-urlencoded', 'multipart/form-data', 'text/plain']) {
                const name = enctype.replace('/', '-');
                await submit('/' + key('raw-' + name), enctype, { value: 1 });
                await submit('/local/' + key('raw-local-' + name), enctype, { value: 1 });
                if (enctype !== 'text/plain') {
                    await submit('/', enctype, { key: key('form-' + name), value: 1 });
                    await submit('/local', enctype, { key: key('form-local-' + name), value: 1 });
                }
            }
            await submit('/v1/kv/' + key('counter') + '?add=1', 'text/plain', {});

            const send = (method, path, settings) => fetch(api + path, { method, ...settings }).then(response => response.text(), () => 'error');
            for (const mode of ['cors', 'no-cors', 'same-origin']) {
                await send('POST', '/' + key('fetch-post-' + mode), { mode, body: 'value' });
            }
            await send('PUT', '/v1/kv/' + key('fetch-put'), { body: 'value' });
            await send('PUT', '/v1/kv/' + key('fetch-json'), { body: '{}', headers: { 'Content-Type': 'application/json' }, credentials: 'include' });
            await send('DELETE', '/v1/kv/victim', {});
            return keys;
        }
        """;

    /// <summary>
    /// A function that watches the changes of the server <c>api</c>, with server-sent events and with a WebSocket.
    /// Returns the first event of each.
    /// </summary>
    public const string Watch = """
        async api => {
            const first = (source, events) => new Promise(done => {
                for (const event of events) {
                    source.addEventListener(event, () => { source.close(); done(event); });
                }
            });
            const address = new URL(api + '/v1/changes?since=0', location);
            return [
                await first(new EventSource(address), ['put', 'delete', 'error']),
                await first(new WebSocket(address.href.replace('http', 'ws')), ['open', 'message', 'error']),
            ];
        }
        """;
}
