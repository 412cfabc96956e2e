// Polls status.json and renders it. Text reaches the page only as text nodes: the Content-Security-Policy
// makes every API that parses markup throw.
"use strict";

const POLL_MS = 1000, TIMEOUT_MS = 4000, STALL_MS = 2000, NONE = "–";
const byId = (id) => document.getElementById(id);

// --- DOM ---

function fill(node, attributes, children) {
  for (const [name, value] of Object.entries(attributes)) node.setAttribute(name, value);
  node.append(...children.filter((child) => child !== null));
  return node;
}
const html = (tag, attributes, ...children) => fill(document.createElement(tag), attributes, children);
const svg = (tag, attributes, ...children) =>
  fill(document.createElementNS("http://www.w3.org/2000/svg", tag), attributes, children);

// Replaces only the nodes that differ, so that selections and the focus survive an update.
function patch(parent, children) {
  const wanted = children.map((child) => (typeof child === "string" ? new Text(child) : child));
  while (parent.childNodes.length > wanted.length) parent.lastChild.remove();
  wanted.forEach((child, i) => {
    const old = parent.childNodes[i];
    if (!old) parent.append(child);
    else if (old.cloneNode().isEqualNode(child.cloneNode())) patch(old, [...child.childNodes]);
    else old.replaceWith(child);
  });
}

// --- formats ---

function scaled(value, base, units) {
  let unit = 0;
  for (; value >= 999.5 && unit < units.length - 1; unit++) value /= base;
  return Number(value.toPrecision(3)) + units[unit];
}
const count = (value) => scaled(value, 1000, ["", "k", "M", "G"]);
const bytes = (value) => scaled(value, 1024, [" B", " KiB", " MiB", " GiB", " TiB"]);
const micros = (value) => scaled(value, 1000, [" µs", " ms", " s"]);
const integer = (value) => value.toLocaleString("en-US");
const isWitness = (nodeOrMember) => nodeOrMember.node_role === "witness";
const capitalized = (text) => text.charAt(0).toUpperCase() + text.slice(1);

function duration(ms) {
  const seconds = Math.max(0, Math.floor(ms / 1000));
  const minutes = Math.floor(seconds / 60), hours = Math.floor(minutes / 60);
  if (seconds < 60) return `${seconds} s`;
  if (minutes < 60) return `${minutes} min`;
  return hours < 48 ? `${hours} h ${minutes % 60} min` : `${Math.floor(hours / 24)} days`;
}

// --- health ---

const LEVELS = { ok: "Healthy", starting: "Starting", warning: "Degraded", critical: "Critical" };
const CONDITIONS = {
  up: ["ok", "Up"],
  lagging: ["warning", "Lagging"],
  "not-serving": ["warning", "Not serving"],
  failed: ["critical", "Failed"],
  unreachable: ["critical", "Unreachable"],
  forgotten: ["warning", "Forgotten"],
  degraded: ["warning", "Degraded"],
  full: ["critical", "Full"],
  unknown: ["", "Unknown"],
};

function adviceOf({ advice, manual }) {
  const sentence = advice && `${capitalized(advice)}.`;
  return manual ? [`${sentence} See `, html("code", {}, `docs/${manual}`), "."] : [sentence];
}

function commandOf({ command, command_purpose }) {
  return command ? [`${command_purpose}: `, html("code", {}, command)] : [];
}

function renderFinding(finding) {
  return html("p", {}, html("b", {}, `${finding.text}. `), ...adviceOf(finding), " ", ...commandOf(finding));
}

function renderHealth(health, label = LEVELS[health.level]) {
  const { level, summary, command, removal = "", findings = [] } = health;
  byId("health").className = `card ${level}`;
  patch(byId("level"), [label]);
  patch(byId("summary"), [capitalized(summary.replace(/^Healthy: /, ""))]);
  patch(byId("advice"), adviceOf(health));
  patch(byId("command"), commandOf(health));
  patch(byId("findings"), findings.slice(1).map(renderFinding));
  byId("findings").hidden = findings.length < 2;
  byId("command").hidden = !command;
  patch(byId("removal"), [removal]);
  byId("removal").hidden = !removal;
  const color = getComputedStyle(byId("level")).color;
  const icon = "data:image/svg+xml," + encodeURIComponent(
    `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 2 2"><circle cx="1" cy="1" r=".8" fill="${color}"/></svg>`);
  if (byId("icon").href !== icon) byId("icon").href = icon;
  document.title = `${label} · Hamok`;
}

