import type { Bytes } from "../../base/bytes.ts";
import type { KeyPattern, Selector, User } from "../../storage/metadata/users.ts";
import { describeDatabases } from "./databases.ts";

/** Describes a user in one line, as ACL LIST shows it and ACL SETUSER accepts it. */
export function describeUser(user: User): Bytes {
  const [root, ...others] = user.selectors;
  return [
    ...flagsOf(user),
    ...user.passwords.map((hash) => `#${hash}`),
    describeSelector(root),
    ...others.map((selector) => `(${describeSelector(selector)})`),
  ].join(" ");
}

/** Returns "on" or "off", followed by the user's other flags. */
export function flagsOf({ isOn, noPass, sanitize }: User): Bytes[] {
  const flags = [isOn ? "on" : "off"];
  if (noPass) flags.push("nopass");
  flags.push(sanitize || "sanitize-payload");
  return flags;
}

function describeSelector(selector: Selector): Bytes {
  const parts = [describeKeys(selector)];
  parts.push(selector.allChannels ? "&*" : "resetchannels", describeChannels(selector));
  if (selector.databases !== undefined) parts.push(describeDatabases(selector));
  parts.push(describeCommands(selector));
  return parts.filter((part) => part !== "").join(" ");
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

/** Returns the command rules in their order, without those that a later one overrides. */
export function describeCommands({ commands }: Selector): Bytes {
  const laterNames = new Set<Bytes>();
  const kept: Bytes[] = [];
  for (const rule of commands.toReversed()) {
    const name = rule.slice(1);
    if (!laterNames.has(name) && !laterNames.has(name.split("|", 1)[0])) kept.push(rule);
    laterNames.add(name);
  }
  return kept.reverse().join(" ");
}
