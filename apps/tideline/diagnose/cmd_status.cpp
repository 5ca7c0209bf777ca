// tideline status: what the nodes of a cluster say of themselves, and with --links what its links do now.
#include <algorithm>
#include <cmath>
#include <memory>
#include <optional>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "commands.h"
#include "control/api/node_settings.h"
#include "core/base/error_json.h"
#include "core/base/refusals.h"
#include "core/base/text.h"
#include "core/version/version.h"
#include "net/client/link_speed.h"
#include "net/health/survey.h"
#include "net/trust/credentials.h"
#include "net/trust/names.h"
#include "net/wire/stream_messages.h"
#include "options/trust_option.h"
#include "planning/choose/read_inputs.h"

namespace tideline::app {
namespace {

constexpr std::chrono::seconds kNodePatience{5};
// A coordinator reads its streams every two seconds.
constexpr std::chrono::seconds kUnreadTime{5};
constexpr std::size_t kStreamIdDigits = 12;

// The end of the id: streams of one source share the beginning.
std::string short_id(const wire::ListedStream& stream) {
  const std::string hex = stream.id.hex();
  return hex.substr(hex.size() - kStreamIdDigits);
}

bool is_unread(const wire::ListedStream& stream) { return !stream.is_paused && stream.unread >= kUnreadTime; }

const char* stream_state(const wire::ListedStream& stream) {
  if (stream.is_paused) return "paused";
  return stream.is_on_fallback ? "fallback" : "running";
}

std::string stream_note(const wire::ListedStream& stream, const std::string& node, bool is_operator) {
  const std::string task = printable(stream.task);
  const std::string hint =
      is_operator ? fmt::format(" (--stop-stream {} {} it)", short_id(stream), stream.is_paused ? "deletes" : "stops") : "";
  if (stream.is_paused) return fmt::format("  task '{}' is paused on {}; {} results wait{}", task, node, stream.waiting, hint);
  const std::string runs =
      fmt::format("  task '{}' runs on {}{}", task, node, stream.is_on_fallback ? " under its fall-back plan" : "");
  if (!is_unread(stream)) return fmt::format("{}; {} results wait{}", runs, stream.waiting, hint);
  return fmt::format("{}, but no coordinator has read it for {} s (--stop-stream {} stops it)", runs, stream.unread.count(),
                     short_id(stream));
}

struct StatusArguments {
  std::string cluster;
  bool links = false;
  std::vector<std::string> stop_streams;
};

report::Table::Cell engine_cell(const wire::NodeStatus& status) {
  return {status.slowdown > 1 ? fmt::format("{} (slowdown {})", status.engine, status.slowdown) : status.engine, status.engine};
}

nlohmann::json to_json(const wire::NodeStatus& status) {
  nlohmann::json away = nlohmann::json::array();
  for (const auto& each : status.cameras_away) away.push_back({{"camera", each.camera}, {"trouble", each.trouble}});
  return {{"version", status.version},
          {"engine", status.engine},
          {"threads", status.threads},
          {"workers", status.workers},
          {"uptime_ms", status.uptime_ms},
          {"memory_bytes", status.memory_bytes},
          {"memory_limit_bytes", status.memory_limit_bytes},
          {"memory_max_bytes", status.memory_max_bytes},
          {"connections", status.connections},
          {"segments_stored", status.segments_stored},
          {"segments_loaded", status.segments_loaded},
          {"requests_done", status.requests_done},
          {"requests_failed", status.requests_failed},
          {"requests_running", status.requests_running},
          {"load", status.load_ppm / 1e6},
          {"draining", status.draining},
          {"streams", status.streams},
          {"certificate_expiry_unix_s",
           status.certificate_expiry_unix_s == 0 ? nlohmann::json() : nlohmann::json(status.certificate_expiry_unix_s)},
          {"open_to", status.open_to.empty() ? std::vector<std::string>() : split(status.open_to, ' ')},
          {"cameras_away", std::move(away)}};
}

report::Table::Cell expiry_cell(const wire::NodeStatus& status) {
  if (status.certificate_expiry_unix_s == 0) return {"-", std::string()};
  const trust::WallTime expiry(std::chrono::seconds(static_cast<std::int64_t>(status.certificate_expiry_unix_s)));
  return {trust::format_time(expiry), std::to_string(status.certificate_expiry_unix_s)};
}

// "120 MB (engine and segments: 750 MB)"
std::string memory_text(const wire::NodeStatus& status) {
  const std::string now = format_bytes(status.memory_bytes);
  return status.memory_max_bytes == 0 ? now : fmt::format("{}, at most {}", now, format_bytes(status.memory_max_bytes));
}

// Of what has no end: beyond what can be measured.
nlohmann::json bits_of(double bytes_per_s) {
  return std::isfinite(bytes_per_s) ? nlohmann::json(8 * bytes_per_s) : nlohmann::json();
}
report::Table::Cell bandwidth(double bytes_per_s) {
  return {std::isfinite(bytes_per_s) ? format_bandwidth(bytes_per_s) : "unknown", 8 * bytes_per_s};
}

class SiteStatus {
 public:
  SiteStatus(const Cluster& cluster, const Context& context)
      : cluster_(cluster), context_(context), client_(*tcp_, cluster), seen_(cluster.nodes.size()) {}

