// An incident on PostgreSQL: two nights have failed, and two operators repair both from their own tabs.

import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { address, directory, env, finish, open, output, overflow, picture, postgres, simba, start, stop, until } from "./stage.mjs";

const write = (name, text = "") => writeFileSync(join(directory, name), text);
const lines = (name) => readFileSync(join(directory, name), "utf8").split("\n").filter(Boolean);

// Starts the host with its clock some days back. It catches up on that day's night.
async function host(daysAgo, holds) {
  const library = output("faketime", "-m", "-f", "+0", "printenv", "LD_PRELOAD");
  Object.assign(env, { LD_PRELOAD: library, FAKETIME: `-${daysAgo}d`, FAKETIME_DONT_FAKE_MONOTONIC: "1", NO_FAKE_STAT: "1" });
  start("cron", "jobs.toml", "--node", "web-1", "--grace", "1s");
  delete env.LD_PRELOAD;
  await until(`${daysAgo} days ago`, () => JSON.parse(output(simba, "jobs", "billing", "--json")).jobs.some(holds));
}

async function pictures(page, name) {
  for (const width of [390, 1280]) {
    await page.setViewportSize({ width, height: 700 });
    assert.equal(await overflow(page), 0, `${name} at ${width}`);
    if (width === 390) {
      const heights = await page.locator("button:visible").evaluateAll((all) => all.map((one) => one.offsetHeight));
      assert(heights.every((height) => height >= 44), `the buttons of ${name} are too low for a finger: ${heights}`);
    }
    await picture(page, `incident-${name}-${width}`);
  }
}

const press = (within, name) => within.getByRole("button", { name, exact: true }).first().click();

// Returns what the dialog says, or nothing if it has closed.
async function confirm(page) {
  await page.locator("[name=confirm]").click();
  await page.locator("output", { hasNotText: "Waiting" }).waitFor({ state: "attached" });
  return page.locator("output").textContent();
}

const offered = (page) => page.locator("dialog button:visible").allTextContents();