function renderProgress(node) {
  byId("progress").hidden = node.loading_total_bytes === 0;
  if (byId("progress").hidden) return;
  const percent = Math.min(100, Math.floor((100 * node.loaded_bytes) / node.loading_total_bytes));
  const bar = html("div", {});
  bar.style.width = `${percent}%`;
  byId("progress").replaceChildren(html("div", { class: "meter" }, bar),
    html("small", {}, `${percent} % · ${bytes(node.loaded_bytes)} of ${bytes(node.loading_total_bytes)}`));
}

const CATCH_UP_PHASES = {
  transfer: "receiving the snapshot", verify: "verifying the snapshot", load: "loading the snapshot",
  log: "receiving the Raft log",
};

function catchUpRow({ id, phase, done_bytes, total_bytes, eta_seconds, slows_writes }, members) {
  const percent = total_bytes ? Math.floor((100 * done_bytes) / total_bytes) : 0;
  const bar = html("div", {});
  bar.style.width = `${percent}%`;
  const facts = [`Node ${members.find((member) => member.id === id)?.name ?? id}: ${CATCH_UP_PHASES[phase]}`];
  if (total_bytes) facts.push(`${percent} %`, `${bytes(done_bytes)} of ${bytes(total_bytes)}`);
  if (eta_seconds) facts.push(`about ${duration(1000 * eta_seconds)} left`);
  if (slows_writes) facts.push("writes are slowed down");
  return html("div", {}, html("div", { class: "meter" }, bar), html("small", {}, facts.join(" · ")));
}

function renderCatchUps({ node, members, catch_ups }) {
  byId("catch-ups").hidden = catch_ups.length === 0;
  byId("catch-ups").replaceChildren(...catch_ups.map((catchUp) => catchUpRow(catchUp, members)));
  if (catch_ups.some(({ id }) => id === node.id)) byId("progress").hidden = true; // it would show the same load
}

// The members on a circle, with lines from the leader or, without one, from this node.
function renderTopology({ node, members }) {
  const radius = members.length === 1 ? 0 : 46, size = Math.min(17, 120 / members.length);
  const points = members.map((member, i) => {
    const angle = (2 * Math.PI * i) / members.length, y = members.length === 3 ? 76 : 65;
    return { member, x: 75 + 1.1 * radius * Math.sin(angle), y: y - radius * Math.cos(angle) };
  });
  const hub = points.find(({ member }) => member.id === (node.leader || node.id));
  const tone = (member) => CONDITIONS[member.condition][0];
  patch(byId("topology"), [
    ...points.filter((point) => hub && point !== hub).map(({ member, x, y }) =>
      svg("line", { class: tone(member), x1: hub.x, y1: hub.y, x2: x, y2: y })),
    ...points.map(({ member, x, y }) => svg("g", { class: `${tone(member)} ${member.role} ${member.node_role}` },
      svg("circle", { cx: x, cy: y, r: size }), svg("text", { x, y: y + 4.5 }, `${member.id}`))),
  ]);
}

// --- figures, members and elections ---

const exact = (value) => (value < 1e7 ? integer(value) : count(value));

const dataFigures = (node) => [
  ["Keys", node.keys < 1e6 ? integer(node.keys) : count(node.keys)],
  ["Clients", integer(node.clients), html("small", { id: "blocked" }, `${integer(node.blocked_clients)} blocked`)],
];

function witnessFigures({ snapshot_index, wanted_index, snapshot_source, scrubs, scrub_errors }) {
  const fetching = snapshot_source ? `next from node ${snapshot_source}` : "next has no source";
  return [
    ["Snapshot index", snapshot_index ? exact(snapshot_index) : NONE,
      wanted_index ? html("small", {}, fetching) : null],
    ["Scrubs", integer(scrubs),
      html("small", {}, `${integer(scrub_errors)} ${scrub_errors === 1 ? "error" : "errors"}`)],
  ];
}

