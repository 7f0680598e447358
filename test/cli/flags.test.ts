import { describe, expect, test } from "bun:test";
import { unknownVariables } from "../../cli/environment.ts";
import { environmentName, flagHelp, parseCommandLine } from "../../cli/flags.ts";
import { SERVE_FLAGS } from "../../cli/serve/flags.ts";
import { UsageError } from "../../cli/usage_error.ts";

interface Given {
  readonly args?: string[];
  readonly environment?: Record<string, string>;
  readonly file?: string | Uint8Array;
}

function parse({ args = [], environment = {}, file }: Given) {
  return parseCommandLine(SERVE_FLAGS, {
    args: file === undefined ? args : [...args, "--config", "balsa.json"],
    environment,
    readFile: () => Buffer.from(file ?? ""),
  });
}

function problem(given: Given): string {
  try {
    parse(given);
  } catch (error) {
    expect(error).toBeInstanceOf(UsageError);
    const { message } = error as UsageError;
    expect(message).not.toContain("\n");
    return message;
  }
  throw new Error(`Nothing was refused: ${JSON.stringify(given)}`);
}

describe("parseCommandLine", () => {
  test("the order of precedence is flag, environment, file, default", () => {
    const args = ["--port", "1"];
    const environment = { BALSA_PORT: "2" };
    const file = '{"port": 3}';
    expect(parse({ args, environment, file }).settings.port).toBe(1);
    expect(parse({ environment, file }).settings.port).toBe(2);
    expect(parse({ file }).settings.port).toBe(3);
    expect(parse({}).settings.port).toBe(6379);
  });

  const SERVICE = "tcp://10.0.0.1:6379";
  const ACCEPTED: [string, Given, string, unknown][] = [
    ["--name=value", { args: ["--port=7"] }, "port", 7],
    ["a switch", { args: ["--insecure"] }, "insecure", true],
    ["a switch set off", { args: ["--insecure=no"] }, "insecure", false],
    ["a switch in the environment", { environment: { BALSA_INSECURE: "1" } }, "insecure", true],
    [
      "a flag over a switch in the file",
      {
        args: ["--insecure=false"],
        file: '{"insecure": true}',
      },
      "insecure",
      false,
    ],
    ["the last of two", { args: ["--port", "1", "--port", "2"] }, "port", 2],
    ["an empty variable as unset", { environment: { BALSA_PORT: "" } }, "port", 6379],
    ["an empty password", { args: ["--password="] }, "password", ""],
    ["a password with a dash", { args: ["--password=-x"] }, "password", "-x"],
    ["a password with quotes", { args: ["--password", `a"b c`] }, "password", `a"b c`],
    ["a digit password from a file", { file: '{"password": "123"}' }, "password", "123"],
    ["a digit password", { args: ["--password", "0123"] }, "password", "0123"],
    ["seconds", { args: ["--timeout", "30"] }, "timeout", 30_000],
    ["milliseconds", { args: ["--timeout", "250ms"] }, "timeout", 250],
    ["minutes", { args: ["--timeout", "1.5m"] }, "timeout", 90_000],
    ["seconds in a file", { file: '{"timeout": 2}' }, "timeout", 2_000],
    ["a length of time in a file", { file: '{"timeout": "1h"}' }, "timeout", 3_600_000],
    ["Redis's name", { args: ["--bind", "::1"] }, "host", "::1"],
    ["Redis's name in the environment", { environment: { BALSA_DIR: "/d" } }, "data", "/d"],
    ["Redis's name in a file", { file: '{"requirepass": "x"}' }, "password", "x"],
    ["Redis's level", { args: ["--loglevel", "warning"] }, "log-level", "warn"],
    [
      "a flag by Redis's name over the environment",
      { args: ["--requirepass", "a"], environment: { BALSA_PASSWORD: "b" } },
      "password",
      "a",
    ],
    ["auto", { args: ["--http-port", "auto"] }, "http-port", "auto"],
    ["a file with a byte order mark", { file: '\uFEFF{"port": 4}' }, "port", 4],
    ["a number as text in a file", { file: '{"port": "4"}' }, "port", 4],
    ["a word in capitals and blanks", { file: '{"log-format": " JSON "}' }, "log-format", "json"],
    ["a switch as text in a file", { file: '{"insecure": "yes"}' }, "insecure", true],
    ["a port that Kubernetes sets", { environment: { BALSA_PORT: SERVICE } }, "port", 6379],
    [
      "what Kubernetes sets for a service balsa-http",
      { environment: { BALSA_HTTP_PORT: "tcp://10.0.0.1:80" } },
      "http-port",
      undefined,
    ],
  ];
  for (const [name, given, flag, value] of ACCEPTED) {
    test(`takes ${name}`, () => {
      expect((parse(given).settings as Record<string, unknown>)[flag]).toBe(value);
    });
  }

  const PORTS = "must be a whole number from 0 to 65535";
  const REFUSED: [Given, string][] = [
    [{ args: ["--prot", "1"] }, "unknown flag --prot (did you mean --port?)"],
    [{ args: ["--passwrod=x"] }, "unknown flag --passwrod (did you mean --password?)"],
    [{ args: ["--http"] }, "unknown flag --http (did you mean --http-port?)"],
    [{ args: ["--zzzzzz"] }, "unknown flag --zzzzzz (--help lists the flags)"],
    [{ args: ["-z"] }, "unknown flag -z (--help lists the flags)"],
    [{ args: ["--port"] }, "--port needs a value: --port PORT"],
    [
      { args: ["--data", "--insecure"] },
      '--data needs a value (one that starts with "-" is written --data=VALUE)',
    ],
    [{ args: ["--port", "65536"] }, `--port: "65536" ${PORTS}`],
    [{ args: ["--port", "1e3"] }, `--port: "1e3" ${PORTS}`],
    [{ args: ["--port="] }, `--port: "" ${PORTS}`],
    [{ args: ["--data="] }, '--data: "" must not be empty'],
    [{ args: ["--insecure=maybe"] }, '--insecure: "maybe" must be true or false'],
    [{ args: ["--cache-mb", "0"] }, '--cache-mb: "0" must be a whole number from 1 to 1048576'],
    [
      { args: ["--http-port", "any"] },
      '--http-port: "any" must be a port from 0 to 65535, or auto',
    ],
    [
      { args: ["--timeout", "5 parsecs"] },
      '--timeout: "5 parsecs" must be a length of time, such as 500ms, 10s or 5m ' +
      "(a bare number is seconds)",
    ],
    [{ args: ["--timeout", "999999h"] }, '--timeout: "999999h" must be shorter than 24 days'],
    [
      { args: ["--log-level", "loud"] },
      '--log-level: "loud" must be one of debug, info, warn, error, none',
    ],
    [{ environment: { BALSA_PORT: "http://1.2:6" } }, `BALSA_PORT: "http://1.2:6" ${PORTS}`],
    [{ file: '{"port": "6,379"}' }, `balsa.json: "port": "6,379" ${PORTS}`],
    [{ file: '{"data": 5}' }, 'balsa.json: "data": 5 must be text: put it in quotes'],
    [
      { file: '{"data": "C:\\new"}' },
      'balsa.json: "data": contains a control character: write a backslash as \\\\',
    ],
    [{ file: '{"port": null}' }, `balsa.json: "port": null ${PORTS}: or leave it out`],
    [{ file: '{"prot": 1}' }, 'balsa.json: unknown key "prot" (did you mean "port"?)'],
    [{ file: '{"__proto__": 1, "zzzzzzz": 1}' }, "balsa.json: unknown key "],
    [{ file: '{"config": "x"}' }, 'balsa.json: unknown key "config" ('],
    [{ file: '{"password": 5}' }, 'balsa.json: "password": must be text'],
    [{ file: "[1]" }, 'balsa.json: must hold one JSON object, such as {"port": 6379}'],
    [{ file: '{"port": 1' }, "balsa.json: not JSON: "],
    [{ file: "" }, "balsa.json: not JSON: line 1, column 1: there is nothing in it"],
  ];
  for (const [given, message] of REFUSED) {
    test(`refuses ${JSON.stringify(given)}`, () => {
      expect(problem(given).slice(0, message.length)).toBe(message);
    });
  }

  test("a secret is in no error", () => {
    expect(problem({ file: '{"token": ["hunter2"]}' })).toBe('balsa.json: "token": must be text');
    expect(problem({ file: '{"token": hunter2}' })).not.toContain("hunter2");
    expect(problem({ file: '{"token": "hunter2' })).not.toContain("hunter2");
  });

  describe("a file as editors and systems save it", () => {
    const text =
      '\uFEFF{\r\n  // for caf\u00e9s\r\n  "port": "7",\r\n  "password": "\u00fc",\r\n}\r\n';
    const saved = {
      "UTF-8": Buffer.from(text),
      "UTF-8 without a byte-order mark": Buffer.from(text.slice(1)),
      "UTF-16, little-endian": Buffer.from(text, "utf16le"),
      "UTF-16, big-endian": Buffer.from(text, "utf16le").swap16(),
    };
    for (const [encoding, file] of Object.entries(saved)) {
      test(`is read in ${encoding}`, () => {
        expect(parse({ file }).settings).toMatchObject({ port: 7, password: "\u00fc" });
      });
    }
    test("is refused in UTF-16 without a byte order mark, with the remedy", () => {
      expect(problem({ file: Buffer.from("requirepass secret\n", "utf16le") })).toBe(
        "balsa.json: line 1, column 2: this is a NUL character: save the text as UTF-8",
      );
    });
    test("is refused in Latin-1, with the position", () => {
      expect(problem({ file: Buffer.from(text.slice(1), "latin1") })).toBe(
        "balsa.json: line 2, column 13: this is not in UTF-8: save the text as UTF-8",
      );
    });
  });

  test("a file that cannot be read is named", () => {
    const readFile = () => {
      throw new Error("ENOENT: no such file");
    };
    const parsing = () => parseCommandLine(SERVE_FLAGS, { args: ["--config=x.json"], readFile });
    expect(parsing).toThrow("--config: cannot read x.json: ENOENT: no such file");
  });

  test("flags end at the first positional, and at --", () => {
    expect(parse({ args: ["--port", "1", "SET", "--port", "2"] })).toMatchObject({
      settings: { port: 1 },
      positionals: ["SET", "--port", "2"],
    });
    expect(parse({ args: ["--", "--port", "2"] }).positionals).toEqual(["--port", "2"]);
  });

  test("help is given whatever the environment holds", () => {
    expect(parse({ args: ["--help"], environment: { BALSA_PORT: "x" } }).help).toBe(true);
    expect(parse({ args: ["-h"] }).help).toBe(true);
  });
});