const stopPostgres = await postgres();
try {
  // It is afternoon in this zone, so no night begins during the test.
  const behind = new Date().getUTCHours() - 14;
  const zone = `Etc/GMT${behind < 0 ? "" : "+"}${behind}`;
  write("password", "open-sesame\n");
  write("jobs.toml", `
    [jobs.billing]
    cron = "0 3 * * *"
    tz = "${zone}"
    lock = "db"
    command = "test -e fixed || exit 3; echo $SIMBA_SCHEDULED_AT >> billed"
    [jobs.report]
    cron = "0 3 * * *"
    tz = "${zone}"
    command = "test -e fixed"
    [jobs.backup]
    after = "1000h"
    lock = "db"
    command = "sleep 1000"`);
  output(simba, "schema", "apply", "--yes");

  const failures = (name) => JSON.parse(output(simba, "jobs", name, "--json")).jobs[0]?.failures;
  await host(3, (job) => job.leader && failures("report") === 0);
  for (const night of [1, 2]) {
    await stop();
    await host(3 - night, (job) => job.failures === night && failures("report") === night);
  }
  await stop();
  write("fixed");
  await host(0, (job) => job.state === "ok");
  write("billed");
  const nights = JSON.parse(output(simba, "history", "billing", "--owed", "--json")).owed.map((time) => time.scheduled);
  assert.equal(nights.length, 2);

  const url = await address(start("serve", "--listen", "0", "--password-file", "password", "--allow-actions"));
  const tabs = await Promise.all(["one", "two"].map((user) => open(url.replace("//", `//${user}:open-sesame@`))));
  const [one, two] = tabs;
  const inBoth = (act) => Promise.all(tabs.map(act));
  await one.locator("#verdict li", { hasText: "have runs to repair" }).getByText("billing, report").click();
  await pictures(one, "overview");
  assert.deepEqual(await one.locator("#job-billing button").allTextContents(), ["Repair", "Run now", "Pause"]);
  await inBoth((tab) => tab.locator("#job-billing", { hasText: "owes 2 runs" }).locator("th a").click());
  await one.locator("#owed").waitFor();
  await pictures(one, "owed");

  const shown = await one.locator("#owed tbody th").allTextContents();
  await press(one, "Run now");
  assert((await one.locator("dialog").innerText()).includes(shown.join(", ")));
  await pictures(one, "run-now");
  await press(one, "Close");

  // The first night, from both tabs at once.
  await inBoth((tab) => press(tab, "Repair"));
  const replies = await inBoth(confirm);
  assert.match(replies.toSorted().join("|"), /^\|(did not run|.* has changed since)/);
  await press(tabs[replies.findIndex(Boolean)], "Close");
  await inBoth((tab) => tab.locator("#job", { hasText: "owes 1 run" }).waitFor());

  // The second night, from a dialog that has stayed open since before the repair.
  await inBoth((tab) => press(tab, "Repair"));
  assert.equal(await confirm(one), "");
  await one.locator("#owed").waitFor({ state: "detached" });
  assert.match(await confirm(two), /has already run on web-1/);
  assert.deepEqual(await offered(two), ["Close"]);
  await pictures(two, "refused");

  // The command accepts a time that was copied from the page.
  output(simba, "repair", "billing", "--at", shown[0], "--even-if-cleared");
  assert.deepEqual(lines("billed"), nights);

  output(simba, "trigger", "backup");
  const waiting = start("trigger", "billing", "--wait", "--timeout", "5m");
  await one.getByText("blocked by backup").waitFor();
  await pictures(one, "waiting");
  await one.getByRole("link", { name: "backup" }).click();
  await press(one, "Cancel");
  await pictures(one, "cancel");
  assert.equal(await confirm(one), "");
  assert.equal(await waiting.ended, 0);

  await one.getByText("Overview").click();
  await one.locator("#job-report th a").click();
  await press(one, "Mark done");
  await one.getByLabel("Reason").fill("sent <b>by mail</b>");
  await pictures(one, "mark");
  assert.equal(await confirm(one), "");
  await one.getByText("marked as done by one: sent <b>by mail</b>").waitFor();

  // The overview's repair shows a pause, and runs nothing if a colleague has pressed "Run now" meanwhile.
  output(simba, "pause", "report", "--reason", "wrong <b>amounts</b>");
  await one.locator("h1 a").click();
  await press(one.locator("#job-report", { hasText: "wrong" }), "Repair");
  assert.match(await one.locator("dialog").innerText(), /is paused by .*wrong <b>amounts<\/b>/);
  await pictures(one, "paused");
  output(simba, "trigger", "report", "--wait");
  assert.match(await confirm(one), /may have done its work/);
  assert.deepEqual(await offered(one), ["Close"]);
  await press(one, "Close");

  // The reply to a dialog that was closed leaves the next one open.
  const held = [];
  await one.route("**/report/resume", (route) => held.push(route));
  await press(one.locator("#job-report"), "Resume");
  assert.match(await one.locator("dialog").innerText(), /lifts the whole pause: wrong <b>amounts<\/b>/);
  await pictures(one, "resume");
  await one.locator("[name=confirm]").click();
  await press(one, "Close");
  await press(one.locator("#job-billing"), "Pause");
  await until("the request", () => held.length > 0);
  await held[0].continue();
  await one.locator("#job-report [data-action=pause]").waitFor();
  assert(await one.locator("dialog[open] [name=confirm]:enabled").isVisible());

  // The dialog offers the pause again after a typo, but not after a pause with a warning.
  await one.getByLabel("Duration").fill("soon");
  assert.match(await confirm(one), /soon/);
  assert.deepEqual(await offered(one), ["Close", "Pause"]);
  await one.getByLabel("Duration").fill("2d");
  assert.match(await confirm(one), /The pause skips/);
  assert.match(await one.locator("dialog").innerText(), /The job is paused/);
  assert.deepEqual(await offered(one), ["Close"]);
  await pictures(one, "paused-with-warning");
  await Promise.all(tabs.map((tab) => tab.close()));

  // After four days without a host, the first night waits for its retry, and three more wait behind it.
  await stop();
  write("jobs.toml", `
    [jobs.payouts]
    cron = "0 3 * * *"
    tz = "${zone}"
    missed = "last=30"
    retries = 3
    retry_delay = "10m"
    command = "exit 7"`);
  const payouts = () => JSON.parse(output(simba, "jobs", "payouts", "--json")).jobs[0];
  await host(4, () => payouts()?.leader && payouts().next);
  await stop();
  await host(0, () => payouts().last);
  const backlog = JSON.parse(output(simba, "history", "payouts", "--owed", "--json")).owed;
  assert.equal(backlog.length, 4);

  const again = await address(start("serve", "--listen", "0", "--password-file", "password", "--allow-actions"));
  const three = await open(`${again.replace("//", "//three:open-sesame@")}?job=payouts`);
  const rows = await three.locator("#owed tbody tr").evaluateAll((rows) => rows.map((row) => row.id));
  assert.deepEqual(rows, backlog.map((time) => `owed-${time.scheduled_ms}`));
  assert.equal(await three.locator("#owed button").count(), 0);
  await pictures(three, "backlog");

  const isExpected = (fault) => /400|409/.test(fault);
  assert.deepEqual([...tabs, three].flatMap((tab) => tab.faults).filter((fault) => !isExpected(fault)), []);
  console.log("each night ran once");
} finally {
  await finish();
  await stopPostgres();
}