function renderFigures({ node, witness }) {
  const figures = [
    ...(witness ? witnessFigures(witness) : dataFigures(node)),
    ["Term", integer(node.term)],
    node.restorable_since ? ["History", duration(node.time_ms - 1000 * node.restorable_since)]
      : ["Commit index", exact(node.commit_index)],
    witness ? ["Snapshots fetched", integer(node.saves)]
      : ["Last save", node.has_saved ? `${duration(node.time_ms - 1000 * node.last_save_time)} ago` : NONE],
    ["Uptime", duration(node.uptime_ms)],
  ];
  patch(byId("figures"), figures.map(([name, ...value]) =>
    html("div", {}, html("dt", {}, name), html("dd", {}, ...value))));
}

const withPort = (host, port) => `${host.includes(":") ? `[${host}]` : host}:${port}`;

const DISKS = { ok: "OK", full: "Full", stalled: "Stalled" };

function diskCell({ disk, disk_wait_ms }) {
  const text = disk_wait_ms ? `${DISKS[disk]} for ${duration(disk_wait_ms)}` : DISKS[disk];
  return html("td", { class: `number disk ${text ? `disk-${disk}` : "muted unknown"}`, "data-label": "Disk" },
    text || NONE);
}

const MEMORY_NOTES = { low: " · almost full", full: " · full" };

function memoryCell({ memory, memory_bytes, memory_limit_bytes }) {
  return html("td", { class: `number ${memory ? `memory-${memory}` : "muted"}`, "data-label": "Memory" },
    memory ? `${bytes(memory_bytes)} of ${bytes(memory_limit_bytes)}${MEMORY_NOTES[memory] ?? ""}` : "unknown");
}

function roleName(member) {
  if (isWitness(member)) return member.role === "learner" ? "Witness (learner)" : "Witness";
  return member.condition === "unreachable" && member.role === "follower" ? "Voter" : capitalized(member.role);
}

function memberRow(member, node) {
  const [tone, condition] = CONDITIONS[member.condition];
  const isSelf = member.id === node.id, isDown = member.condition === "unreachable";
  const hasPage = !isSelf && !isDown && member.http_port && /^[\w.:-]+$/.test(member.host);
  const name = html("b", {}, `Node ${member.id}`);
  const cell = (label, text) => html("td",
    { class: `number ${label.toLowerCase()} ${text ? "" : "muted unknown"}`, "data-label": label }, text || NONE);
  let lag = "";
  if (member.role !== "leader" && member.lag_entries !== undefined) {
    lag = `${integer(member.lag_entries)} ${member.lag_entries === 1 ? "entry" : "entries"}`;
    if (member.lag_ms >= 1000) lag += ` · ${duration(member.lag_ms)}`;
  }
  return html("tr", {},
    html("td", {}, hasPage ? html("a", { href: `http://${withPort(member.host, member.http_port)}/` }, name) : name,
      html("code", {}, withPort(member.host, member.port)),
      isSelf ? html("small", { class: "tag" }, "this node") : null),
    html("td", {}, html("span", { class: `pill ${tone}` },
      isWitness(member) && member.condition === "not-serving" ? "Not ready" : condition),
      isDown && member.silent_ms ? html("small", {}, `for ${duration(member.silent_ms)}`) : null),
    html("td", { class: member.role }, roleName(member)),
    memoryCell(member),
    node.memory_only ? cell("Disk", "Memory only") : diskCell(member),
    cell("Lag", lag),
    cell("RTT", member.round_trip_us && !isDown ? micros(member.round_trip_us) : ""),
    cell("Version", member.version));
}

function renderMembers({ node, members }) {
  const empty = html("tr", {}, html("td", { class: "muted", colspan: 8 }, "This node is not a member yet."));
  byId("members").parentNode.className = node.role === "leader" ? "" : "follower"; // only the leader has round trips
  patch(byId("members"), members.length ? members.map((member) => memberRow(member, node)) : [empty]);
}

function renderRedisLinks({ node, source }) {
  const rows = [];
  if (source) {
    const tone = source.link_up ? "ok" : { stopped: "critical", loading: "starting" }[source.state] ?? "warning";
    const state = source.state === "streaming" && !source.link_up ? "reconnecting" : source.state;
    rows.push(html("li", {}, html("span", {}, "Source"), html("code", {}, withPort(source.host, source.port)),
      html("span", { class: `pill ${tone}` }, capitalized(state)),
      html("span", { class: "muted" }, "lag_bytes" in source ? `${bytes(source.lag_bytes)} behind` : "")));
  }
  if (node.redis_replicas)
    rows.push(html("li", {}, html("span", {}, `Redis replicas connected to this node: ${node.redis_replicas}`)));
  byId("redis").hidden = rows.length === 0;
  patch(byId("links"), rows);
}

