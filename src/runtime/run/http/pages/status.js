// Draws this node's /status.json every two seconds, and /top.json on request. All judgements come from there.
// Texts go into the page as text nodes, never as markup. Times are UTC by the node's clock, as in its log.
"use strict";

const EVERY_MS = 2000;
const CHART_MS_MIN = 60000, CHART_MS_MAX = 300000;
const EVENTS_SHOWN = 6, MOVES_SHOWN = 12, RECOVERY_SHOWN = 6;
const WORDS = { ok: "ok", risk: "ok, at risk", degraded: "degraded", down: "down" };
const $ = (id) => document.getElementById(id);
let last = null; // the latest /status.json
let heardAt = 0; // when it came, by the browser's clock
let allEvents = false;
let sampling = null; // an AbortController while the page asks for /top.json
let pointer = null; // where the reader points in a chart: 0 at its left edge, 1 at its right

// --- elements ---

function make(tag, className, ...children) {
  const element = document.createElement(tag);
  if (className) element.className = className;
  element.append(...children);
  return element;
}

// Children that have not changed stay. So a selection survives, and a screen reader does not repeat them.
function show(id, ...children) {
  const parent = $(id), fresh = [...make("div", "", ...children).childNodes];
  while (parent.childNodes.length > fresh.length) parent.lastChild.remove();
  fresh.forEach((child, i) => {
    const old = parent.childNodes[i];
    if (!old) parent.append(child);
    else if (!old.isEqualNode(child)) old.replaceWith(child);
  });
}

function note(text) { return text ? make("small", "faint", text) : ""; }

function bar(part, whole, className) {
  const fill = make("i");
  fill.style.width = `${whole > 0 ? Math.min(100, (100 * part) / whole).toFixed(1) : 0}%`;
  return make("div", `bar ${className || ""}`, fill);
}

// --- numbers and times ---

function count(n) { return n == null ? "–" : n.toLocaleString("en-US"); }

function plural(n, one) { return `${count(n)} ${one}${n === 1 ? "" : "s"}`; }

// Groups the digits of the counts in a sentence of the server.
function grouped(text) { return text.replace(/(?<= )\d{4,}(?= (keys|entries|partitions)\b)/g, (digits) => count(BigInt(digits))); }

function short(n) { return n.toLocaleString("en-US", { notation: "compact" }); }

function percent(permille) { return permille == null ? "–" : `${permille / 10} %`; }

function bytes(n) {
  if (n == null) return "–";
  const units = ["B", "KiB", "MiB", "GiB", "TiB", "PiB"];
  let unit = 0;
  for (; n >= 1024 && unit < units.length - 1; unit++) n /= 1024;
  return `${unit === 0 ? Math.round(n) : (Math.floor(n * 10) / 10).toFixed(1)} ${units[unit]}`;
}

function latency(us) {
  if (us == null) return "–";
  if (us < 1000) return `${us} µs`;
  return us < 1e6 ? `${Number((us / 1e3).toFixed(us < 1e4 ? 1 : 0))} ms` : `${Number((us / 1e6).toFixed(1))} s`;
}

function span(ms) {
  const s = Math.max(0, Math.floor(ms / 1000));
  if (s < 120) return `${s} s`;
  if (s < 7200) return `${Math.floor(s / 60)} min`;
  return s < 172800 ? `${Math.floor(s / 3600)} h` : `${Math.floor(s / 86400)} days`;
}

// A setting is not rounded: the largest unit that divides it.
function duration(s) {
  const [unit, size] = [["d", 86400], ["h", 3600], ["min", 60], ["s", 1]].find((pair) => s % pair[1] === 0);
  return `${s / size} ${unit}`;
}

// The time of day, with the date unless that is today's.
function moment(ms, nowMs) {
  const date = new Date(ms);
  if (Number.isNaN(date.getTime())) return "–";
  const [day, time] = date.toISOString().split("T");
  return new Date(nowMs).toISOString().startsWith(day) ? time.slice(0, 8) : `${day} ${time.slice(0, 5)}`;
}

