// The page in a real browser: `cargo xtask page`. The first argument is the command `simba`. With a second one, a directory, it saves
// pictures of the page there.

import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { address, browser, children, directory, env, finish, open, overflow, picture, pictures, start, stop, until } from "./stage.mjs";

// Three nodes, five jobs, a group and a failover, on a store of their own: the actions, the detail views and the pictures.
async function fleet() {
  env.SIMBA_URL = `sqlite:${join(directory, "shop.db")}`;
  const run = async (...args) => assert.equal(await start(...args).ended, 0, args.join(" "));
  const held = (name) => run("wait", name, "--held", "--timeout", "60s");
  const on = (node, command, name, ...rest) => Object.assign(start(command, name, "--node", `web-${node}`, ...rest), { node });
  const lead = (node, name) => on(node, "lead", name, "--advertise", `http://10.0.0.${node}:8080`, "--", "sleep", "1000");
  await run("schema", "apply", "--yes");
  writeFileSync(join(directory, "password"), "open-sesame\n");
  const url = await address(start("serve", "--listen", "0", "--password-file", "password", "--allow-actions"));
  lead(1, "outbox");
  lead(1, "reminders");
  lead(3, "search-index");
  await Promise.all(["outbox", "reminders"].map(held));
  lead(2, "outbox");
  lead(3, "reminders");
  [1, 2, 3].forEach((node) => on(node, "join", "billing", "--partitions", "12", "--", "sleep", "1000"));
  on(2, "every", "sync-orders", "--every", "2s", "-c", "sleep 0.$(shuf -i 1-9 -n 1)");
  on(3, "every", "thumbnails", "--after", "3s", "-c", "sleep 0.$(shuf -i 1-5 -n 1); mkdir once || test -e twice || ! touch twice");
  on(3, "every", "invoices", "--every", "5s", "--history-stderr", "-c", "sleep 0.3; test ! -e broken || { echo '<b>relation</b> invoice does not exist' >&2; exit 3; }");
  on(2, "every", "backup", "--cron", "0 3 * * *", "--", "sleep", "1");
  on(2, "every", "payroll", "--cron", "0 6 1 * *", "--", "true");
  on(3, "run", "api-calls", "--slots", "4", "--", "sleep", "1000");
  on(2, "run", "account", "--key", "4711", "--", "sleep", "1000");

  // A bookmark may contain the password.
  const bookmark = url.replace("//", "//ada:open-sesame@");
  const page = await open(bookmark);
  const act = async (job, action, reason) => {
    await page.locator(`#job-${job} [data-action=${action}]:enabled`).click();
    if (reason) await page.getByLabel("Reason").fill(reason);
    await page.locator("[name=confirm]").click();
    await page.locator("dialog").waitFor({ state: "hidden" });
  };
  await act("payroll", "pause", "<i>now</i>");
  await page.locator("#job-payroll .state", { hasText: "<i>now</i>, by ada" }).waitFor();
  await act("payroll", "resume");
  await page.locator("#job-payroll .badge.not_run_yet").waitFor();
  await act("payroll", "pause", "year-end audit");
  await act("backup", "run");
  await page.locator("#job-backup .strip .succeeded").waitFor();
  await page.locator("#leases tr", { hasText: "1 of 4 permits held" }).waitFor();
  await page.locator("#leases tr", { hasText: "keyed locks" }).waitFor();

  // One lost node is one entry, and its terms stay in the timeline.
  await page.locator("#job-invoices .strip .succeeded").nth(2).waitFor();
  writeFileSync(join(directory, "broken"), "");
  children.filter((child) => child.node === 1).forEach((child) => child.kill("SIGKILL"));
  await page.locator("#lease-outbox .owner", { hasText: "http://10.0.0.2:8080" }).waitFor();
  await page.locator("#ends li.error", { hasText: "outbox, reminders, billing" }).waitFor();
  assert.equal(await page.locator("#ends li.error").count(), 1);
  on(1, "join", "billing", "--partitions", "12", "--", "sleep", "1000");
  on(1, "run", "migrate", "--", "sleep", "1000");
  await until("web-1 is back", async () => /^[ABC]{12}$/.test((await page.locator("#groups .grid").innerText()).replace(/\s/g, ""))
    && await page.locator("#groups li[title$=web-1]").count() === 4);
  await page.locator("#lease-outbox a").click();
  await page.locator("#terms tr", { hasText: /web-1.*did not renew in time/ }).waitFor();
  await page.getByText("Overview").click();
  await page.locator("#verdict a[href='?job=invoices']").first().click();
  await page.locator("#history pre", { hasText: "<b>relation</b>" }).first().waitFor();
  assert.deepEqual(page.faults, []);

  for (const [name, query] of [["overview", ""], ["job", "?job=invoices"], ["lease", "?lease=outbox"]]) {
    await page.goto(bookmark + query);
    for (const [width, colorScheme] of [[1280, "light"], [1280, "dark"], [400, "light"], [400, "dark"]]) {
      await page.setViewportSize({ width, height: 600 });
      await page.emulateMedia({ colorScheme });
      assert.equal(await overflow(page), 0, `${name} at ${width}`);
      await picture(page, `${name}-${width}-${colorScheme}`);
    }
    if (pictures) writeFileSync(join(pictures, `${name}.html`), await page.content());
  }
}

