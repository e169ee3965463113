// The names of keys: their Redis database, their folders, and the links to them.

const databasePrefix = /^redis\/([1-9]|1[0-5])\//;

export const link = parameters => `#/keys?${new URLSearchParams(parameters)}`;

/** Returns the prefix of the stored keys of a database. */
export const prefixOf = database => (database > 0 ? `redis/${database}/` : '');

export const databaseOf = key => Number(databasePrefix.exec(key)?.[1] ?? 0);

/** Returns the name that the clients of its database know. */
export const nameInDatabase = key => key.replace(databasePrefix, '');

/**
 * Returns the stored form of a Redis client's name that begins like a stored key, such as redis/config in database 0;
 * null for other names. `key` has the prefix of its database.
 */
export function encodedOf(key) {
  const database = databaseOf(key);
  const name = nameInDatabase(key);
  if (!name.startsWith(database === 0 ? 'redis/' : '%/')) return null;
  return `redis/${database}/%/${name.replace(/[^!-$&-~]/gu, character => encodeURIComponent(character.toWellFormed()))}`;
}

/** Returns the key through its last slash or colon. */
export const folderOf = key => key.slice(0, Math.max(key.lastIndexOf('/'), key.lastIndexOf(':')) + 1);

/** Returns the first folder of a key below a prefix; undefined if the key is directly below it. */
export function folderBelow(prefix, key) {
  const separator = key.slice(prefix.length).search(/[/:]/);
  return separator < 0 ? undefined : key.slice(0, prefix.length + separator + 1);
}