  void ask_nodes() {
    const Survey survey = survey_cluster(*tcp_, cluster_, SurveyScope::kNodes, context_.interrupted);
    for (std::size_t i = 0; i < seen_.size() && !context_.interrupted.cancelled(); ++i) {
      const SurveyedNode& node = survey.nodes[i];
      if (node.reply)
        seen_[i].status = node.reply->status;
      else
        seen_[i].error = survey.error(cluster_, i);
      // A node that has refused this program's version is known to be up, whatever the links to it do.
      if (!node.reply && node.direct_error && node.direct_error->reason == ErrorReason::kOtherVersion)
        seen_[i].error = node.direct_error;
      else if (node.hidden_by)
        seen_[i].unknown = cluster_.nodes[*node.hidden_by].name;
      list_streams(i);
    }
  }

  Status stop_stream(const std::string& id) {
    for (std::size_t i = 0; i < seen_.size(); ++i) {
      auto& streams = seen_[i].streams;
      const auto found = std::find_if(streams.begin(), streams.end(), [&](const auto& stream) {
        return (is_unread(stream) || is_operator(i)) && short_id(stream) == id;
      });
      if (found == streams.end()) continue;
      const Patience deadline(deadline_in(kNodePatience), context_.interrupted);
      TIDELINE_TRY(const auto peer, client_.peer(i, deadline));
      TIDELINE_CHECK_OK(peer->end_stream({.id = found->id, .keeps_answers = !found->is_paused}, deadline));
      if (found->is_paused) {
        fmt::print(stderr, "deleted task '{}' and its {} results on {}\n", printable(found->task), found->waiting,
                   cluster_.nodes[i].name);
        streams.erase(found);
        return {};
      }
      fmt::print(stderr, "stopped task '{}' on {}; the node keeps its {} results for up to a week\n", printable(found->task),
                 cluster_.nodes[i].name, found->waiting);
      found->is_paused = true;
      --seen_[i].status->streams;
      return {};
    }
    return Error{
        ErrorCode::kNotFound,
        fmt::format("--stop-stream: no reachable node has an unread stream '{}'; `tideline status` lists them{}", printable(id),
                    context_.credentials ? ", and those of other callers with --trust of the node's own folder" : "")};
  }

  void report_nodes() {
    for (std::size_t i = 0; i < cluster_.nodes.size(); ++i) tell(i);
  }

  void measure_links() {
    Progress progress(context_, "Measuring links", cluster_.links.size());
    for (const Link& link : cluster_.links) {
      if (context_.interrupted.cancelled()) return;
      const std::string& from = cluster_.nodes[static_cast<std::size_t>(link.from)].name;
      const std::string& to = cluster_.nodes[static_cast<std::size_t>(link.to)].name;
      progress.advance_to(links_.size(), from + " -> " + to);
      const auto speed = measure_link(client_, link, context_.interrupted);
      nlohmann::json json{{"from", from}, {"to", to}};
      if (speed) {
        json["rtt_ms"] = speed->rtt.count();
        json["bandwidth_bit_s"] = bits_of(speed->bytes_per_s);
        json["bandwidth_back_bit_s"] = bits_of(speed->back_bytes_per_s);
        link_table_.add({from,
                         to,
                         {format_millis(speed->rtt), speed->rtt.count()},
                         format_millis(link.rtt),
                         bandwidth(speed->bytes_per_s),
                         format_bandwidth(link.bytes_per_s),
                         bandwidth(speed->back_bytes_per_s),
                         format_bandwidth(link.back_bytes_per_s)});
      } else {
        json["error"] = error_json(speed.error());
        link_table_.add({from, to});
        link_table_.add_note("  " + printable(speed.error().message, kMessageBytesMax));
        if (!failed_) failed_ = speed.error();
      }
      links_.push_back(std::move(json));
    }
  }