const describeCause = (cause) => capitalized(cause.replace(/^it /, "this node ").replace(/^its /, "this node's "));

function renderElections({ node, elections }) {
  const rows = elections.map((election) => html("li", {},
    html("time", { class: "muted", title: new Date(election.time_ms).toLocaleString() },
      `${duration(node.time_ms - election.time_ms)} ago`),
    html("span", {}, `Node ${election.leader} elected in term ${election.term}`),
    html("span", { class: "muted" }, describeCause(election.cause || "first leader seen after start-up")),
    html("span", { class: "muted" }, election.leaderless_ms ? `took ${micros(1000 * election.leaderless_ms)}` : "")));
  patch(byId("elections"), rows.length ? rows : [html("li", {}, html("span", { class: "muted" }, "None yet."))]);
}

// --- slow commands ---

function renderSlowCommands({ node, slow_commands: commands }) {
  const cell = (label, text) => html("td", { class: "number", "data-label": label }, text);
  byId("slow").hidden = commands.length === 0;
  patch(byId("slow-commands"), commands.map((command) => html("tr", {},
    html("td", {}, html("b", {}, command.name.replace("|", " ").toUpperCase())),
    cell("Longest", micros(command.longest_us)),
    cell("Slow calls", integer(command.count)),
    cell("Last", `${duration(node.time_ms - command.time_ms)} ago`))));
}

// --- shards and migrations ---

const SLOTS = 16384;
const MIGRATION_TONES = { waiting: "starting", running: "starting", success: "ok", failed: "critical" };
const shardName = (id) => id.slice(0, 8);

const CATALOG_NOTES = { apart: "separate users and settings", behind: "users or settings are behind" };
const REBALANCE_STATES = {
  running: ["starting", "Running"], waiting: ["warning", "Waiting"], done: ["ok", "Done"],
  uneven: ["warning", "Done, but uneven"], failed: ["critical", "Failed"], cancelled: ["warning", "Cancelled"],
};
const percentOf = (part, whole) => `${whole ? Math.round((100 * part) / whole) : 0} %`;

function shardNotes({ figures, catalog }) {
  const notes = [CATALOG_NOTES[catalog]];
  if (figures === "stale") notes.push("last known figures");
  if (figures === "none") notes.push("no figures yet");
  return notes.filter(Boolean).map((note) => html("small", { class: "note" }, note));
}

function describeJob({ job, open_jobs, last_job_failed }) {
  if (!job) return last_job_failed ? "Last one failed" : "";
  const waiting = open_jobs > 1 ? ` · ${open_jobs - 1} more` : "";
  return `To ${shardName(job.target)} · ${percentOf(job.moved_slots, job.slots)}${waiting}`;
}

// The first shard is this node's.
function shardRow(shard, index, cluster) {
  const [tone, condition] = cluster.is_joining ? ["starting", "Joining"] : CONDITIONS[shard.condition];
  const cell = (label, text, more = "") => html("td",
    { class: `number ${text ? more : "muted unknown"}`, "data-label": label }, text || NONE);
  const reported = (label, format) =>
    cell(label, shard.figures === "none" ? "" : format(), shard.figures === "stale" ? "outdated" : "");
  return html("tr", {},
    html("td", {}, html("b", { title: shard.id }, shardName(shard.id)),
      index === 0 ? html("small", { class: "tag" }, "this shard") : null,
      shard.host ? html("code", { class: "note" }, withPort(shard.host, shard.port)) : null),
    html("td", {}, html("span", { class: `pill ${tone}` }, condition),
      ...(cluster.is_joining ? [] : shardNotes(shard))),
    cell("Nodes", shard.figures === "current" ? `${shard.voters_up} of ${shard.voters} up` : integer(shard.nodes)),
    cell("Slots", `${integer(shard.slots)} · ${percentOf(shard.slots, SLOTS)}`),
    reported("Keys", () => count(shard.keys)),
    reported("Data", () => bytes(shard.data_bytes)),
    reported("Memory", () => `${bytes(shard.memory_bytes)} of ${bytes(shard.memory_limit_bytes)}`),
    reported("Migration", () => describeJob(shard)));
}