// More jobs than one page has.
async function manyJobs() {
  env.SIMBA_URL = `sqlite:${join(directory, "tenants.db")}`;
  const jobs = Array.from({ length: 120 }, (_, n) => `[jobs.tenant-${100 + n}]\ncron = "0 3 1 1 *"\ncommand = "false"\n`);
  writeFileSync(join(directory, "jobs.toml"), jobs.join(""));
  writeFileSync(join(directory, "password"), "open-sesame\n");
  assert.equal(await start("schema", "apply", "--yes").ended, 0);
  start("cron", "jobs.toml");
  const url = await address(start("serve", "--listen", "0", "--password-file", "password"));
  const page = await open(url.replace("//", "//ada:open-sesame@"));
  const rows = page.locator("#jobs tbody tr");
  await page.getByText("not run yet 120").waitFor();

  start("trigger", "tenant-218");
  await rows.first().filter({ hasText: "tenant-218" }).waitFor();
  await page.getByRole("link", { name: "Last", exact: true }).click();
  await page.locator("#job-tenant-219").waitFor();
  assert.equal(await rows.count(), 20);
  await picture(page, "many-jobs");

  // A phone draws the scrollbar over the list, so the rows must leave room for it.
  const phone = await open(page.url().replace(/\?.*/, ""),
    { viewport: { width: 390, height: 800 }, isMobile: true, hasTouch: true, httpCredentials: { username: "ada", password: "open-sesame" } });
  const room = await phone.locator("table.jobs").evaluate((table) => {
    table.scrollTop = 100;
    return table.getBoundingClientRect().right - table.tBodies[0].getBoundingClientRect().right;
  });
  assert(room >= 8, `${room} pixels for the scrollbar`);
  await picture(phone, "many-jobs-phone");

  // The filter finds a job of another page, and outlives a reload.
  await page.locator("#filter").pressSequentially("tenant-177");
  await until("one row", async () => await rows.count() === 1);
  await page.reload();
  assert.match(await rows.innerText(), /tenant-177/);
  await page.locator("#filter").press("Escape");
  await page.getByText("Page 1 of 3").waitFor();
  assert.deepEqual(page.faults, []);
}