// "CLUSTER REMOVE n3" as it is typed: torc cluster remove n3
function typed(command) {
  return "torc " + command.split(" ").map((word, i) => (i < 2 ? word.toLowerCase() : word)).join(" ");
}

// --- charts ---

const CHARTS = [
  { name: "Requests per second", format: count, scale: short,
    series: [["requests_per_s", "all", "first"], ["errors_per_s", "errors", "errors"]] },
  { name: "Read latency", format: latency, series: [["read_p99_us", "p99", "first"], ["read_p50_us", "p50", "second"]] },
  { name: "Write latency", format: latency, series: [["write_p99_us", "p99", "first"], ["write_p50_us", "p50", "second"]] },
  { name: "Reads from memory", format: percent, top: 1000, series: [["hit_permille", "", "first"]] },
];

// The smallest round number that is at least `most`, and whose half is round, too.
function roundUp(most) {
  const power = 10 ** Math.floor(Math.log10(Math.max(1, most)));
  return power * [2, 4, 6, 8, 10].find((factor) => factor * power >= most);
}

function path(className, steps) {
  const element = document.createElementNS("http://www.w3.org/2000/svg", "path");
  element.setAttribute("class", className);
  element.setAttribute("d", steps.join(" "));
  return element;
}

function label(className, side, at, text) {
  const element = make("span", className, text);
  element.style[side] = `${at}%`;
  return element;
}

// What all charts share. x runs from 0 to 100; `chosen` is the point whose values are printed.
function timeAxis(s) {
  const ages = s.recent.ms_ago, width = Math.min(CHART_MS_MAX, Math.max(CHART_MS_MIN, ...ages));
  const x = (age) => 100 - (100 * age) / width;
  const points = ages.map((age, i) => ({ i, x: x(age), ms: s.now_ms - age })).filter((point) => point.x >= 0);
  const step = width <= 90000 ? 30000 : 60000, ticks = [];
  for (let age = s.now_ms % step; age <= width; age += step)
    ticks.push({ x: x(age), text: new Date(s.now_ms - age).toISOString().slice(11, step < 60000 ? 19 : 16) });
  const distance = (point) => Math.abs(point.x - 100 * (pointer ?? 1));
  return { points, ticks, chosen: [...points].sort((a, b) => distance(a) - distance(b))[0] };
}

function chart(c, s, { points, ticks, chosen }) {
  const value = (field, point) => (point ? s.recent[field][point.i] : null);
  const top = c.top || roundUp(Math.max(0, ...c.series.flatMap(([field]) => points.map((point) => value(field, point)))) || 100);
  const pointed = pointer != null && chosen;
  // A null was not measured, and leaves a gap. "h0" draws a point without neighbours as a dot.
  const line = (field) => points.map((point, n) => (value(field, point) == null ? "" :
    `${value(field, points[n - 1]) == null ? "M" : "L"}${point.x.toFixed(2)},${(100 - (100 * value(field, point)) / top).toFixed(2)}h0`));
  const svg = document.createElementNS("http://www.w3.org/2000/svg", "svg");
  svg.setAttribute("viewBox", "0 0 100 100");
  svg.setAttribute("preserveAspectRatio", "none");
  svg.append(path("grid", ["M0,0H100 M0,50H100 M0,100H100", ...ticks.map((tick) => `M${tick.x.toFixed(2)},0V100`)]),
    ...c.series.filter(([field, , colour]) => colour !== "errors" || points.some((point) => value(field, point) > 0))
      .reverse().map(([field, , colour]) => path(colour, line(field))),
    pointed ? path("cursor", [`M${chosen.x.toFixed(2)},0V100`]) : "");
  const plot = make("div", "plot", svg,
    ...[0, 50, 100].map((y) => label("y", "top", y, y === 100 ? "0" : (c.scale || c.format)(top - (top * y) / 100))),
    ...ticks.filter((tick) => tick.x < 92).map((tick) => label("x", "left", tick.x.toFixed(2), tick.text)));
  plot.setAttribute("aria-hidden", "true");
  return make("div", "chart", make("h3", "", c.name, pointed ? ` at ${moment(chosen.ms, s.now_ms)}` : ""),
    make("div", "values", ...c.series.map(([field, name, colour]) =>
      make("span", colour, make("b", "", c.format(value(field, chosen))), " ", name && make("span", "faint", name)))), plot);
}