  void print(bool with_links) const {
    if (context_.output == Output::kJson) {
      nlohmann::json json{{"nodes", nodes_}};
      if (with_links) json["links"] = links_;
      fmt::print("{}\n", json.dump(2, ' ', false, nlohmann::json::error_handler_t::replace));
      return;
    }
    if (!is_csv(context_) || !with_links) print_table(context_, node_table_);
    if (!with_links) return;
    if (is_prose(context_)) fmt::print("\n");
    print_table(context_, link_table_);
  }
  const std::optional<Error>& failed() const { return failed_; }

 private:
  using Table = report::Table;
  struct Seen {
    std::optional<wire::NodeStatus> status;
    std::optional<Error> error;
    std::string unknown;  // why nobody could ask it
    std::vector<wire::ListedStream> streams;
  };

  // With a node's own certificate, all its streams can be listed and ended.
  bool is_operator(std::size_t i) const {
    if (!context_.credentials) return false;
    const trust::Identity own = context_.credentials->identity();
    return own.role == trust::Role::kNode && trust::is_valid_for(own, cluster_.nodes[i].name);
  }

  // Like a coordinator, this needs a direct connection to the node.
  void list_streams(std::size_t i) {
    if (!seen_[i].status || (seen_[i].status->streams == 0 && !is_operator(i))) return;
    const Patience deadline(deadline_in(kNodePatience), context_.interrupted);
    const auto peer = client_.peer(i, deadline);
    if (!peer) return;
    const auto reading = (*peer)->read_streams({.wants_list = true}, deadline);
    if (reading) seen_[i].streams = reading->news.listed;
  }

  void tell(std::size_t i) {
    const std::string& name = cluster_.nodes[i].name;
    const auto& status = seen_[i].status;
    Error error = seen_[i].error.value_or(Error{ErrorCode::kDisconnected, "not queried"});
    // Nobody knows whether a node is down that only a node which is down could ask.
    if (!seen_[i].unknown.empty())
      error = {error.code,
               fmt::format("unknown: {} is down, and {} is not directly reachable from here", seen_[i].unknown, name)};
    nlohmann::json json = status ? to_json(*status) : nlohmann::json{{"error", error_json(with_node(error, name))}};
    json["name"] = name;
    json["up"] = status.has_value();
    json["known"] = seen_[i].unknown.empty();
    const std::vector<Error> mismatches = status ? setting_mismatches(cluster_.nodes[i], *status) : std::vector<Error>();
    if (status) json["notes"] = json["unread_streams"] = json["stream_list"] = nlohmann::json::array();
    for (const Error& mismatch : mismatches) json["notes"].push_back(mismatch.message);
    for (const wire::ListedStream& stream : seen_[i].streams) {
      nlohmann::json entry{
          {"id", short_id(stream)}, {"task", stream.task}, {"unread_s", stream.unread.count()}, {"results", stream.waiting}};
      if (is_unread(stream)) json["unread_streams"].push_back(entry);
      entry["camera"] = stream.camera.empty() ? nlohmann::json() : nlohmann::json(stream.camera);
      entry["state"] = stream_state(stream);
      json["stream_list"].push_back(std::move(entry));
    }
    nodes_.push_back(std::move(json));
    if (!status) {
      node_table_.add({name, seen_[i].unknown.empty() ? "no" : "unknown"});
      node_table_.add_note("  " + printable(error.message, kMessageBytesMax));
      if (!failed_) failed_ = error;
      return;
    }
    node_table_.add({name,
                     status->draining ? "drains" : "yes",
                     engine_cell(*status),
                     status->threads,
                     {memory_text(*status), static_cast<double>(status->memory_bytes)},
                     status->segments_loaded,
                     status->requests_running,
                     status->requests_done,
                     status->requests_failed,
                     status->workers,
                     printable(status->version),
                     expiry_cell(*status),
                     {fmt::format("{:.0f} %", status->load_ppm / 1e4), status->load_ppm / 1e6}});
    if (status->version != version()) node_table_.add_note(fmt::format("  this program is version {}", version()));
    if (!status->open_to.empty())
      node_table_.add_note(fmt::format("  {} is open to {}, unencrypted and without a certificate", name,
                                       printable(status->open_to, kMessageBytesMax)));
    for (const Error& mismatch : mismatches) node_table_.add_note("  " + mismatch.message);
    for (const auto& away : status->cameras_away)
      node_table_.add_note(fmt::format("  camera '{}' of {}: {}", away.camera, name, printable(away.trouble, kMessageBytesMax)));
    for (const wire::ListedStream& stream : seen_[i].streams) node_table_.add_note(stream_note(stream, name, is_operator(i)));
  }

