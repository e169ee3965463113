// Saves the body of a response as a file, and reports the progress.

import { ApiError, send, within } from './api.js';
import { bytes } from './format.js';

const silenceMs = 30_000;
const reportMs = 250; // each report redraws the page

/**
 * @param {string} path
 * @param {string} method
 * @param {string | FileSystemFileHandle} file A handle gets the bytes as they arrive, and keeps them only if all do.
 * With a name, the browser collects them in its own storage, and then saves them as a download.
 * @param {import('./actions.js').Report} report
 */
export async function download(path, method, file, report) {
  const response = await send(path, { method, timeout: silenceMs });
  const reader = /** @type {ReadableStream<Uint8Array>} */ (response.body).getReader();
  let received = 0;
  let reportedAt = 0;
  const body = new ReadableStream({
    async pull(stream) {
      const { done, value } = await within(silenceMs, reader.read());
      if (done) return stream.close();
      received += value.length;
      if (Date.now() - reportedAt >= reportMs) {
        reportedAt = Date.now();
        report({ text: `Downloading, ${bytes(received)} so far` });
      }
      return stream.enqueue(value);
    },
  });
  try {
    if (typeof file !== 'string') return await body.pipeTo(await file.createWritable());
    const blob = await new Response(body, { headers: { 'Content-Type': 'application/octet-stream' } }).blob();
    const link = Object.assign(document.createElement('a'), { href: URL.createObjectURL(blob), download: file });
    link.click();
    setTimeout(() => URL.revokeObjectURL(link.href), 60_000);
  } catch (error) {
    // A DOMException comes from the file, such as a full disk.
    const source = response.headers.get('Diststore-Node');
    const reason = error instanceof DOMException ? error.message : `${source} or the connection to it has failed`;
    throw new ApiError(0, 'broken', `the download broke off after ${bytes(received)}: ${reason}`);
  } finally {
    reader.cancel().catch(() => {}); // it fails only if the stream has failed, which is reported above
  }
}