function drawCharts(s) {
  const axis = timeAxis(s);
  show("charts", ...CHARTS.map((c) => chart(c, s, axis)));
}

// --- sections ---

function drawTop(s) {
  const id = s.cluster ? s.cluster.cluster.slice(-16) : ""; // as the log has it
  show("cluster", s.cluster_name || (id ? `cluster ${id}` : s.standalone ? "standalone" : "in no cluster yet"));
  show("cluster-id", s.cluster_name ? `cluster ${id}` : !id && s.node.name ? `node ${s.node.name}` : "");
  $("cluster").title = id && !s.cluster_name ? "torc cluster set name NAME gives it a name" : "";
  show("seen", `${id ? `As ${s.node.name} sees it at` : "At"} ${moment(s.now_ms, s.now_ms)} UTC`);
}

// The tab's icon has the colour of the health, too.
function setHealth(state) {
  if (document.body.dataset.health === state) return;
  document.body.dataset.health = state;
  const colour = getComputedStyle($("word")).color;
  $("icon").href = "data:image/svg+xml," + encodeURIComponent(
    `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 16 16"><circle cx="8" cy="8" r="5.5" fill="none" stroke="${colour}" stroke-width="4"/></svg>`);
}

// Warnings lead where nothing else is wrong; else they follow the reasons, without their remedies.
function drawHealth(s) {
  const warnings = s.cluster ? s.cluster.warnings : [];
  const atRisk = s.health === "ok" && warnings.length > 0, state = atRisk ? "risk" : s.health;
  const reasons = [...s.reasons, ...warnings.map((w) => w.text)];
  const steps = [...(atRisk ? warnings.map((w) => ({ text: w.remedy, command: w.command })) : []), ...s.next];
  const stale = s.node.figures_ms_ago > 5000
    ? make("li", "", `This node's metrics are ${span(s.node.figures_ms_ago)} old: one of its threads is stalled.`) : "";
  setHealth(state);
  document.title = [WORDS[state], s.cluster_name, s.node.name, "Torc"].filter(Boolean).join(" – ");
  show("word", WORDS[state]);
  // The sentence names the impact before the reason. The headline begins with the reason.
  const [opening = "", impact] = /^((?:Not all|All) keys are served)(?::|, but) /.exec(s.says) ?? [];
  const rest = s.says.slice(opening.length);
  const headline = Math.max(0, reasons.findIndex((reason) => rest.toLowerCase().startsWith(`${reason.toLowerCase()}.`)));
  const end = reasons[headline]?.length;
  show("says", impact && end ? `${rest[0].toUpperCase()}${rest.slice(1, end)}. ${impact}${rest.slice(end)}` : s.says);
  show("reasons", ...reasons.filter((_, i) => i !== headline).map((reason) => make("li", "", `Also: ${reason}.`)), stale);
  // The text of the first step is in the sentence above, so its command stands right below it.
  show("next", ...steps.filter((step, i) => i > 0 || step.command).map((step) =>
    make("li", "", step === steps[0] ? "" : `Then ${step.text}${step.command ? ": " : "."}`,
      step.command ? make("code", "", typed(step.command)) : "",
      ...(step.text.includes("or remove it if")
        ? [" or, once a new node has joined in its place: ", make("code", "", typed(`${step.command.replace("REMOVE", "REPLACE")} NEW-NODE`))] : []))));
}