try {
  const longest = "n".repeat(128);
  const leader = start("lead", "payroll", "--node", "web-1", "--listen", "0", "--", "sleep", "1000");
  start("lead", longest, "--node", "web-2", "--", "sleep", "1000");
  start("join", "orders", "--partitions", "6", "--node", "web-3", "--", "sleep", "1000");
  start("every", "nightly", "--cron", "0 3 * * *", "--node", "web-2", "--", "true");
  // A store that is not there yet cannot be served.
  await until("the store", async () => await start("wait", "payroll", "--held", "--timeout", "10s").ended === 0);
  const server = start("serve", "--listen", "0");
  const url = await address(server);
  const page = await open(url);

  // It follows the store without a reload.
  const row = page.locator("#lease-payroll");
  await row.waitFor();
  assert.match(await row.innerText(), /web-1/);
  await page.locator("#job-nightly", { hasText: "web-2" }).waitFor();
  await until("all partitions", async () => await page.locator("#groups li[title$=web-3]").count() === 6);
  assert.match(await page.locator("#age").innerText(), /^live, \d+s old$/);

  // The keyboard is enough.
  await page.keyboard.press("/");
  await page.keyboard.type("payr");
  assert.deepEqual([await row.isVisible(), await page.locator(`#lease-${longest}`).isVisible()], [true, false]);
  await page.waitForTimeout(2_500);
  assert.equal(await page.locator(`#lease-${longest}`).isVisible(), false, "the filter outlives new data");
  await page.keyboard.press("Escape");
  assert.equal(await page.locator(`#lease-${longest}`).isVisible(), true);

  // Without a script all is there, and on a telephone nothing is cut off.
  const plain = await open(url, { javaScriptEnabled: false, viewport: { width: 400, height: 800 }, colorScheme: "dark" });
  assert.match(await plain.locator("#lease-payroll").innerText(), /web-1/);
  assert.match(await plain.locator("#age").innerText(), /^as of \d\d:\d\d:\d\d UTC$/);
  assert.equal(await page.locator("[data-action]").count(), 0, "actions are off");
  assert.equal(await plain.locator("#filter").isVisible(), false, "it would do nothing");
  assert.equal(await overflow(plain), 0);

  // A node shows what it does itself, and what a person has opened stays open.
  const node = await open(await address(leader));
  await node.locator("#own summary", { hasText: "it leads 1, and stands by for 0" }).press("Enter");
  await node.waitForTimeout(2_500);
  assert.match(await node.locator("#own").innerText(), /Leads: payroll/);
  assert.deepEqual(node.faults, []);

  // A process that dies tells nobody, and the page says why its term ended.
  leader.kill("SIGKILL");
  await page.locator("#ends li", { hasText: "did not renew in time" }).waitFor();
  await page.locator("ul#verdict > li", { hasText: "payroll has had no owner since web-1 lost it" }).waitFor();
  assert.deepEqual(page.faults, [], "no fault of the script, and none of the policy");

  // Old data never look fresh.
  server.kill("SIGTERM");
  await server.ended;
  await page.locator("#cut-off", { hasText: /no update since \d\d:\d\d:\d\d UTC; the server is not responding/ }).waitFor();
  assert.equal(await page.locator("#age").innerText(), "stale data");
  await picture(page, "cut-off");
  start("serve", "--listen", new URL(url).host);
  await page.locator("#cut-off").waitFor({ state: "hidden" });

  // A thousand leases cost little. On a busy machine only the shortest of several pauses says so.
  const text = await (await fetch(`${url}?content`)).text();
  const [whole, before] = text.match(/(<tbody[^>]*>).*?(?=<\/table>)/s);
  const rows = (second) => Array.from({ length: 1_000 }, (_, n) =>
    `<tr id="lease-l${n}"><th>l${n}<td>web-${n % 3}<td>${second}s<td><progress max="15" value="${15 - second % 5}"></progress><td>${n}`);
  let second = 0;
  await page.route(/\?content$/, (route) => {
    second += 1;
    return route.fulfill({ contentType: "text/html", body: text.replace(whole, before + rows(second).join("")) });
  });
  await page.evaluate(() => {
    window.pauses = [];
    new PerformanceObserver((list) => window.pauses.push(...list.getEntries().map((task) => task.duration)))
      .observe({ type: "longtask" });
  });
  await page.locator("#lease-l999").waitFor();
  await page.evaluate(() => { window.pauses = []; });
  const seen = second;
  await until("five more answers", () => second >= seen + 5);
  const pauses = await page.evaluate(() => window.pauses);
  console.log(`pauses with 1,000 leases, in ms, from 50 on: ${pauses.join(", ") || "none"}`);
  assert(pauses.length < 5 || Math.min(...pauses) < 1_000, "each new answer holds the page up, even for a busy machine");
  await Promise.all(browser.contexts().map((context) => context.close()));
  await stop();
  await fleet();
  await stop();
  await manyJobs();
  console.log("the page is sound");
} finally {
  await finish();
}
