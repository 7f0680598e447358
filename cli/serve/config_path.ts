/** Whether an argument names a configuration file, and is not a mistyped command. */
export function isConfigPath(word: string): boolean {
  return word === "-" || (!word.startsWith("-") && /[/\\]|\.(conf|json)$/.test(word));
}
