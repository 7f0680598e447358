import { useEffect, useRef, useState } from "preact/hooks";
import { messageOf } from "./hooks.ts";
import { needsToken, setToken, TokenError } from "./server.ts";
import { readSession, session } from "./session.ts";

const UNKNOWN = "The server does not know this token.";

/** Asks for the token, which is kept for this tab. */
export function SignIn() {
  const [problem, setProblem] = useState("");
  const token = useRef<HTMLInputElement>(null);
  useEffect(() => token.current?.focus(), []);
  const submit = async (event: SubmitEvent) => {
    event.preventDefault();
    const field = (event.target as HTMLFormElement).elements.namedItem("token");
    setToken((field as HTMLInputElement).value);
    try {
      // A server without a password treats an unknown token as none.
      if ((await readSession()).kind === "anonymous") setProblem(UNKNOWN);
      else location.reload();
    } catch (error) {
      setProblem(error instanceof TokenError ? UNKNOWN : messageOf(error));
    }
  };
  return (
    <form class="card sign-in" onSubmit={submit}>
      <h1>Sign in</h1>
      <p>
        Enter the value of{" "}
        <code>--token</code>, the server's password, a tenant's token, or a user's token from the
        page Users or <code>ACL RESTTOKEN</code>.
      </p>
      <label>
        Token
        <input
          ref={token}
          name="token"
          type="password"
          autocomplete="current-password"
          required
        />
      </label>
      {problem !== "" && <p class="error" role="alert">{problem}</p>}
      <div class="row">
        <button type="submit">Sign in</button>
        {session.value?.kind === "anonymous" && (
          <button
            type="button"
            class="quiet"
            onClick={() => needsToken.set(false)}
          >
            Cancel
          </button>
        )}
      </div>
      <p class="dim">It is kept until you close this tab.</p>
    </form>
  );
}