function clusterRows(cluster, node) {
  const row = (name, ...parts) => html("li", {}, html("span", {}, name), ...parts);
  const pill = (tone, text) => html("span", { class: `pill ${tone}` }, text);
  const muted = (text) => html("span", { class: "muted" }, text);
  const cut = (name, id, time) => row(name, html("code", {}, id), muted(`${duration(node.time_ms - 1000 * time)} ago`));
  const rows = [], rebalance = REBALANCE_STATES[cluster.rebalance];
  if (cluster.vacant_slots) rows.push(row("Vacant slots", pill("critical", integer(cluster.vacant_slots))));
  if (cluster.claimed_slots)
    rows.push(row("Claimed slots", pill("starting", integer(cluster.claimed_slots)), muted("not received yet")));
  if (rebalance)
    rows.push(row("Rebalance", pill(...rebalance),
      cluster.draining_shards ? muted(`shards to drain: ${cluster.draining_shards}`) : null,
      ["waiting", "uneven", "failed"].includes(cluster.rebalance) ? muted("see CLUSTER REBALANCE STATUS") : null));
  rows.push(cluster.backup_time ? cut("Last backup", cluster.backup_id, cluster.backup_time)
    : row("Last backup", muted("none with CLUSTER BACKUP")));
  if (cluster.restore_point_id !== cluster.backup_id)
    rows.push(cut("Last restore point", cluster.restore_point_id, cluster.restore_point_time));
  return rows;
}

function migrationRow(job, node) {
  const tone = MIGRATION_TONES[job.state] ?? "warning";
  return html("li", {},
    html("span", {}, html("span", { class: `pill ${tone}` }, capitalized(job.state))),
    html("span", { title: job.name }, `To shard ${shardName(job.target)}`),
    html("span", { class: "muted" },
      `${integer(job.moved_slots)} of ${integer(job.slots)} slots · ${count(job.moved_keys)} keys`),
    html("time", { class: "muted" }, `${duration(node.time_ms - job.time_ms)} ago`));
}

function renderShards({ node, cluster, shards = [], migrations = [] }) {
  byId("sharding").hidden = shards.length === 0;
  byId("moving").hidden = migrations.length === 0;
  patch(byId("shards"), shards.map((shard, index) => shardRow(shard, index, cluster)));
  patch(byId("cluster"), cluster ? clusterRows(cluster, node) : []);
  patch(byId("migrations"), migrations.map((job) => migrationRow(job, node)));
}

// --- search indexes ---

function searchCondition({ disabled, out_of_memory, graphs_crashed, scanning }) {
  if (disabled) return ["critical", `${integer(disabled)} disabled`];
  if (out_of_memory) return ["critical", `${integer(out_of_memory)} out of memory`];
  if (graphs_crashed) return ["warning", "Vector graphs disabled"];
  return scanning ? ["starting", `Building ${integer(scanning)}`] : ["ok", "Ready"];
}

function renderSearch({ search }) {
  byId("search").hidden = !search;
  if (!search) return;
  const [tone, condition] = searchCondition(search);
  const waiting = search.waiting_clients ? ` · ${integer(search.waiting_clients)} waiting` : "";
  const unlinked = search.unlinked_vectors ? ` · ${count(search.unlinked_vectors)} vectors to link` : "";
  const cell = (label, text) => html("td", { class: "number", "data-label": label }, text);
  patch(byId("indexes"), [html("tr", {},
    html("td", {}, html("b", {}, `${integer(search.indexes)} ${search.indexes === 1 ? "index" : "indexes"}`)),
    html("td", {}, html("span", { class: `pill ${tone}` }, condition)),
    cell("Documents", exact(search.documents)),
    cell("Backlog", `${count(search.backlog_keys)} keys${waiting}${unlinked}`),
    cell("Memory", bytes(search.memory_bytes)))]);
}

// --- charts ---

