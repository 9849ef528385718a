/**
 * Builds the scan cursors that lie at the boundaries of a keyspace. In a scan of all keyspaces, a cursor is a
 * position in the order in which nodes store keys: u8 length of the keyspace's name, name, key. All protocol
 * versions use this layout.
 */

/** Returns the cursor from which a scan of all keyspaces continues with the first key of `keyspace`. */
export function keyspaceStart(keyspace: string): Buffer {
  const name = Buffer.from(keyspace);
  return Buffer.from([name.length, ...name]);
}

/**
 * Returns the first position after all keys of `keyspace`. Incrementing the last byte cannot overflow,
 * because neither the name's length nor any of its bytes is ever 0xff.
 */
export function keyspaceEnd(keyspace: string): Buffer {
  const end = keyspaceStart(keyspace);
  end[end.length - 1]! += 1;
  return end;
}
