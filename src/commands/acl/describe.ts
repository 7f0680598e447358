import type { Bytes } from "../../base/bytes.ts";
import type { KeyPattern, Selector, User } from "../../storage/metadata/users.ts";
import { type Catalog, CommandSet, commandsOf } from "./catalog.ts";
import { CATEGORIES } from "./user.ts";

/** Describes a user in one line, as ACL LIST shows it and ACL SETUSER accepts it. */
export function describeUser(catalog: Catalog, user: User): Bytes {
  const [root, ...others] = user.selectors;
  return [
    ...flagsOf(user),
    ...user.passwords.map((hash) => `#${hash}`),
    describeSelector(catalog, root),
    ...others.map((selector) => `(${describeSelector(catalog, selector)})`),
  ].join(" ");
}

/** Returns "on" or "off", followed by the user's other flags. */
export function flagsOf({ isOn, noPass, sanitize }: User): Bytes[] {
  const flags = [isOn ? "on" : "off"];
  if (noPass) flags.push("nopass");
  if (sanitize !== "") flags.push(sanitize);
  return flags;
}

function describeSelector(catalog: Catalog, selector: Selector): Bytes {
  const parts = [selector.allKeys ? "~*" : describeKeys(selector)];
  parts.push(selector.allChannels ? "&*" : "resetchannels", describeChannels(selector));
  parts.push(describeCommands(catalog, selector));
  return parts.filter((part) => part !== "" && part !== undefined).join(" ");
}

/** Returns the key patterns; "~*" when all keys are allowed. */
export function describeKeys({ allKeys, keys }: Selector): Bytes {
  return allKeys ? "~*" : keys.map(keyRule).join(" ");
}

function keyRule({ pattern, read, write }: KeyPattern): Bytes {
  return read && write ? `~${pattern}` : `%${read ? "R" : "W"}~${pattern}`;
}

/** Returns the channel patterns; "" when all channels are allowed. */
export function describeChannels({ channels }: Selector): Bytes {
  return channels.map((pattern) => `&${pattern}`).join(" ");
}

/**
 * Returns rules that allow exactly the commands that a selector allows. They start from all or no
 * commands, then add or remove the best matching categories, then single commands.
 */
export function describeCommands(catalog: Catalog, selector: Selector): Bytes {
  const wanted = commandsOf(catalog, selector);
  return wanted.description ??= shortestRules(catalog, selector, wanted);
}

function shortestRules(catalog: Catalog, selector: Selector, wanted: CommandSet): Bytes {
  const rules = [wanted.isAll ? "+@all" : "-@all"];
  const made = new CommandSet(catalog, rules);
  const left = new CommandSet(catalog, selector.commands);
  const [add, undo] = wanted.isAll ? ["-@", "+@"] : ["+@", "-@"];
  const unused = new Set<string>(CATEGORIES);
  for (;;) {
    const category = closest(catalog, left, unused, !wanted.isAll);
    if (category === undefined) break;
    unused.delete(category);
    rules.push(add + category);
    made.apply(add + category);
    left.apply(undo + category);
  }
  for (const name of catalog.keys()) {
    const allows = wanted.names.has(name);
    if (allows !== made.names.has(name)) {
      const rule = `${allows ? "+" : "-"}${name}`;
      rules.push(rule);
      made.apply(rule);
    }
    if (allows) continue;
    for (const argument of wanted.firstArguments.get(name) ?? []) {
      rules.push(`+${name}|${argument}`);
    }
  }
  return rules.join(" ");
}

/** Returns the category that covers the most remaining commands and the fewest others. */
function closest(
  catalog: Catalog,
  left: CommandSet,
  unused: ReadonlySet<string>,
  isAdditive: boolean,
): string | undefined {
  let best: string | undefined;
  let [leastOther, mostSame] = [Infinity, 0];
  for (const category of unused) {
    let [on, off] = [0, 0];
    for (const { name, categories } of catalog.values()) {
      if (!categories.has(category)) continue;
      if (left.names.has(name)) on++;
      else off++;
    }
    const [same, other] = isAdditive ? [on, off] : [off, on];
    if (same <= other) continue;
    if (other < leastOther || (other === leastOther && same > mostSame)) {
      [best, leastOther, mostSame] = [category, other, same];
    }
  }
  return best;
}
