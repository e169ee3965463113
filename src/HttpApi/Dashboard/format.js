// Numbers, sizes and times as people read them.

const wholeNumber = new Intl.NumberFormat('en', { maximumFractionDigits: 0 });
const threeDigits = new Intl.NumberFormat('en', { maximumSignificantDigits: 3 });
const shortNumber = new Intl.NumberFormat('en', { notation: 'compact', maximumSignificantDigits: 3 });
const none = '–';

export const count = value => (value == null ? none : wholeNumber.format(value));

/** Formats a number for the scale of a chart: "250", "12.5K". */
export const compact = value => shortNumber.format(value);

/** Formats a rate. A rate below ten gets decimals, so that a quiet cluster does not show zero. */
export function rate(value) {
  if (value == null) return none;
  return value > 0 && value < 10 ? threeDigits.format(value) : wholeNumber.format(value);
}

export const percent = value => (value == null ? none : `${threeDigits.format(value * 100)} %`);

export function milliseconds(value) {
  if (value == null) return none;
  return value >= 1000 ? `${(value / 1000).toFixed(1)} s` : `${threeDigits.format(value)} ms`;
}

const byteUnits = ['B', 'KiB', 'MiB', 'GiB', 'TiB']; // as in the settings

export function bytes(value) {
  if (value == null) return none;
  let unit = 0;
  while (value >= 1024 && unit < byteUnits.length - 1) {
    value /= 1024;
    unit++;
  }
  return `${(unit === 0 || value >= 100 ? wholeNumber : threeDigits).format(value)} ${byteUnits[unit]}`;
}

/** Returns the type and the length for the media type of a Redis collection, otherwise null. */
export function collectionOf(contentType) {
  const match = /^application\/vnd\.diststore\.(hash|list|set|zset|stream); length=(\d+)/.exec(contentType);
  return match && { type: match[1], length: Number(match[2]) };
}

/** Returns "list, 9,000 elements" for a Redis collection, otherwise "string, 12 B". */
export function typeAndLength({ contentType, size }) {
  const collection = collectionOf(contentType);
  if (!collection) return `string, ${bytes(size)}`;
  return `${collection.type}, ${count(collection.length)} ${collection.length === 1 ? 'element' : 'elements'}`;
}

export const expiry = expiresAt => (expiresAt ? `, expires in ${duration(secondsUntil(expiresAt))}` : '');

/** Returns the type, the size, the version and the expiry of an entry. */
export function describeEntry({ contentType, size, version, expiresAt }) {
  const content = collectionOf(contentType) ? typeAndLength({ contentType }) : `${contentType}, ${bytes(size)}`;
  return `${content}, version ${version}${expiry(expiresAt)}`;
}

const minuteSeconds = 60;
const hourSeconds = 3_600;
const daySeconds = 86_400;

/** Formats a duration: "4 s", "12 min", "3 h", "5 days". */
export function duration(seconds) {
  if (seconds >= 2 * daySeconds) return `${Math.round(seconds / daySeconds)} days`;
  if (seconds >= 2 * hourSeconds) return `${Math.round(seconds / hourSeconds)} h`;
  if (seconds >= 1.5 * minuteSeconds) return `${Math.round(seconds / minuteSeconds)} min`;
  return `${Math.round(seconds)} s`;
}

let serverAheadMs = 0;
let hasClusterTime = false;

/** @param {string} time */
function adjustClock(time) {
  const difference = new Date(time).getTime() - Date.now();
  if (Math.abs(difference - serverAheadMs) > 2_000) serverAheadMs = difference;
}

/** Follows the header `Date` of a response, until a primary has answered. @param {string | null} date */
export function setClock(date) {
  if (date && !hasClusterTime) adjustClock(date);
}

/** Follows the cluster's time, by which keys expire. The server's own clock can be wrong. @param {string} time */
export function setClusterTime(time) {
  hasClusterTime = true;
  adjustClock(time);
}

/** The cluster's present time. All times of the page come from that clock, in the browser's zone. */
export const now = () => Date.now() + serverAheadMs;

export const secondsSince = time => Math.max(0, (now() - new Date(time)) / 1000);

export const secondsUntil = time => Math.max(0, (new Date(time) - now()) / 1000);

export const since = time => duration(secondsSince(time));

const clock = new Intl.DateTimeFormat('en-GB', { hour: '2-digit', minute: '2-digit' });
const exact = new Intl.DateTimeFormat('en-GB', { hour: '2-digit', minute: '2-digit', second: '2-digit' });
const weekday = new Intl.DateTimeFormat('en-GB', { weekday: 'short' });
const day = new Intl.DateTimeFormat('en-GB', { weekday: 'long', day: 'numeric', month: 'long' });

const isToday = time => new Date(time).toDateString() === new Date(now()).toDateString();

/** Returns the time of day if the time is today, otherwise the day of the week. */
export const briefTime = time => (isToday(time) ? clock.format(new Date(time)) : weekday.format(new Date(time)));

export const exactTime = time => exact.format(new Date(time));

/** Returns the time of day, and the day unless it is today. */
export const moment = time => (isToday(time) ? exactTime(time) : `${day.format(new Date(time))}, ${exactTime(time)}`);

/** Replaces the times in a text from the API, which are in UTC. */
export const withLocalTimes = text => text.replace(/\d{4}-\d\d-\d\d[T ]\d\d:\d\d:[\d.]+Z/g, time => moment(time));

export const dayName = time => (isToday(time) ? 'Today' : day.format(new Date(time)));

/** Joins names: "a, b and c". */
export function names(list) {
  if (list.length < 2) return list.join('');
  return `${list.slice(0, -1).join(', ')} and ${list.at(-1)}`;
}

/** Turns a reason from the API into a sentence. Does not capitalize a name such as `db-1`. */
export function sentence(text) {
  const startsWithWord = /^[a-z]+(?=[ ,])/.test(text);
  const first = startsWithWord ? text[0].toUpperCase() : text[0];
  const end = /[.!?]$/.test(text) ? '' : '.';
  return withLocalTimes(first + text.slice(1) + end);
}
