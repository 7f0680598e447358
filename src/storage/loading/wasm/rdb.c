/*
 * Reads keys as they follow each other in an RDB file. What has another form than the usual ones is
 * left to the host.
 */
#include "rdb.h"

#define SCRATCH_BYTES (1u << 20)

u8 input[INPUT_BYTES + 16];
const u8 *input_end;
u32 counts[TYPES];
/* Strings of the present key that are unpacked or were numbers. */
static u8 scratch[SCRATCH_BYTES + 16];
static u8 *scratch_end;
static Elements elements;

u8 *EXPORT(input_at)(void) { return input; }

u32 *EXPORT(counts_at)(void) { return counts; }

const u8 *read_length(const u8 *at, u32 *length) {
  if (at + 5 > input_end && at + (*at < 0x40 ? 1 : *at < 0x80 ? 2 : 5) > input_end) return 0;
  if (*at < 0x40) {
    *length = *at;
    return at + 1;
  }
  if (*at < 0x80) {
    *length = (*at & 0x3f) << 8 | at[1];
    return at + 2;
  }
  if (*at != 0x80) return 0;
  *length = (u32)at[1] << 24 | at[2] << 16 | at[3] << 8 | at[4];
  return at + 5;
}

static Text digits_of(i64 value) {
  if ((u64)value < 1000) return short_digits(value);
  u8 *start = scratch_end;
  if (start + DIGITS_MAX > scratch + SCRATCH_BYTES) return (Text){0, 0};
  if (value < 0) *scratch_end++ = '-';
  scratch_end = put_digits(scratch_end, value < 0 ? -(u64)value : value);
  return (Text){start, scratch_end};
}

/* Copies what is `distance` before a place to it. The two may overlap, and up to 7 bytes follow. */
static void repeat(u8 *out, u32 distance, u32 length) {
  if (distance == 1) {
    u64 value = out[-1] * 0x0101010101010101;
    for (u32 at = 0; at < length; at += 8) *(word *)(out + at) = value;
  } else if (distance < 8) {
    for (u32 at = 0; at < length; at++) out[at] = (out - distance)[at];
  } else {
    /* No more words than needed: the processor waits for those that were written just before. */
    for (u32 at = 0; at < length; at += 8) *(word *)(out + at) = *(const word *)(out + at - distance);
  }
}

/* Decompresses data of LibLZF. Returns 0 if they do not have this size. */
static int unpack(const u8 *at, const u8 *end, u8 *out, u32 size) {
  u8 *start = out, *limit = out + size;
  while (at < end) {
    u32 control = *at++;
    if (control < 32) {
      u32 length = control + 1;
      if (length > end - at || length > limit - out) return 0;
      copy_over(out, at, length);
      out += length;
      at += length;
      continue;
    }
    u32 length = (control >> 5) + 2;
    if (length == 9) length += *at++;
    u32 distance = ((control & 0x1f) << 8 | *at++) + 1;
    if (at > end || distance > out - start || length > limit - out) return 0;
    repeat(out, distance, length);
    out += length;
  }
  return out == limit;
}

static const u8 *read_compressed(const u8 *at, Text *text) {
  u32 packed, size;
  if ((at = read_length(at, &packed)) == 0 || (at = read_length(at, &size)) == 0) return 0;
  if (packed > input_end - at || size > scratch + SCRATCH_BYTES - scratch_end) return 0;
  if (!unpack(at, at + packed, scratch_end, size)) return 0;
  *text = (Text){scratch_end, scratch_end + size};
  scratch_end += size;
  return at + packed;
}

/* Reads a string in any form; returns its end, or 0 if it is not whole or too long. */
static const u8 *read_string(const u8 *at, Text *text) {
  if (at >= input_end) return 0;
  if (*at < INT_8) {
    u32 length;
    if ((at = read_length(at, &length)) == 0) return 0;
    if (length > input_end - at || length > STRING_BYTES_MAX) return 0;
    *text = (Text){at, at + length};
    return at + length;
  }
  if (*at > COMPRESSED) return 0;
  if (*at == COMPRESSED) return read_compressed(at + 1, text);
  u32 size = 1 << (*at - INT_8);
  if (size >= input_end - at) return 0;
  *text = digits_of(signed_at(at + 1, size));
  return text->from == 0 ? 0 : at + 1 + size;
}

