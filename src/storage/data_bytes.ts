/**
 * What maxmemory counts for a key in addition to its name and value, and for an element in addition
 * to its strings. redis-server takes as much memory on average.
 */
export const KEY_BYTES = 64;
export const ELEMENT_BYTES = 32;
