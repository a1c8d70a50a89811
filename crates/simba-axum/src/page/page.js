"use strict";
// Asks the server for the content every two seconds, changes what differs, and says how old the data are.
(() => {
  const PERIOD = 2000, TIMEOUT = 8000;
  // The server waits 30 seconds for a leader.
  const ACTION_TIMEOUT = 45000;
  const content = document.getElementById("content");
  const cutOff = document.getElementById("cut-off");
  // Absolute URLs, because a browser refuses to fetch a relative one from a bookmark that contains a password.
  const url = (query = location.search) => location.origin + location.pathname + (query ? query + "&" : "?") + "content";
  // A proxy may have given the page another path than the server knows.
  const directory = location.pathname.replace(/\/?$/, "/");
  function link(within) {
    for (const a of within.querySelectorAll("a[data-route]")) a.setAttribute("href", directory + a.dataset.route);
    // A detail view carries the overview's filters, for the way back.
    const kept = new URLSearchParams([...new URLSearchParams(location.search)].filter(([key]) => ["state", "filter", "page"].includes(key)));
    if (kept.size) for (const a of within.querySelectorAll("a:is([href^='?job='], [href^='?lease='])")) a.setAttribute("href", `${a.getAttribute("href")}&${kept}`);
  }
  let asking = false, failure = "", shift = 0;

  // Some clocks stand still while the computer sleeps, and the other one can be set. The longer time counts.
  const now = () => ({ steady: performance.now(), wall: Date.now() });
  const since = (then) => Math.max(performance.now() - then.steady, Date.now() - then.wall);
  let received = now();

  document.documentElement.classList.add("scripts");

  // Makes one element like another. Rows keep their elements by their ids, so that a thousand of them cost little.
  function patch(old, next) {
    if (old.isEqualNode(next)) return;
    for (const { name, value } of next.attributes) if (old.getAttribute(name) !== value) old.setAttribute(name, value);
    for (const name of old.getAttributeNames()) if (!next.hasAttribute(name) && !["open", "tabindex"].includes(name)) old.removeAttribute(name);
    const known = new Map();
    if (Array.prototype.some.call(old.children, (child) => child.id)) {
      const wanted = new Set(Array.from(next.children, (child) => child.id));
      for (const child of Array.from(old.children)) {
        if (!child.id) continue;
        if (wanted.has(child.id)) known.set(child.id, child); else child.remove();
      }
    }
    let at = old.firstChild;
    for (const child of Array.from(next.childNodes)) {
      let same = child.id ? known.get(child.id) : at && !at.id ? at : null;
      if (same && same.nodeName !== child.nodeName) {
        if (same === at) at = at.nextSibling;
        same.remove();
        same = null;
      }
      if (!same) { old.insertBefore(document.importNode(child, true), at); continue; }
      if (same === at) at = at.nextSibling; else old.insertBefore(same, at);
      if (same.nodeType === Node.ELEMENT_NODE) patch(same, child);
      else if (same.data !== child.data) same.data = child.data;
    }
    while (at) { const rest = at.nextSibling; at.remove(); at = rest; }
  }

  // An element and its ancestors. If the element is moved, removed or disabled, the nearest one that is left gets the focus.
  const trail = (element) => content.contains(element) ? [element, ...trail(element.parentElement)] : [];
  function keepFocus(elements) {
    if (document.activeElement !== document.body && !document.activeElement.disabled && !dialog.contains(document.activeElement)) return;
    const nearest = elements.find((element) => element.isConnected && !element.disabled);
    if (nearest?.tabIndex < 0) nearest.tabIndex = -1;
    nearest?.focus({ preventScroll: true });
  }

  // Keeps the owed run under the pointer in its place: by scrolling, or by a margin where the page cannot scroll.
  function keepRow(change) {
    const row = content.querySelector("#owed tr:hover"), top = row?.getBoundingClientRect().top;
    const moved = () => row.getBoundingClientRect().top - top;
    change();
    if (row?.isConnected) scrollBy(0, moved());
    shift = row?.isConnected ? shift - moved() : 0;
    document.body.style.marginTop = shift + "px";
  }

  function filter(within) {
    const words = (document.getElementById("filter")?.value ?? "").toLowerCase().split(/\s+/).filter(Boolean);
    for (const row of within.querySelectorAll(".filtered :is(tbody tr, li)")) {
      // The id has a key in the encoded form that the CLI prints.
      const text = [row.id.replace(/^[a-z]+-/, ""), ...Array.from(row.querySelectorAll("th, .node"), (part) => part.textContent)].join(" ").toLowerCase();
      row.hidden = !words.every((word) => text.includes(word));
    }
  }

  // The page has only some of the jobs, so the server filters those.
  function search(text) {
    filter(document);
    const query = new URLSearchParams(location.search);
    query.delete("page");
    if (text) query.set("filter", text); else query.delete("filter");
    history.replaceState(null, "", "?" + query);
    refresh();
  }

  async function load(address) {
    const answer = await fetch(address, { cache: "no-store", signal: AbortSignal.timeout(TIMEOUT) });
    if (answer.status === 401) throw new Error("the server no longer accepts your password, so reload the page to log in again");
    if (!answer.ok) throw new Error("the server responded with status " + answer.status);
    const next = new DOMParser().parseFromString(await answer.text(), "text/html").getElementById("content");
    if (!next) throw new Error("the response is not from Simba");
    return next;
  }

  async function refresh() {
    if (asking) return;
    const asked = url();
    asking = true;
    try {
      const next = await load(asked);
      link(next);
      filter(next);
      const focused = trail(document.activeElement);
      keepRow(() => patch(content, next));
      keepFocus(focused);
      received = now();
      failure = "";
    } catch (error) {
      failure = error instanceof TypeError || error instanceof DOMException ? "the server is not responding" : error.message;
    } finally {
      asking = false;
      show();
      if (asked !== url()) refresh();
    }
  }

  const seconds = (ms) => ms < 60000 ? Math.floor(ms / 1000) + "s" : Math.floor(ms / 60000) + "m " + Math.floor(ms / 1000) % 60 + "s";

  // Runs all the time, so that data never look fresh only because no answer has come yet.
  function show() {
    const passed = since(received), age = Number(content.dataset.age) + passed;
    const fresh = document.querySelector("#age.fresh");
    const isOld = passed > Number(content.dataset.late) || failure !== "" && passed > 2 * PERIOD;
    if (fresh) fresh.textContent = isOld ? "stale data" : "live, " + seconds(age) + " old";
    document.body.classList.toggle("old", isOld);
    cutOff.hidden = !isOld;
    const isStale = isOld || content.classList.contains("old");
    document.title = (isStale ? "Stale: " : "") + content.dataset.title;
    // Current data enable them again.
    if (isStale) for (const button of content.querySelectorAll("button[data-action]")) button.disabled = true;
    if (isOld) {
      const when = new Date(Date.now() - passed).toISOString().slice(11, 19);
      const text = `Stale data: no update since ${when} UTC; ${failure || "no response yet"}.`;
      const [alert, time] = cutOff.children;
      // Only what stays the same is read out.
      if (alert.textContent !== text) alert.textContent = text;
      time.textContent = `Retrying for ${seconds(passed)}.`;
    }
  }

  // A button opens the dialog, and the dialog sends the action.
  const dialog = document.getElementById("action"), form = dialog.querySelector("form"), outcome = dialog.querySelector("output");
  // A new object each time the dialog opens, so that a late reply does not appear in the next dialog.
  let opened = null;
  // Shows the texts and fields of an action, or of the state that it has left.
  function showParts(name, { note, pause }) {
    for (const part of form.querySelectorAll("p[class], label")) part.hidden = !part.classList.contains(name);
    document.getElementById("action-note").textContent = note ?? "";
    document.getElementById("action-pause").textContent = pause ?? "";
  }
  document.addEventListener("click", ({ target }) => {
    if (target.id === "cancel") dialog.close();
    if (!target.matches("button[data-action]")) return;
    form.reset();
    opened = { ...target.dataset, label: target.textContent, trail: trail(target) };
    dialog.querySelector("h2").textContent = `${target.textContent}: ${target.dataset.job}`;
    const { action } = opened;
    showParts(action, opened);
    form.elements.confirm.disabled = form.elements.confirm.hidden = false;
    form.elements.reason.required = action.startsWith("mark");
    form.elements.confirm.textContent = action === "cancel" ? "Cancel the run" : target.textContent;
    dialog.showModal();
    if (action.endsWith("-range")) preview();
  });
  dialog.addEventListener("close", () => keepFocus(opened.trail));

  async function post({ job, action, at, started, seen, unlessCleared }, more) {
    const fields = { ...Object.fromEntries(new FormData(form)), at, started, seen, paused: form.elements.paused.checked, unless_cleared: unlessCleared === "true", ...more };
    const body = JSON.stringify(fields, (_, value) => value || undefined);
    const answer = await fetch(`${location.origin}${directory}api/v1/jobs/${encodeURIComponent(job)}/${action}`,
      { method: "POST", headers: { "Content-Type": "application/json" }, body, signal: AbortSignal.timeout(ACTION_TIMEOUT) });
    return [answer, await answer.json().catch(() => ({ error: `The server responded with status ${answer.status}` }))];
  }

  // A range can be confirmed only once its dialog shows the count for the current fields.
  async function preview(event) {
    const sent = opened = { ...opened };
    form.elements.confirm.disabled = true;
    const [, result] = await post(sent, { preview: true }).catch(() => [null, { error: "The server did not respond." }]);
    if (sent !== opened) return;
    showParts(sent.action, result);
    outcome.value = result.error ?? "";
    if (event?.target.name !== "until") form.elements.until.value ||= result.until ?? "";
    sent.seen = result.seen;
    form.elements.confirm.disabled = result.empty ?? true;
  }
  for (const name of ["until", "paused"]) form.elements[name].addEventListener("input", preview);

  // The result of an action stays on the page, because its dialog may be closed by then. A job has one at a time.
  const results = document.getElementById("results");
  const DONE = { triggered: "The run has started.", started: "Started.", paused: "Paused.", resumed: "Resumed.", marked: "Marked as done.", cancelled: "Cancelled." };
  const UNKNOWN = "The outcome is unknown: the action may have happened, or may still happen. Check the job before you retry.";
  const create = (tag, properties) => Object.assign(document.createElement(tag), properties);
  const sleep = (ms) => new Promise((resolve) => setTimeout(resolve, ms));
  function addResult({ label, job }) {
    for (const earlier of results.querySelectorAll(":scope > :not(.pending)")) if (earlier.job === job || earlier.className === "done") earlier.remove();
    const item = create("li", { className: "pending", job }), text = create("span", { textContent: "Waiting\u2026" });
    const about = create("a", { textContent: `${label}: ${job}`, href: "?job=" + encodeURIComponent(job) });
    item.append(about, text, create("button", { textContent: "Dismiss", onclick: () => item.remove() }));
    item.show = (className, reply) => { item.className = className; if (text.textContent !== reply) text.textContent = reply; };
    return results.appendChild(item);
  }
  addEventListener("beforeunload", (event) => { if (results.querySelector(".pending")) event.preventDefault(); });

  // Keeps a notice true by the job's page. It goes soon after a success, or when that page no longer confirms it.
  async function follow(item, { job, at }, { state, warning, after_ms }) {
    for (let misses = 0; item.isConnected && misses < 4; await sleep(PERIOD)) {
      const isFollowed = state === "triggered" ? item.className !== "done" : state === "paused" && warning;
      const page = isFollowed ? await load(url("?job=" + encodeURIComponent(job))).catch(() => null) : create("div");
      if (!page || page.className === "old") continue;
      const run = state === "triggered" && [...page.querySelectorAll("[data-start]")].find(({ dataset }) => dataset.for === at && dataset.start > after_ms);
      if (run) item.show({ running: "running", succeeded: "done" }[run.className] ?? "failed", `Outcome: ${run.textContent}.`);
      const holds = state === "paused" ? page.querySelector("[data-action=resume]") : run || item.className === "running" && page.querySelector("#job .waiting");
      misses = holds ? 0 : misses + 1;
    }
    item.remove();
  }

  form.addEventListener("submit", async (event) => {
    event.preventDefault();
    const sent = opened;
    form.elements.confirm.disabled = true;
    outcome.value = "Waiting\u2026";
    const item = addResult(sent);
    let reply, answer, result = {};
    try {
      [answer, result] = await post(sent);
      // A store or a proxy may have failed after the write.
      reply = answer.status >= 500 || answer.ok && result.error ? `${result.error}. ${UNKNOWN}` : result.error ?? result.warning ?? "";
    } catch {
      reply = `The server did not respond. ${UNKNOWN}`;
    }
    const { state } = result;
    item.show(state === "triggered" ? "running" : DONE[state] ? "done" : "failed", `${DONE[state] ?? ""} ${reply}`.trim() || "Nothing has changed.");
    if (DONE[state]) follow(item, sent, result);
    refresh();
    if (sent !== opened) return;
    // Only invalid input can be corrected in this dialog. Otherwise the operator must see the new state first.
    const isOver = answer?.status !== 400;
    outcome.value = reply;
    form.elements.confirm.disabled = form.elements.confirm.hidden = isOver;
    if (!reply) return dialog.close();
    // The dialog shows the refusal, so a notice would only repeat it.
    if (dialog.open && answer?.status < 500 && !DONE[state]) item.remove();
    if (isOver) {
      showParts(state, {});
      document.getElementById("cancel").focus();
    }
  });

  document.addEventListener("input", (event) => { if (event.target.id === "filter") search(event.target.value); });
  document.addEventListener("keydown", (event) => {
    const field = document.getElementById("filter");
    if (!field || dialog.open) return;
    if (event.key === "/" && document.activeElement !== field && !event.ctrlKey && !event.metaKey) {
      event.preventDefault();
      field.focus();
    } else if (event.key === "Escape" && document.activeElement === field) {
      field.value = "";
      search("");
      field.blur();
    }
  });
  document.addEventListener("visibilitychange", () => { show(); if (!document.hidden) refresh(); });
  link(document);
  filter(document);
  setInterval(refresh, PERIOD);
  setInterval(show, 500);
  show();
})();
