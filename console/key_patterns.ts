// Key patterns of ACL users, as people type them. The server accepts any pattern, so a separator
// or a quote that became part of one would silently permit nothing.

/** The ACL rules for a list of patterns, which spaces and commas separate. */
export function keyRules(text: string): string[] {
  return text.split(/(?<=\*)[,;]\s*|[,;]?(?:\s+|$)/).filter(Boolean)
    .map((pattern) => isKeyRule(pattern) ? pattern : `~${pattern}`);
}

function isKeyRule(rule: string): boolean {
  return /^(%[RW]{1,2})?~/i.test(rule);
}

/** What is probably wrong with the key and channel patterns among these rules. */
export function patternProblem(rules: readonly string[]): string | undefined {
  for (const rule of rules.filter((each) => isKeyRule(each) || each.startsWith("&"))) {
    const [char] = /[,;"']/.exec(rule.replace(/\\.|\[[^\]]*\]/g, "")) ?? [];
    if (char === undefined) continue;
    return `Separate patterns by spaces, without quotes. For a name with ${char} write [${char}].`;
  }
  return undefined;
}
