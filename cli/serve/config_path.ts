/** Whether an argument names a configuration file, and is not a mistyped command. */
export function isConfigPath(arg: string): boolean {
  return arg === "-" || (!arg.startsWith("-") && /[/\\]|\.(conf|json)$/.test(arg));
}
