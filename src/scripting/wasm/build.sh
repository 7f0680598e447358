#!/usr/bin/env bash
# Builds lua_wasm.json from the Lua in a source tree of Redis 7.0.15 and the C files in this folder.
# With --check it writes nothing, and exits with 1 unless the build equals the committed module.
#
#   apt-get source redis        # Debian 12: its patches fix CVEs in Lua, and are required
#   apt-get install clang-14 lld-14 wasi-libc libclang-rt-14-dev-wasm32
#   src/scripting/wasm/build.sh [--check] redis-7.0.15
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
mode=write
if [[ ${1:-} == --check ]]; then mode=check && shift; fi
lua=$(cd "${1:?usage: build.sh [--check] REDIS-SOURCE}/deps/lua/src" && pwd)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cp "$lua"/*.[ch] "$work"
cd "$work"

# patch FILE PATTERN REPLACEMENT: each must be there, or the source is another one.
patch() {
  grep -q -- "$2" "$1" || { echo "build.sh: $1 has no $2" >&2; exit 1; }
  sed -i "s|$2|$3|g" "$1"
}
# Errors leave C by an exception of the host.
patch luaconf.h '#define LUAI_THROW(L,c)	longjmp((c)->b, 1)' '#define LUAI_THROW(L,c) host_raise()'
patch luaconf.h '#define LUAI_TRY(L,c,a)	if (setjmp((c)->b) == 0) { a }' \
  '#define LUAI_TRY(L,c,a) host_attempt(f, L, ud);'
patch luaconf.h '#define luai_jmpbuf	jmp_buf' '#define luai_jmpbuf int'
patch ldo.c '#include <setjmp.h>' ''
patch lua_cjson.c '#include "../../../src/solarisfixes.h"' ''
# Integers and buffers as where Redis runs.
patch luaconf.h '#define LUA_INTEGER	ptrdiff_t' '#define LUA_INTEGER long long'
patch luaconf.h '#define LUAL_BUFFERSIZE		BUFSIZ' '#define LUAL_BUFFERSIZE 8192'
patch lstrlib.c 'ptrdiff_t' 'long long'
patch lua_struct.c 'return sizeof(long);' 'return 8;'
patch lua_struct.c 'return sizeof(size_t);' 'return 8;'
# Negative numbers in %x and the like, and what is no number: as on x86.
patch lstrlib.c '(unsigned LUA_INTFRM_T)luaL_checknumber(L, arg)' 'as_unsigned(luaL_checknumber(L, arg))'
patch lstrlib.c '^static int str_format (lua_State \*L) {' \
  'static unsigned long long as_unsigned(double number) {\
  return number >= 0 ? (unsigned long long)number : (unsigned long long)(long long)number;\
}\
\
static int str_format (lua_State *L) {'
# The sign of what is no number depends on the machine.
patch luaconf.h '#define lua_number2str(s,n)	sprintf((s), LUA_NUMBER_FMT, (n))' \
  '#define lua_number2str(s,n) ((n) != (n) ? sprintf((s), "-nan") : sprintf((s), LUA_NUMBER_FMT, (n)))'
patch lapi.c '    return nvalue(o);' '    return nvalue(o) != nvalue(o) ? -__builtin_nan("") : nvalue(o);'
# No files, and nothing printed.
patch lbaselib.c '{"dofile", luaB_dofile},' ''
patch lbaselib.c '{"loadfile", luaB_loadfile},' ''
patch lbaselib.c '{"print", luaB_print},' ''
# What takes long within one instruction counts too; a pattern may not use up the host's stack.
patch lstrlib.c '^static const char \*match (MatchState \*ms, const char \*s, const char \*p) {' \
  'static const char *match_item(MatchState *ms, const char *s, const char *p);\
static const char *match(MatchState *ms, const char *s, const char *p) {\
  if (++match_depth > MATCH_DEPTH_MAX) luaL_error(ms->L, "pattern too complex");\
  spend(ms->L, 1);\
  const char *end = match_item(ms, s, p);\
  match_depth--;\
  return end;\
}\
static const char *match_item(MatchState *ms, const char *s, const char *p) {'
patch lstrlib.c 'ms\.level = 0;' 'ms.level = 0; match_depth = 0;'
patch lstrlib.c '      int m = s<ms->src_end && singlematch' \
  '      budget--; int m = s<ms->src_end \&\& singlematch'
patch lstrlib.c 'const char \*s2 = lmemfind(s+init, l1-init, p, l2);' \
  'spend(L, l1 >> 3); const char *s2 = lmemfind(s+init, l1-init, p, l2);'
patch lstrlib.c 'luaL_addlstring(&b, s, l);' '{ spend(L, 1); luaL_addlstring(\&b, s, l); }'
patch ltablib.c 'static int sort_comp (lua_State \*L, int a, int b) {' '& spend(L, 8);'
patch ltablib.c 'for (i = e; i > pos; i--) {' '& spend(L, 4);'
patch ltablib.c 'for ( ;pos<e; pos++) {' '& spend(L, 4);'
patch ltable.c 'for (i++; i < t->sizearray; i++)' 'for (i++; i < t->sizearray; i++, budget--)'
patch ltable.c 'i < sizenode(t); i++)' 'i < sizenode(t); i++, budget--)'
patch lvm.c 'int temp = strcoll(l, r);' 'budget -= ll >> 3; int temp = strcmp(l, r);'
patch lapi.c 'luaC_fullgc(L);' '{ spend(L, g->totalbytes >> 3); luaC_fullgc(L); }'
patch lzio.c '  z->n = size - 1;' '  spend(L, size); z->n = size - 1;'
# The same since version 2 of the state machine: long strings, classes, chains of one hash, and lists
# of arguments, each of which takes time in proportion to its size.
patch lstrlib.c 'const char \*s2 = lmemfind(s+init, l1-init, p, l2);' '& spend(L, 0);'
patch lstrlib.c 'if (memcmp(init, s2+1, l2) == 0)' \
  'if (counts_more \&\& budget < 0) return NULL;\
      MORE(l2 >> 3);\
      &'
patch lstrlib.c 'const char \*p = luaL_checklstring(L, 2, &l2);' '& MORE(l2 >> 3);'
patch lstrlib.c 'while (++s < ms->src_end) {' '& MORE(1);'
patch lstrlib.c 'int sig = 1;' '& MORE((ec - p) >> 3);'
patch lstrlib.c 'memcmp(ms->capture\[l\]\.init, s, len) == 0' '(MORE(len >> 3), &)'
patch lstrlib.c 'n = (int)(pose -  posi + 1);' '& MORE(n > 0 \&\& n < LUAI_MAXCSTACK ? n : 0);'
patch lbaselib.c 'n = (unsigned int)e - (unsigned int)i;' '& MORE(n < LUAI_MAXCSTACK ? n : 0);'
patch lbaselib.c 'n = strtoul(s1, &s2, base);' 'MORE(lua_objlen(L, 1) >> 1); &'
patch ltablib.c 'static void addfield (lua_State \*L, luaL_Buffer \*b, int i) {' '& MORE(8);'
patch lvm.c 'luaO_str2d(svalue(obj), &num)' '(MORE(tsvalue(obj)->len >> 1), &)'
patch lvm.c 'int n = cast_int(ci->base - ci->func) - cl->p->numparams - 1;' '& MORE(n >> 1);'
patch lapi.c 'more = luaH_next(L, hvalue(t), L->top - 1);' '& MORE(3);'
patch lapi.c '        luaC_step(L);' '        MORE(g->totalbytes >> 3); luaC_step(L);'
patch lstring.c 'TString \*ts = rawgco2ts(o);' '& MORE(1);'
patch ltable.c 'else n = gnext(n);' 'else { MORE(1); n = gnext(n); }'
patch ltable.c 'while (gnext(othern) != mp) othern = gnext(othern);' \
  'while (gnext(othern) != mp) { MORE(1); othern = gnext(othern); }'
patch lua_struct.c 'const char \*fmt = luaL_checkstring(L, 1);' '& MORE(lua_objlen(L, 1));'
patch lua_struct.c 'const char \*e = (const char \*)memchr(data+pos, .*, ld - pos);' \
  '& MORE((e == NULL ? ld - pos : e - (data + pos)) >> 4);'
# The option of cjson by which an empty array stays one: see redis_api.c.
patch lua_cjson.c '        len = lua_array_length(l, cfg, json);' \
  '        if (is_marked_array(l)) {\
            json_append_array(l, cfg, current_depth, json, lua_objlen(l, -1));\
            break;\
        }\
&'
patch lua_cjson.c '    /\* Handle empty arrays \*/' '    mark_array(l);'
# Since version 8 of the state machine: the other uses of `long` and `size_t` that a script can see.
patch lbaselib.c 'unsigned long n;' 'unsigned long long n;'
patch lbaselib.c 'n = strtoul(s1, &s2, base);' 'n = is_wide ? strtoull(s1, \&s2, base) : strtoul(s1, \&s2, base);'
patch lstrlib.c '(size_t)pose > l' 'AS_SIZE(pose) > l'
patch lstrlib.c '(size_t)(init) > l1' 'AS_SIZE(init) > l1'
patch lua_struct.c 'size_t pos = luaL_optinteger(L, 3, 1);' 'uint64_t pos = AS_SIZE(luaL_optinteger(L, 3, 1));'
patch lua_struct.c 'pos += gettoalign(pos, &h, opt, size);' 'pos = AS_SIZE(pos + gettoalign(pos, \&h, opt, size));'
patch lua_struct.c '          size = lua_tonumber(L, -1);' \
  '          size = is_wide ? wide_size(lua_tonumber(L, -1)) : (size_t)lua_tonumber(L, -1);'
