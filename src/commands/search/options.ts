import type { Bytes } from "../../base/bytes.ts";
import { stemmerOf } from "../../base/stemmer.ts";
import { fail } from "../command_error.ts";
import { type Arguments, quoteArgument } from "./arguments.ts";
import type { SearchIndex } from "./index/search_index.ts";
import { parseLanguage } from "./index/text.ts";
import type { QueryOptions } from "./query/parse_query.ts";
import { type ScorerName, SCORERS } from "./query/score.ts";
import type { TaskContext } from "./task.ts";

/** The options that FT.SEARCH and FT.AGGREGATE have in common. */
export class CommonOptions {
  /** The DIALECT option. From dialect 3 on, a JSONPath returns all its matches as a JSON array. */
  dialect = 1;
  scorer: ScorerName = "BM25STD";
  timeoutMs: number | undefined;
  /** WITHCOUNT: whether the total must count the results beyond LIMIT. FT.SEARCH always does. */
  countsAll = false;
  readonly #params = new Map<Bytes, Bytes>();
  #isVerbatim = false;
  #keepsStopWords = false;
  #language: string | undefined;
  #slop: number | undefined;
  #inOrder = false;

  /** Consumes the next option if it is one of the common options. */
  accept(args: Arguments): boolean {
    if (args.accept("VERBATIM")) this.#isVerbatim = true;
    else if (args.accept("NOSTOPWORDS")) this.#keepsStopWords = true;
    else if (args.accept("INORDER")) this.#inOrder = true;
    else if (args.accept("SLOP")) {
      const slop = args.integer("SLOP", -1);
      this.#slop = slop < 0 ? undefined : slop;
    } else if (args.accept("LANGUAGE")) this.#language = parseLanguage(args.text("LANGUAGE"));
    else if (args.accept("DIALECT")) this.dialect = args.integer("DIALECT", 1, 4);
    else if (args.accept("TIMEOUT")) this.timeoutMs = args.integer("TIMEOUT") || undefined;
    else if (args.accept("PARAMS")) this.#addParams(args.list("PARAMS"));
    else if (args.accept("SCORER")) this.scorer = args.oneOf("SCORER", SCORERS);
    else if (args.accept("FORMAT")) args.oneOf("FORMAT", ["STRING"]);
    else if (args.accept("WITHCOUNT")) this.countsAll = true;
    else if (args.accept("WITHOUTCOUNT")) this.countsAll = false;
    else return false;
    return true;
  }

  #addParams(values: readonly Bytes[]): void {
    if (values.length % 2 !== 0) fail("PARAMS takes pairs of a name and a value");
    for (let at = 0; at < values.length; at += 2) {
      if (this.#params.has(values[at])) fail(`Duplicate parameter ${quoteArgument(values[at])}`);
      this.#params.set(values[at], values[at + 1]);
    }
  }

  forQuery({ resultsMax }: TaskContext, index: SearchIndex): QueryOptions {
    const stem = this.#language === undefined ? index.stem : stemmerOf(this.#language);
    return {
      isDialectOne: this.dialect === 1,
      params: this.#params,
      stem: this.#isVerbatim ? undefined : stem,
      stopWords: this.#keepsStopWords ? new Set() : index.stopWords,
      slop: this.#slop,
      inOrder: this.#inOrder,
      resultsMax,
    };
  }
}
