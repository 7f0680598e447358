/** The causes of failures, each with a pattern for "name of the test: its error". */
export const KNOWN_FAILURES: readonly (readonly [cause: string, failure: RegExp])[] = [
  ["suggestions, spelling, synonyms and phonetics", /'FT\.(SUG|SPELL|DICT|SYN)|PHONETIC is not/],
  ["FT.EXPLAIN, FT.PROFILE and FT.CONFIG", /'FT\.(EXPLAIN|PROFILE|CONFIG)'/],
  ["the deprecated FT.DEL and FT.MGET", /'FT\.(DEL|MGET)'/],
  ["GEOSHAPE", /GEOSHAPE is not supported/],
  ["FILTER and LANGUAGE_FIELD in FT.CREATE", /::test_index_definition:|LANGUAGE_FIELD is not/],
  ["Greek and Chinese", /stemming\[greek|Invalid language 'chinese'/],
  ["a transaction that writes and searches", /cannot both search and write/],
  // On a busy machine, tests with a TIMEOUT of 10 ms end up here too.
  ["a timeout is an error, not a partial result", /ResponseError: Timeout limit was reached/],
  ["cursors of FT.HYBRID", /WITHCURSOR in FT\.HYBRID/],
  ["INFO has no section for search", /::test_info_exposes_search_info:/],
  ["SUMMARIZE cuts fragments at other words", /::test_summarize: AssertionError/],
  // Its random vectors have squared distances beyond the range of FLOAT32.
  ["an order that ignores very large distances", /_with_load_apply_and_params: AssertionError/],
];