patch lua_struct.c '  size_t pos = 0;' '  uint64_t pos = 0;'
patch lua_struct.c 'lua_pushinteger(L, pos);' 'lua_pushinteger(L, AS_SIZE(pos));'
patch lua_cmsgpack.c '#define lua_pushunsigned(L, n) lua_pushnumber(L, n)' \
  '#define lua_pushunsigned(L, n) (is_wide ? lua_pushinteger(L, n) : lua_pushnumber(L, n))'
patch lundump.c '(char)sizeof(size_t);' '(char)SIZE_BYTES;'
patch ldump.c '  size_t size=' '  uint64_t size='
patch ldump.c 'DumpVar(size,D);' 'DumpBlock(\&size,SIZE_BYTES,D);'
# Since version 9, for tenants: the conversions of numbers, JSON and MessagePack.
patch luaconf.h '#define lua_number2str(s,n) (' '&CONVERTS(WRITTEN_UNITS(n)), '
patch lobject.c '\*result = lua_str2number(s, &endptr);' '& CONVERTS(PARSED_UNITS(*result, endptr - s));'
patch lstrlib.c 'sprintf(buff, form, (double)luaL_checknumber(L, arg));' \
  '& CONVERTS_IN(L, WRITTEN_UNITS(lua_tonumber(L, arg)));'