test("flagHelp names each flag and its default", () => {
  const help = flagHelp(SERVE_FLAGS);
  for (const name of Object.keys(SERVE_FLAGS)) expect(help).toContain(`--${name}`);
  expect(help).toContain("(port + 10000)");
  expect(help).toContain("(./balsa-data)");
  for (const line of help.split("\n")) expect(line.length).toBeLessThanOrEqual(100);
});

test("unknownVariables reports misspelt names, but not those that a service has", () => {
  const told = (environment: Record<string, string>) =>
    unknownVariables(environment).map(({ name, meant }) => [name, meant]);
  const of = (name: string) => told({ [name]: "x" })[0]?.[1];
  expect(of("BALSA_PASSWROD")).toBe("BALSA_PASSWORD");
  expect(of("BALSA_CLUSTERSECRET")).toBe("BALSA_CLUSTER_SECRET");
  expect(of("BALSA_SECRET")).toBe("BALSA_CLUSTER_SECRET");
  expect(of("BALSA_SECRT")).toBe("BALSA_CLUSTER_SECRET");
  expect(of("BALSA_HTTPPORT")).toBe("BALSA_HTTP_PORT");
  expect(of("BALSA_DATA_DIR")).toBe("BALSA_DATA");
  expect(of("BALSA_TLS_CERT")).toBe("BALSA_TLS_CERT_FILE");
  expect(of("balsa_port")).toBe("BALSA_PORT");
  expect(told({ BALSA_FLAVOUR: "mild" })).toEqual([["BALSA_FLAVOUR", undefined]]);
  expect(told({
    BALSA_PASSWORD: "x",
    BALSA_HISTORY: "",
    PATH: "/bin",
    BALSA_SERVICE_HOST: "10.0.0.1",
    BALSA_SERVICE_PORT: "6379",
    BALSA_SERVICE_PORT_RESP: "6379",
    BALSA_PORT: "tcp://10.0.0.1:6379",
    BALSA_PORT_6379_TCP: "tcp://10.0.0.1:6379",
    BALSA_PORT_6379_TCP_PROTO: "tcp",
    BALSA_PORT_6379_TCP_PORT: "6379",
    BALSA_PORT_6379_TCP_ADDR: "10.0.0.1",
    BALSA_PEERS_SERVICE_HOST: "None",
    BALSA_PEERS_PORT: "tcp://10.0.0.2:16379",
  })).toEqual([]);
});

test("environmentName", () => {
  expect(environmentName("http-port")).toBe("BALSA_HTTP_PORT");
});