u32 read_element(const u8 *at, const u8 *end, Text *text) {
  u32 head, length;
  if (*at < 0x80) {
    *text = digits_of(*at);
    return 1;
  }
  if (*at < 0xe0) {
    u32 value = (*at & 0x1f) << 8 | at[1];
    *text = digits_of(value < 0x1000 ? (i64)value : (i64)value - 0x2000);
    return 2;
  } else if (*at < 0xf0) {
    head = 2;
    length = (*at & 0x0f) << 8 | at[1];
  } else if (*at == 0xf0) {
    head = 5;
    length = signed_at(at + 1, 4);
  } else {
    if (*at > 0xf4) return 0;
    u32 size = *at == 0xf4 ? 8 : *at - 0xef;
    *text = digits_of(signed_at(at + 1, size));
    return 1 + size;
  }
  if (length > STRING_BYTES_MAX || head + length > end - at) return 0;
  *text = (Text){at + head, at + head + length};
  return head + length;
}

static int read_listpack(Text packed) {
  const u8 *at = packed.from, *end = packed.to;
  if (end - at <= 6 || (u32)signed_at(at, 4) != end - at) return 0;
  u32 count = at[4] | at[5] << 8;
  u32 read = 0, strings_max = ELEMENTS_MAX * width_of(elements.type);
  for (at += 6; *at != 0xff; read++) {
    Text text;
    if (elements.count == strings_max) return 0;
    if ((*at & 0xc0) == 0x80) {
      /* Most are strings of less than 64 bytes. */
      u32 length = *at & 0x3f;
      text = (Text){at + 1, at + 1 + length};
      at += length + 2;
    } else {
      u32 size = read_element(at, end, &text);
      /* The length behind an element of this size has two forms, which commands/rdb reads. */
      if (size == 0 || text.from == 0 || size == 16383) return 0;
      at += size + back_bytes(size);
    }
    if (at >= end) return 0;
    elements.strings[elements.count++] = text;
  }
  return count == 0xffff || count == read;
}

static int read_intset(Text packed) {
  if (length_of(packed) < 8) return 0;
  u32 size = signed_at(packed.from, 4), count = signed_at(packed.from + 4, 4);
  if ((size != 2 && size != 4 && size != 8) || count > ELEMENTS_MAX) return 0;
  if (length_of(packed) != 8 + size * count) return 0;
  for (u32 i = 0; i < count; i++) {
    Text text = digits_of(signed_at(packed.from + 8 + i * size, size));
    if (text.from == 0) return 0;
    elements.strings[elements.count++] = text;
  }
  return 1;
}

/* Reads a count, and so many names, each with the value of a field or a score. */
static const u8 *read_each(const u8 *at) {
  u32 count;
  if ((at = read_length(at, &count)) == 0 || count > ELEMENTS_MAX) return 0;
  for (u32 i = 0; i < count; i++) {
    if ((at = read_string(at, &elements.strings[elements.count++])) == 0) return 0;
    if (elements.type == SET) continue;
    Text *value = &elements.strings[elements.count++];
    if (elements.type == HASH) {
      if ((at = read_string(at, value)) == 0) return 0;
      continue;
    }
    if (input_end - at < 8) return 0;
    *value = (Text){at, at + 8};
    double score = score_at(&elements, i);
    if (score != score) return 0;
    at += 8;
  }
  return at;
}

/* Reads the nodes of a list. Those of a single long element are left to the host. */
static const u8 *read_nodes(const u8 *at) {
  u32 count, kind;
  if ((at = read_length(at, &count)) == 0) return 0;
  for (; count > 0; count--) {
    Text node;
    if ((at = read_length(at, &kind)) == 0 || kind != 2) return 0;
    if ((at = read_string(at, &node)) == 0 || !read_listpack(node)) return 0;
  }
  return at;
}

u32 type_of(u32 form) {
  switch (form) {
    case RDB_STRING:
      return STRING;
    case RDB_LIST_QUICKLIST_2:
      return LIST;
    case RDB_SET:
    case RDB_SET_INTSET:
    case RDB_SET_LISTPACK:
      return SET;
    case RDB_HASH:
    case RDB_HASH_LISTPACK:
      return HASH;
    case RDB_ZSET_2:
    case RDB_ZSET_LISTPACK:
      return ZSET;
  }
  return TYPES;
}

