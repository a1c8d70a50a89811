// A distributed lock for Node.js 18 or later. A child `simba run` holds it until its input is closed.
// See docs/guides/other-languages.md.

import { spawn } from "node:child_process";
import { once } from "node:events";
import net from "node:net";
import { constants } from "node:os";
import { createInterface } from "node:readline";

const HOLD = 'trap "" TERM INT; echo "$SIMBA_TOKEN $SIMBA_TERM_SOCK"; cat';

/**
 * Calls `work({ token, remainingMs })` under the lock, and returns its result. `flags` are for `simba run`.
 *
 * Throws an error with simba's `exitCode` if the lock was not acquired, or was lost before its release.
 * Simba cannot stop `work`: check `remainingMs()` before each step, and fence each write with `token`.
 */
export async function withLock(name, flags, work) {
  if (flags.some((flag) => /^--once(=|$)/.test(flag))) {
    throw new Error("withLock cannot use --once, because simba does not learn whether the work succeeded; run the whole program under `simba run --once`");
  }

  const child = spawn("simba", ["run", name, ...flags, "--pass-stdin", "-c", HOLD], {
    // In its own process group, so that Ctrl-C reaches only this program.
    detached: true,
    stdio: ["pipe", "pipe", "inherit"],
  });
  const exited = new Promise((resolve) => {
    child.on("exit", (code, signal) => resolve(code ?? 128 + constants.signals[signal]));
  });
  await once(child, "spawn");
  // Closing the input of a dead child can fail. Its exit code reports the loss.
  child.stdin.on("error", () => {});

  const line = await firstLine(child.stdout);
  if (line === undefined) throw failure(`cannot acquire the lock "${name}"`, await exited);

  let result;
  try {
    const [, token, socket] = line.match(/^(\d+) (.+)$/);
    // A token can be too large for a Number.
    result = await work({ token: BigInt(token), remainingMs: () => remainingMs(socket) });
  } finally {
    child.stdin.end();
    await exited;
  }

  const exitCode = await exited;
  if (exitCode !== 0) throw failure(`lost the lock "${name}" before its release`, exitCode);
  return result;
}

/** The milliseconds for which the lock remains valid. 0 means stop. */
function remainingMs(path) {
  return new Promise((resolve) => {
    const asked = performance.now();
    let reply = "";

    const socket = net.connect(path);
    socket.setTimeout(1000, () => socket.destroy());
    socket.on("data", (data) => (reply += data));
    socket.on("error", () => (reply = ""));
    socket.on("close", () => {
      // The reply may have waited for a blocked event loop.
      const age = Math.ceil(performance.now() - asked);
      resolve(Math.max(0, (Number(reply) || 0) - age));
    });
  });
}

async function firstLine(input) {
  for await (const line of createInterface({ input })) return line;
}

function failure(text, exitCode) {
  return Object.assign(new Error(`${text}: simba exited with ${exitCode}`), { exitCode });
}