const WIDTH = 1000, HEIGHT = 100;
const CHARTS = [
  {
    title: "Throughput", format: count, note: () => "per second",
    series: [["commands_per_second", "Commands on this node"], ["writes_per_second", "Cluster writes"]],
  },
  {
    title: "Latency", format: micros, isLogarithmic: true, note: () => "on this node · log scale",
    series: [["write_p99_us", "Write p99"], ["write_p50_us", "Write p50"], ["fsync_p99_us", "Fsync p99"]],
  },
  {
    title: "Memory", format: bytes, isBinary: true,
    note: (node) => `${bytes(node.free_memory_bytes)} free · ${node.maxmemory_bytes
      ? `maxmemory ${bytes(node.maxmemory_bytes)}` : `${bytes(node.system_memory_bytes)} total`}`,
    series: [["memory_bytes", "Allocated"], ["rss_bytes", "Resident"]],
  },
  {
    title: "Disk", format: bytes, isBinary: true,
    note: (node) => (node.disk_size_bytes ? `${bytes(node.disk_free_bytes)} free of ${bytes(node.disk_size_bytes)}`
      : node.memory_only ? "not used: raft-log no" : ""),
    series: [["log_bytes", "Raft log"], ["snapshot_bytes", "Snapshot"]],
  },
];
// A witness runs no commands and has no maxmemory.
const WITNESS_CHARTS = [
  { ...CHARTS[1], series: [["fsync_p99_us", "Fsync p99"]] },
  { ...CHARTS[2], note: (node) => `${bytes(node.system_memory_bytes)} total` },
  CHARTS[3],
];

// An axis has three labels from the top down, and maps a value to a height from 0 to 1.
function linearAxis(chart, values) {
  const highest = Math.max(...values);
  const unit = chart.isBinary ? 1024 ** Math.floor(Math.log2(Math.max(highest, 1024)) / 10) : 1;
  const value = Math.max(highest / unit, 2), power = 10 ** Math.floor(Math.log10(value));
  const round = [1, 2, 3, 4, 6, 8, 10].map((step) => step * power).find((step) => step >= value);
  const top = unit * (chart.isBinary && round >= 1000 ? 1024 : round);
  return { labels: [top, top / 2, 0], height: (y) => y / top };
}

// Spans an even number of decades, so that the middle label is round too. Zeros are not drawn.
function logarithmicAxis(values) {
  const exponents = values.filter((value) => value > 0).map(Math.log10);
  if (exponents.length === 0) exponents.push(3.5);
  const top = Math.ceil(Math.max(...exponents));
  const decades = 2 * Math.max(1, Math.ceil((top - Math.min(...exponents)) / 2)), bottom = Math.max(0, top - decades);
  return {
    labels: [bottom + decades, bottom + decades / 2, bottom].map((exponent) => 10 ** exponent),
    height: (y) => (Math.log10(y) - bottom) / decades,
  };
}

// A value is null where nothing was measured.
function seriesValues(chart, charts, key) {
  return charts[key].map((value, i) =>
    ((chart.isLogarithmic && value === 0) || (key === "writes_per_second" && charts.writes_unknown[i]) ? null : value));
}

function seriesPaths(chart, values, xs, axis, index) {
  const runs = [[]];
  values.forEach((value, i) => {
    if (value === null) runs.push([]);
    else runs.at(-1).push([xs[i].toFixed(1), (HEIGHT * (1 - axis.height(value))).toFixed(1)]);
  });
  const lines = runs.filter((run) => run.length > 1), dots = runs.filter((run) => run.length === 1);
  const area = lines.map((run) => `M${run[0][0]},${HEIGHT}L${run.join("L")}V${HEIGHT}Z`).join("");
  return svg("g", { class: `series${index}` },
    index === 0 && !chart.isLogarithmic ? svg("path", { class: "area", d: area }) : null,
    svg("path", { class: "curve", d: lines.map((run) => `M${run.join("L")}`).join("") }),
    svg("path", { class: "dot", d: dots.map(([point]) => `M${point}h0`).join("") }));
}

let pointer = null; // its position within a plot, from 0 to 1; all charts follow it