static const u8 *read_elements(const u8 *at, u32 form) {
  elements.count = 0;
  elements.type = type_of(form);
  elements.has_doubles = form == RDB_ZSET_2;
  if (form == RDB_SET || form == RDB_HASH || form == RDB_ZSET_2) return read_each(at);
  if (form == RDB_LIST_QUICKLIST_2) return read_nodes(at);
  Text packed;
  if ((at = read_string(at, &packed)) == 0) return 0;
  return (form == RDB_SET_INTSET ? read_intset(packed) : read_listpack(packed)) ? at : 0;
}

const u8 *read_hints(const u8 *at, Times times, double *expire_at_ms) {
  *expire_at_ms = __builtin_inf();
  if (input_end - at > 9 && *at == OPCODE_EXPIRY_MS) {
    *expire_at_ms = signed_at(at + 1, 8);
    if (!(*expire_at_ms > times.from_ms && *expire_at_ms < times.to_ms)) return 0;
    at += 9;
  }
  u32 unused;
  if (input_end - at > 2 && *at == OPCODE_FREQUENCY) at += 2;
  else if (*at == OPCODE_IDLE && (at = read_length(at + 1, &unused)) == 0) return 0;
  return at < input_end ? at : 0;
}

/* Adds a small collection of listpacks as it is read. Returns its end, or 0, and has added nothing. */
static const u8 *pack_key(const u8 *at, u32 form, Key key) {
  int is_list = form == RDB_LIST_QUICKLIST_2;
  if (!is_list && (form < RDB_HASH_LISTPACK || form > RDB_SET_LISTPACK)) return 0;
  u32 nodes = 1, kind = 2;
  if (is_list && (at = read_length(at, &nodes)) == 0) return 0;
  Packing packing = begin_packing(type_of(form));
  for (; nodes > 0; nodes--) {
    Text node;
    if (is_list && (at = read_length(at, &kind)) == 0) return 0;
    if (kind != 2 || (at = read_string(at, &node)) == 0) return 0;
    if (!pack_listpack(&packing, node)) return 0;
  }
  return add_packing(key, &packing) ? at : 0;
}

/* Adds the key at this place. Returns its end, or 0 if it is left to the host. */
static const u8 *read_key(const u8 *at, u32 db, Times times, double fraction) {
  Key key = {.db = db};
  scratch_end = scratch;
  if ((at = read_hints(at, times, &key.expire_at_ms)) == 0) return 0;
  key.expire_at_ms += fraction;
  u32 form = *at++;
  if (type_of(form) == TYPES || (at = read_string(at, &key.key)) == 0) return 0;
  if (form == RDB_STRING) {
    Text value;
    if ((at = read_string(at, &value)) == 0) return 0;
    if (part == PART_ELEMENTS) version++;
    else add_string(key, value);
    counts[STRING]++;
    return at;
  }
  u8 *free_scratch = scratch_end;
  const u8 *end = is_packing && part != PART_ELEMENTS ? pack_key(at, form, key) : 0;
  if (end != 0) {
    counts[type_of(form)]++;
    return end;
  }
  scratch_end = free_scratch;
  at = read_elements(at, form);
  if (at == 0 || elements.count == 0 || elements.count % width_of(elements.type) != 0) return 0;
  if (!add_elements(key, &elements)) return 0;
  counts[elements.type]++;
  return at;
}

/*
 * Reads keys from `at` on, of the `length` bytes of input, and returns where the first thing begins
 * that is no whole key in a usual form. Only keys that expire between two times are taken; their log
 * time is the Unix time and `fraction`.
 */
u32 EXPORT(read_keys)(
  u32 at, u32 length, u32 db, double from_ms, double to_ms, double fraction
) {
  input_end = input + length;
  const u8 *start = input + at;
  for (const u8 *next; start < input_end; start = next) {
    if ((next = read_key(start, db, (Times){from_ms, to_ms}, fraction)) == 0) break;
  }
  return start - input;
}