  const Cluster& cluster_;
  const Context& context_;
  const std::unique_ptr<Transport> tcp_ = make_node_transport(context_.access());
  ClusterClient client_;
  std::vector<Seen> seen_;  // by node
  nlohmann::json nodes_ = nlohmann::json::array();
  nlohmann::json links_ = nlohmann::json::array();
  Table node_table_{{{"node", "node", Table::kLeft},
                     {"up", "up", Table::kLeft},
                     {"engine", "engine", Table::kLeft},
                     {"threads", "threads"},
                     {"memory", "memory_bytes"},
                     {"segments", "segments_loaded"},
                     {"running", "requests_running"},
                     {"done", "requests_done"},
                     {"failed", "requests_failed"},
                     {"workers", "workers"},
                     {"version", "version", Table::kLeft},
                     {"certificate expires", "certificate_expiry_unix_s", Table::kLeft},
                     {"load", "load"}}};
  Table link_table_{{{"from", "from", Table::kLeft},
                     {"to", "to", Table::kLeft},
                     {"rtt", "rtt_ms"},
                     {"(file)", "file_rtt"},
                     {"bandwidth", "bandwidth_bit_s"},
                     {"(file)", "file_bandwidth"},
                     {"back", "bandwidth_back_bit_s"},
                     {"(file)", "file_bandwidth_back"}}};
  std::optional<Error> failed_;
};

Status show(const StatusArguments& arguments, Context& context) {
  TIDELINE_TRY(const Cluster cluster, read_cluster(arguments.cluster));
  SiteStatus site(cluster, context);
  site.ask_nodes();
  if (context.interrupted.cancelled()) return Error{ErrorCode::kCancelled, "interrupted"};
  for (const std::string& id : arguments.stop_streams) TIDELINE_CHECK_OK(site.stop_stream(id));
  site.report_nodes();
  if (arguments.links) site.measure_links();
  if (context.interrupted.cancelled()) return Error{ErrorCode::kCancelled, "interrupted"};
  site.print(arguments.links);
  // Each is told above: scripts see it by the exit code.
  if (site.failed()) context.exit_code = exit_code_of(*site.failed());
  return {};
}

}  // namespace

void add_status_command(CLI::App& app, Context& context) {
  auto* command = app.add_subcommand("status", "Show the state of a cluster's nodes and measure its links");
  const auto arguments = std::make_shared<StatusArguments>();
  command->add_option("cluster", arguments->cluster, "Cluster file (docs/guides/clusters.md)")->required()->type_name("FILE");
  command->add_flag("--links", arguments->links,
                    "Measure every link and compare it with the cluster file; sends up to 16 MB at a time over each link");
  command
      ->add_option("--stop-stream", arguments->stop_streams, "Stop a camera stream that no coordinator reads, by the listed id")
      ->type_name("ID");
  add_output_option(*command, context, true);
  command->footer(
      "The exit code is 5 when a node cannot be reached.\n"
      "With a node's own --trust folder, --stop-stream stops any stream on that node, and deletes one that is paused.\n"
      "Examples:\n"
      "  tideline status cluster.yaml\n"
      "  tideline status cluster.yaml --links -o json");
  add_trust_option(*command, context);
  on_run(*command, context, [arguments, &context] { return show(*arguments, context); });
}

}  // namespace tideline::app