patch lua_cjson.c '    len = fpconv_g_fmt(' '    CONVERTS_IN(l, WRITTEN_UNITS(num));\n&'
patch lua_cjson.c 'token->value.number = fpconv_strtod(json->ptr, &endptr);' \
  '& CONVERTS(PARSED_UNITS(token->value.number, endptr - json->ptr));'
patch lua_cjson.c 'str = lua_tolstring(l, lindex, &len);' '& CONVERTS_IN(l, len);'
patch lua_cjson.c 'switch (lua_type(l, -1)) {' 'CONVERTS_IN(l, 12); &'
patch lua_cjson.c 'json.data = luaL_checklstring(l, 1, &json_len);' '& CONVERTS_IN(l, json_len >> 1);'
patch lua_cjson.c 'switch (token->type) {' 'CONVERTS_IN(l, 4); &'
patch lua_cmsgpack.c 'int t = lua_type(L,-1);' '& CONVERTS_IN(L, 8);'
# Nested values may not use up the host's stack either.
patch lua_cjson.c 'current_depth <= cfg->encode_max_depth' '& \&\& MAY_NEST(current_depth)'
patch lua_cjson.c 'json->current_depth <= json->cfg->decode_max_depth' \
  '& \&\& MAY_NEST(json->current_depth)'
patch lua_cmsgpack.c '^    int err;' '& int depth;'
patch lua_cmsgpack.c 'cursor->left = len;' '& cursor->depth = 0;'
patch lua_cmsgpack.c 'mp_decode_to_lua_[a-z]*(L,c,l);' \
  '{ if (!MAY_NEST(++c->depth)) luaL_error(L, "stack overflow (too deep a table)"); & c->depth--; }'

core=(lapi lcode ldebug ldo ldump lfunc lgc llex lmem lobject lopcodes lparser lstate lstring ltable
  ltm lundump lvm lzio strbuf fpconv lauxlib lbaselib lmathlib ltablib lstrlib lua_cjson lua_struct
  lua_cmsgpack lua_bit)
clang-14 --target=wasm32-wasi -O2 -std=gnu11 -DNDEBUG -DLUA_USELONGLONG -DSTRUCT_INT='long long' \
  -DENABLE_CJSON_GLOBAL=0 -include "$here/host.h" -I"$work" -I"$here" \
  -Wno-deprecated-declarations -mexec-model=reactor -nostartfiles \
  -ffunction-sections -Wl,--no-entry,--gc-sections,--strip-all,--stack-first,-z,stack-size=4190208 \
  -Wl,--export-table,--export=__stack_pointer,--export=__heap_base,--allow-undefined \
  -o lua.wasm "${core[@]/%/.c}" "$here"/{memory,values,redis_api,main}.c -lm
node "$here/../../base/pack_wasm.cjs" lua.wasm "$here/lua_wasm.json" "--$mode"