// A full keyspace refuses writes although its nodes are healthy, so it has a notice of its own.
function drawFull(keyspaces) {
  show("full", ...(keyspaces || []).filter((k) => k.full).map((k) =>
    make("li", "", make("strong", "", `Keyspace ${k.name} is full.`), ` Writes that add data are refused above ${bytes(k.maxsize)}. `,
      `Delete keys${k.policy === "noeviction" ? "" : " that have no TTL"}, or raise the limit: `,
      make("code", "", `torc keyspace alter ${k.name} maxsize SIZE`))));
}

function gauge(name, value, more, drawing) {
  return make("div", "", make("div", "faint", name), make("b", "", value), " ", make("span", "faint", more), drawing || "");
}

function drawNode(s) {
  const n = s.node, used = n.disk_log_bytes + n.disk_cold_bytes + n.disk_snapshot_bytes, free = n.disk_free_bytes;
  show("node", [n.name, `port ${n.port}`, `up ${span(n.uptime_s * 1000)}`, `version ${n.build}`].filter(Boolean).join(" · "));
  const memory = n.maxmemory || n.memory_bytes_max;
  drawCharts(s);
  show("gauges",
    gauge("Requests in all", count(n.requests), `with ${plural(n.errors, "error")}`),
    gauge("Clients", count(n.clients), "connected"),
    gauge("Memory", bytes(n.memory_bytes), `${n.maxmemory ? "maxmemory" : "of"} ${bytes(memory)}`, bar(n.memory_bytes, memory)),
    used + free === 0 ? gauge("Disk", "–", "not used")
      : gauge("Disk", bytes(used), `${bytes(free)} free`, bar(used, used + free, free < used / 4 ? "tight" : "")));
}

function stateOf(m) {
  const notes = [];
  if (m.state !== "active") notes.push(m.state);
  notes.push(m.reach);
  if (m.draining) notes.push("draining");
  if (m.slow) notes.push("slow");
  if (m.disk_short) notes.push("disk full");
  if (m.disk_hung) notes.push("disk does not answer");
  if (m.unwritable) notes.push("store damaged");
  if (m.parted) notes.push("no link");
  const bad = m.reach === "dead" || m.disk_short || m.disk_hung || m.unwritable || m.parted;
  return make("span", `pill ${bad ? "down" : notes.join() !== "alive" ? "care" : ""}`, notes.join(", "));
}

function since(absence, nowMs) {
  if (!absence) return "";
  return make("small", "since", `unreachable for ${absence.or_earlier ? "at least " : ""}${span(nowMs - absence.since_ms)}, `,
    `since ${moment(absence.since_ms, nowMs)} UTC${absence.or_earlier ? " or earlier" : ""}`);
}

function drawMembers(s) {
  const members = s.cluster.members, heads = [...document.querySelectorAll(".members th.number")];
  const alive = members.filter((m) => m.reach === "alive").length;
  show("members-text", `${alive} of ${members.length} alive`);
  show("members", ...members.map((m) => {
    const load = m.reach === "alive" ? m : {}; // what an unreachable member reported is outdated
    const numbers = [count(load.requests_per_s), latency(load.read_p99_us), latency(load.write_p99_us), count(m.leads),
      count(m.replicas), bytes(m.bytes), bytes(load.disk_used_bytes), bytes(load.disk_free_bytes)];
    return make("tr", m.reach === "alive" ? "" : "away",
      make("td", "", make("strong", "", m.name), " ",
        note([m.address, m.zone && `zone ${m.zone}`, m.myself && "this node"].filter(Boolean).join(" · "))),
      make("td", "", stateOf(m), " ", since(s.unreachable.find((absence) => absence.name === m.name), s.now_ms)),
      ...numbers.map((text, i) => {
        const cell = make("td", "number", text);
        cell.dataset.of = heads[i].textContent; // a narrow window has no head row
        return cell;
      }));
  }));
}

