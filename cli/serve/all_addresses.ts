import { createServer } from "node:net";

/** The address for `--host '*'`: "::", which includes IPv4, or "0.0.0.0" without IPv6. */
export function allAddresses(): Promise<string> {
  return new Promise((resolve) => {
    const probe = createServer().on("error", () => resolve("0.0.0.0"));
    probe.listen(0, "::1", () => probe.close(() => resolve("::")));
  });
}
