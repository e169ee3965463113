// Numbers, sizes and times as people read them.

const plain = new Intl.NumberFormat('en', { maximumFractionDigits: 0 });
const fine = new Intl.NumberFormat('en', { maximumSignificantDigits: 3 });
const none = '–';

export const count = value => (value == null ? none : plain.format(value));

/** A rate: fine below ten, so that a quiet cluster does not show zero. */
export const rate = value => (value == null ? none : value > 0 && value < 10 ? fine.format(value) : plain.format(value));

export const percent = value => (value == null ? none : `${fine.format(value * 100)} %`);

export const milliseconds = value => (value == null ? none : value >= 1000 ? `${(value / 1000).toFixed(1)} s` : `${fine.format(value)} ms`);

export function bytes(value) {
  if (value == null) return none;
  let unit = 0;
  for (; value >= 1000 && unit < 4; unit++) value /= 1000;
  return `${unit === 0 || value >= 100 ? plain.format(value) : value.toFixed(1)} ${['B', 'kB', 'MB', 'GB', 'TB'][unit]}`;
}

/** "4 s", "12 min", "3 h", "5 days" */
export function duration(seconds) {
  const [size, unit] = [
    [86_400, 'day'],
    [3_600, 'h'],
    [60, 'min'],
    [1, 's'],
  ].find(([size]) => seconds >= size * (size > 60 ? 2 : 1.5)) ?? [1, 's'];
  const value = Math.round(seconds / size);
  return `${value} ${unit}${unit === 'day' && value !== 1 ? 's' : ''}`;
}

let serverAheadMs = 0;

/** Compares the browser's clock with the header `Date` of a response. */
export function setClock(date) {
  const difference = new Date(date) - Date.now();
  if (date && Math.abs(difference - serverAheadMs) > 2_000) serverAheadMs = difference;
}

/** The seconds since a time, by the clock of the node. */
export const secondsSince = time => Math.max(0, (Date.now() + serverAheadMs - new Date(time)) / 1000);

export const since = time => duration(secondsSince(time));

const clock = new Intl.DateTimeFormat('en-GB', { hour: '2-digit', minute: '2-digit' });
const exact = new Intl.DateTimeFormat('en-GB', { hour: '2-digit', minute: '2-digit', second: '2-digit' });
const weekday = new Intl.DateTimeFormat('en-GB', { weekday: 'short' });
const day = new Intl.DateTimeFormat('en-GB', { weekday: 'long', day: 'numeric', month: 'long' });

/** The time for today, otherwise the day of the week. */
export const briefTime = time =>
  new Date(time).toDateString() === new Date().toDateString() ? clock.format(new Date(time)) : weekday.format(new Date(time));

export const exactTime = time => exact.format(new Date(time));

export const dayName = time => (new Date(time).toDateString() === new Date().toDateString() ? 'Today' : day.format(new Date(time)));

/** Joins names: "a, b and c". */
export const names = list => (list.length < 2 ? list.join('') : `${list.slice(0, -1).join(', ')} and ${list.at(-1)}`);

/** Makes a sentence of a reason that the API gives. A name such as `db-1` keeps its first letter. */
export function sentence(text) {
  const first = /^[a-z]+(?=[ ,])/.test(text) ? text[0].toUpperCase() : text[0];
  return first + text.slice(1) + (/[.!?]$/.test(text) ? '' : '.');
}