function drawPartitions(p) {
  const unserved = p.without_majority + p.without_leader + p.unreached + (p.count - p.placed);
  const served = p.count - unserved;
  const fewer = Math.min(Math.max(0, p.under_replicated - p.without_majority), served);
  const lacking = Math.min(p.lacking, served - fewer);
  const moving = Math.min(p.moving, served - fewer - lacking);
  const parts = [["ok", served - fewer - lacking - moving, "with all replicas"], ["moving", moving, "moving"],
    ["fewer", lacking, "with a replica that lacks writes"], ["fewer", fewer, "with fewer live replicas"],
    ["unserved", unserved, "not served"]].filter((part) => part[1] > 0);
  const each = (p.replicas_least === p.replicas_most ? "" : `${p.replicas_least} to `) + plural(p.replicas_most, "replica");
  show("partitions-text", `${p.count}, each with ${each}`);
  $("partitions").setAttribute("aria-label", parts.map((part) => `${part[1]} ${part[2]}`).join(", "));
  show("partitions", ...parts.map(([className, n]) => {
    const piece = make("i", className);
    piece.style.flexGrow = n;
    return piece;
  }));
  show("partitions-legend", ...parts.map(([className, n, text]) =>
    make("li", "", make("i", className), `${n} ${text}`)));
}

function drawMoves(m) {
  show("moves-text", `${m.under_way} under way, ${m.to_come} to come`);
  show("moves", ...m.moves.slice(0, MOVES_SHOWN).map((move) => {
    const known = move.bytes_total > 0, from = move.from.join(", "), to = move.to.join(", ");
    const how = move.waits_for ? `waits: ${move.waits_for}`
      : known ? `${bytes(move.bytes_sent)} of ${bytes(move.bytes_total)}, ${bytes(move.bytes_per_s)}/s` : move.stage;
    return make("li", "", `Partition ${move.partition}${from ? ` from ${from}` : ""}${to ? ` to ${to}` : ""} `,
      make("span", "faint", how), known ? bar(move.bytes_sent, move.bytes_total) : "");
  }));
}

function keyspaceRow(k) {
  const about = k.estimated ? "≈" : "";
  const options = [k.db != null && `DB ${k.db}`, k.ttl > 0 && `TTL ${duration(k.ttl)}`, k.home != null && `only in partition ${k.home}`,
    k.history > 0 && `history ${duration(k.history)}`, k.read != null && `read ${k.read}, write ${k.write}`, k.siblings > 0 && "siblings",
    k.atomic > 0 && "atomic", k.policy, k.evicted_keys > 0 && `${count(k.evicted_keys)} evicted`,
    k.hits + k.misses > 0 && `${percent(Math.floor((1000 * k.hits) / (k.hits + k.misses)))} hits here`,
    k.refused_writes > 0 && `${plural(k.refused_writes, "write")} refused here`].filter(Boolean);
  const size = k.size ?? k.bytes, tight = k.policy === "noeviction" && size >= 0.9 * k.maxsize; // a cache is meant to be full
  const limit = k.maxsize > 0 ? [make("div", "faint", `of ${bytes(k.maxsize)}`, bar(size, k.maxsize, tight ? "tight" : ""))] : [];
  return make("tr", "", make("td", "", make("strong", "", k.name), " ", note(options.join(" · "))), make("td", "", k.mode),
    make("td", "number", count(k.replicas)), make("td", "number", about + count(k.keys)),
    make("td", "number", (k.size != null ? "" : about) + bytes(size), ...limit));
}