function chartCard(chart, { node, charts }) {
  const times = charts.uptime_ms, end = times.at(-1);
  const span = Math.max(30000, end - times[0]);
  const xs = times.map((time) => WIDTH * (1 - (end - time) / span));
  const shown = pointer === null ? times.length - 1 : Math.max(0, xs.findLastIndex((x) => x <= pointer * WIDTH));
  const values = chart.series.flatMap(([key]) => charts[key]);
  const axis = chart.isLogarithmic ? logarithmicAxis(values) : linearAxis(chart, values);
  const labels = (name, texts) => html("div", { class: name }, ...texts.map((text) => html("span", {}, text)));
  const ago = (ms) => (ms < 120000 ? `${Math.round(ms / 1000)} s ago` : `${Number((ms / 60000).toFixed(1))} min ago`);
  const clock = new Date(node.time_ms - node.uptime_ms + times[shown]).toLocaleTimeString();
  return html("section", { class: "card chart" },
    html("h2", {}, chart.title, html("small", {}, pointer === null ? chart.note(node) : clock)),
    html("div", { class: "legend" }, ...chart.series.map(([key, name], i) => {
      const value = seriesValues(chart, charts, key)[shown];
      return html("div", { class: `series${i}` }, html("small", {}, name),
        html("b", {}, value === null ? NONE : chart.format(value)));
    })),
    html("div", { class: "plot", "aria-hidden": true },
      labels("scale", axis.labels.map((value) => (value === 0 ? "0" : chart.format(value)))),
      svg("svg", { viewBox: `0 0 ${WIDTH} ${HEIGHT}`, preserveAspectRatio: "none" },
        svg("path", { class: "grid", d: [0, HEIGHT / 2, HEIGHT].map((y) => `M0,${y}H${WIDTH}`).join("") }),
        ...chart.series.map(([key], i) => seriesPaths(chart, seriesValues(chart, charts, key), xs, axis, i)).reverse(),
        pointer === null ? null : svg("path", { class: "cursor", d: `M${xs[shown]},0V${HEIGHT}` }))),
    labels("times", [ago(span), ago(span / 2), "now"]));
}

let latest = null, receivedAt = 0;

function renderCharts() {
  patch(byId("charts"), (latest.witness ? WITNESS_CHARTS : CHARTS).map((chart) => chartCard(chart, latest)));
}

function followPointer(event) {
  const box = event.type === "pointermove" && event.target.closest(".plot")?.getBoundingClientRect();
  pointer = box ? (event.clientX - box.left) / box.width : null;
  renderCharts();
}
byId("charts").addEventListener("pointermove", followPointer);
byId("charts").addEventListener("pointerleave", followPointer);

// --- polling ---

function renderFreshness(tone, text) {
  document.body.classList.toggle("stale", tone !== "ok");
  byId("live").className = tone;
  patch(byId("live"), [text]);
}

function render(status) {
  const { node } = status;
  let role = node.state === "up" ? node.role : node.state.replace("founding", "bootstrapping");
  if (isWitness(node)) role = role === "follower" ? "witness" : `witness · ${role.replace("interim-", "interim ")}`;
  patch(byId("identity"), [`${node.id ? `Node ${node.id}` : "New node"} · ${role}`,
    html("span", {}, ` · ${node.version}`)]);
  if (status.stalled_ms < STALL_MS) {
    renderFreshness("ok", "Live");
    renderHealth(status.health);
  } else {
    renderFreshness("warning", "Blocked");
    renderHealth({
      level: "warning", summary: `This node's event loop has been blocked for ${duration(status.stalled_ms)}.`,
      advice: "A slow command or script is probably running. When it has finished, check SLOWLOG and the server log",
    });
  }
  renderProgress(node);
  renderCatchUps(status);
  renderTopology(status);
  byId("witness-note").hidden = !isWitness(node);
  renderFigures(status);
  renderMembers(status);
  renderShards(status);
  renderSearch(status);
  renderRedisLinks(status);
  renderCharts();
  renderSlowCommands(status);
  renderElections(status);
  byId("details").hidden = false;
}

function renderOffline() {
  renderFreshness("critical", latest ? `${duration(Date.now() - receivedAt)} old` : "No data");
  byId("progress").hidden = true;
  byId("catch-ups").hidden = true;
  renderHealth({
    level: "critical", summary: "This node is not responding.",
    advice: "It may be down, starting or unreachable from here. Open another member's page to see the cluster's state",
  }, "No connection");
}

async function fetchStatus() {
  try {
    const response = await fetch("status.json", { signal: AbortSignal.timeout(TIMEOUT_MS) });
    return response.ok ? await response.json() : null;
  } catch {
    return null;
  }
}

async function poll() {
  const status = await fetchStatus();
  setTimeout(poll, POLL_MS);
  if (!status) return renderOffline();
  latest = status;
  receivedAt = Date.now();
  render(status);
}
poll();
