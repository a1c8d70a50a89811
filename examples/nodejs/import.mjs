// Start it in two terminals: the second waits for the first. It needs `simba` in its PATH.

import { setTimeout } from "node:timers/promises";
import { withLock } from "./lock.mjs";

await withLock("import", ["--wait", "30s"], async (lock) => {
  for (const batch of ["customers", "orders", "invoices"]) {
    if ((await lock.remainingMs()) < 2000) throw new Error("the lock is ending");
    await importBatch(batch, lock.token);
  }
});

// A real import passes the token to its database, which rejects a lower one than it has seen.
async function importBatch(batch, token) {
  console.log(`importing ${batch} with token ${token}`);
  await setTimeout(1000);
}