// Databases 1 to 15 always exist, and most are never used. A home is a sign of use unless most have one, as with redis-mode standalone.
function drawKeyspaces(all) {
  const spare = (all || []).filter((k) => /^([1-9]|1[0-5])$/.test(k.name));
  const fewHomes = 2 * spare.filter((k) => k.home != null).length < spare.length;
  const shown = (all || []).filter((k) => !spare.includes(k) || k.keys > 0 || k.ttl > 0 || k.history > 0 || k.maxsize > 0
    || (fewHomes && k.home != null))
    .sort((a, b) => a.name.localeCompare(b.name, "en", { numeric: true }));
  $("keyspaces-table").hidden = shown.length === 0;
  show("keyspaces", ...shown.map(keyspaceRow));
  show("keyspaces-note", !all ? "To see them, this user needs permission to run KEYSPACE LIST and KEYSPACE INFO."
    : all.length === 0 ? "They are not known yet."
      : [shown.length < all.length ? `Not shown: ${plural(all.length - shown.length, "empty database")}.` : "",
        shown.some((k) => k.estimated) ? "≈ marks an estimate." : ""].join(" ").trim());
}

function drawEvents(s) {
  show("events", ...s.events.slice(0, allEvents ? undefined : EVENTS_SHOWN).map((e) =>
    make("li", e.kind, make("i"), make("span", "faint", moment(e.at_ms, s.now_ms)), make("span", "what", grouped(e.text)),
      make("span", "faint ago", `${span(s.now_ms - e.at_ms)} ago`))));
  $("events-more").hidden = s.events.length <= EVENTS_SHOWN;
  $("events-more").setAttribute("aria-expanded", allEvents);
  show("events-more", allEvents ? "Show fewer" : `Show all ${s.events.length}`);
}

function drawFacts({ backup, tls, cluster }) {
  const facts = [["Last backup", backup.says.replace(/(\d) (?=\d{3} )/g, "$1,"), backup.failed || backup.verify_failed],
    ["Points in time", backup.points_say, backup.archive_stopped],
    ["Certificate", tls.certificate_says, tls.certificate_soon], ["Links without TLS", tls.plain_says],
    ["Redis mode", cluster?.redis_mode_says], ["Leaders", cluster?.leaders_say], ["Spreading", cluster?.spreading_says],
    ...(cluster?.recovery ?? []).slice(0, RECOVERY_SHOWN).map((note, i) => [i ? "" : "Recovery", grouped(note.text)]),
    ["Different builds", cluster?.builds_say], ["Conflicts", cluster?.conflicts_say, true]];
  show("facts", ...facts.filter((fact) => fact[1]).flatMap(([name, text, bad]) => [make("dt", "", name), make("dd", bad ? "bad" : "", text)]));
}

function draw(s) {
  drawTop(s);
  drawHealth(s);
  drawFull(s.keyspaces);
  $("members-part").hidden = !s.cluster;
  $("moves-part").hidden = !s.cluster || s.moves.under_way + s.moves.to_come === 0;
  if (s.cluster) {
    drawMembers(s);
    drawPartitions(s.cluster.partitions);
    drawMoves(s.moves);
  }
  drawKeyspaces(s.keyspaces);
  drawEvents(s);
  drawNode(s);
  drawFacts(s);
  $("main").hidden = false;
}

function lost(word, why) {
  setHealth("lost");
  document.title = `${word} – Torc`;
  show("word", word);
  show("says", why);
  show("next");
  show("reasons", heardAt ? make("li", "", `The values below are ${span(Date.now() - heardAt)} old.`) : "");
}

// --- hot keys and slow commands ---

// Any bytes, which JSON has as a string or as {base64}. Invisible characters and binary bytes become \xNN.
function printable(value) {
  const hex = (byte) => `\\x${byte.toString(16).padStart(2, "0")}`;
  const escaped = (text) => text.replace(/["\\]/g, "\\$&");
  if (typeof value !== "string") return escaped(atob(value.base64)).replace(/[^ -~]/g, (c) => hex(c.charCodeAt(0)));
  return escaped(value).replace(/(?! )[\p{C}\p{Z}\p{DI}]/gu, (c) => Array.from(new TextEncoder().encode(c), hex).join(""));
}

function keyName(row) { return row.key == null ? "" : make("code", "", `"${printable(row.key)}"${row.key_cut ? "…" : ""}`); }

function clientOf(row) { return [printable(row.name), printable(row.client), row.node && `on ${row.node}`].filter(Boolean).join(" "); }

function showRows(id, rows, none) {
  const empty = Object.assign(make("td", "faint", none), { colSpan: 3 });
  show(id, ...(rows.length > 0 ? rows : [[empty]]).map((cells) => make("tr", "", ...cells)));
}

// `top` is the reply of TOP, or null.
function drawHot(top, error = "") {
  $("hot").hidden = !top;
  show("hot-toggle", sampling ? "Stop sampling" : "Start sampling");
  show("hot-error", error || (top?.nodes ?? []).filter((n) => n.state !== "ok").map((n) => `Node ${n.node} is not counted: ${n.state}.`).join(" "));
  if (!top) {
    show("hot-text", sampling ? "Waiting for samples." : "Requests are sampled only while someone watches.");
    return;
  }
  const ms = Math.max(...top.nodes.map((n) => n.sampled_ms)), total = top.nodes.reduce((sum, n) => sum + n.per_s, 0);
  show("hot-text", ms < 1000 ? "Sampling has begun." : `About ${plural(total, "request")} per second in the last ${span(ms)}.`,
    " Only keys that this user may read are shown.");
  showRows("hot-keys", top.keys.map((k) => [
    make("td", "", keyName(k), note(`keyspace ${k.keyspace} · ${count(k.client_per_s)}/s from ${clientOf(k)}`)),
    make("td", "number", count(k.per_s), bar(k.per_s, top.keys[0].per_s)), make("td", "number", count(k.writes_per_s))]), "None so far.");
  showRows("hot-slow", top.slow.map((c) => [
    make("td", "", make("strong", "", printable(c.command).replace("|", " ").toUpperCase()), " ", keyName(c), note(clientOf(c))),
    make("td", "number", latency(c.took_us)), make("td", "number faint", `${span(c.age_s * 1000)} ago`)]), "None in the last five minutes.");
}

// --- asking ---

// A hidden tab does not ask, so the nodes stop sampling. There is no timeout, since the browser may be asking for a password.
async function sample(signal) {
  for (; !signal.aborted; await new Promise((wake) => setTimeout(wake, EVERY_MS))) {
    if (document.hidden) continue;
    try {
      const reply = await fetch("/top.json", { signal, headers: { "Torc-Request": "top" } });
      if (reply.ok) drawHot(await reply.json());
      else if (reply.status >= 500) drawHot(null, await reply.text());
      else setSampling(false, await reply.text());
    } catch (error) {
      if (signal.aborted) return;
      console.warn(error);
      drawHot(null, "This node does not answer.");
    }
  }
}

function setSampling(on, error) {
  sampling?.abort();
  sampling = on ? new AbortController() : null;
  drawHot(null, error);
  if (on) sample(sampling.signal);
}

async function look() {
  try {
    const reply = await fetch("/status.json", { signal: AbortSignal.timeout(5000) });
    if (reply.ok) {
      last = await reply.json();
      heardAt = Date.now();
      draw(last);
    } else {
      lost("Refused", await reply.text());
    }
  } catch (error) {
    console.warn(error);
    lost("No answer", "This node does not answer. Next: check whether it is running, or open the page of another node.");
  }
  setTimeout(look, EVERY_MS);
}

function point(event) {
  const box = event.type === "pointermove" ? event.target.closest(".plot")?.getBoundingClientRect() : null;
  pointer = box ? (event.clientX - box.left) / box.width : null;
  drawCharts(last);
}

$("charts").addEventListener("pointermove", point);
$("charts").addEventListener("pointerleave", point);
$("events-more").addEventListener("click", () => {
  allEvents = !allEvents;
  drawEvents(last);
});
$("hot-toggle").addEventListener("click", () => setSampling(!sampling));
drawHot(null);
look();
