// tideline node: the daemon of one host.
#include <algorithm>
#include <cstdio>
#include <filesystem>

#include <fmt/format.h>
#include <poll.h>
#include <unistd.h>

#include "cli/readiness.h"
#include "commands.h"
#include "core/base/limits.h"
#include "core/base/log.h"
#include "core/base/log_level.h"
#include "core/base/name.h"
#include "core/base/quantities.h"
#include "core/base/text.h"
#include "core/base/units.h"
#include "core/platform/cpu_quota.h"
#include "core/platform/heap.h"
#include "core/platform/host.h"
#include "core/platform/memory_ceiling.h"
#include "core/platform/open_files.h"
#include "models/engine/devices.h"
#include "net/access/account.h"
#include "net/access/account_upkeep.h"
#include "net/authority/folder.h"
#include "net/authority/join.h"
#include "net/authority/renewer.h"
#include "net/transport/shaped/adjustable.h"
#include "net/transport/transport.h"
#include "net/trust/credentials.h"
#include "net/trust/names.h"
#include "node/daemon/authorisation.h"
#include "node/daemon/model_fetcher.h"
#include "node/daemon/node.h"
#include "node/streams/streams.h"
#include "node/streams/video_decoders.h"
#include "node_private.h"
#include "options/device_option.h"
#include "options/log_option.h"
#include "options/metrics_option.h"
#include "options/train_options.h"
#include "options/trust_option.h"
#include "quota_options.h"
#include "slowdown_profiles.h"

namespace tideline::app {
namespace {

struct NodeArguments {
  std::string name = "node";
  bool has_name = false;
  std::string listen = "127.0.0.1:7411";
  std::string store = "tideline-segments";
  std::string store_bytes = "20GB";
  std::optional<std::string> model_source;
  std::string memory;
  std::string request_bytes;
  std::string answers;
  std::string answers_bytes;
  QuotaArguments quotas;
  std::vector<std::string> shared_caches;
  std::string shared_cache_bytes;
  std::string next_rtt = "0";
  std::string next_bandwidth;
  std::string next_bandwidth_back;
  std::vector<std::string> links;
  std::string train;
  std::string cameras;
  std::string sinks;
  std::optional<std::string> join;
  std::optional<std::string> token_file;
  std::string drain = "5s";
  std::vector<std::string> allow_next;
  std::vector<std::string> owners;
  std::string device = "cpu";
  std::optional<int> threads;
  std::optional<int> workers;
  std::size_t connections = 0;  // not given
  double slowdown = 1;
  std::vector<std::string> slowdown_profiles;
  bool follows_input = false;
  MetricsArguments metrics;
  PrivateNodeArguments privately;
};

// For the cloud of the largest fleet that a coordinator keeps: three connections of each of its tasks, a quarter for others.
constexpr std::size_t kConnectionsMost = limits::kNodeConnectionsMax + 4 * limits::kCoordinatedTasksMax;
// Its socket, and those of its calls to the next nodes.
constexpr std::uint64_t kFilesPerConnection = 4;

// Connections over the node's own limit are accepted for as long as it takes to say that there is no room.
constexpr std::size_t kPlacesForRefusals = limits::kNodeRefusalsMax;

constexpr Bytes kRequestBytes = 1'000'000'000;
// Of what the engine and its segments have: an eighth of the host's memory, for all requests together.
constexpr Bytes kBuffersPart = 6;
// Shared caches keep their memory while no plan uses them, so they get only a part of it.
constexpr Bytes kSharedCachesPart = 4;

Result<LinkShape> link_shape(const NodeArguments& options) {
  LinkShape shape;
  TIDELINE_TRY(const Millis rtt, parse_duration(options.next_rtt));
  shape.round_trip = std::chrono::duration_cast<Nanos>(rtt);
  if (!options.next_bandwidth.empty()) {
    TIDELINE_TRY(shape.up_bytes_per_s, parse_bandwidth_bytes_per_s(options.next_bandwidth));
    shape.down_bytes_per_s = shape.up_bytes_per_s;
  }
  if (!options.next_bandwidth_back.empty()) {
    TIDELINE_TRY(shape.down_bytes_per_s, parse_bandwidth_bytes_per_s(options.next_bandwidth_back));
  }
  return shape;
}

// "server=rtt:4ms,bandwidth:20Mbit/s,back:5Mbit/s"
Result<std::pair<std::string, LinkShape>> named_link_shape(const std::string& text) {
  const auto wrong = [&](const std::string& why) {
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("--link '{}': {}; write NAME=rtt:4ms,bandwidth:20Mbit/s,back:5Mbit/s", printable(text), why)};
  };
  const auto equals = text.find('=');
  const std::string name = text.substr(0, equals);
  if (equals == std::string::npos || !is_node_name(name)) return wrong("expected a node name before '='");
  NodeArguments of_link;
  for (const std::string& part : split(std::string_view(text).substr(equals + 1), ',')) {
    const auto colon = part.find(':');
    const std::string key = part.substr(0, colon);
    const std::string value = colon == std::string::npos ? "" : part.substr(colon + 1);
    if (value.empty()) return wrong(fmt::format("'{}' has no value", printable(part)));
    if (key == "rtt")
      of_link.next_rtt = value;
    else if (key == "bandwidth")
      of_link.next_bandwidth = value;
    else if (key == "back")
      of_link.next_bandwidth_back = value;
    else
      return wrong(fmt::format("'{}' is not rtt, bandwidth or back", printable(key)));
  }
  const auto shape = link_shape(of_link);
  if (!shape) return wrong(shape.error().message);
  return std::pair{name, *shape};
}

// Several workers divide the cores.
int threads_of(const NodeArguments& options) {
  return options.threads.value_or(std::max(1, usual_threads(options.device) / options.workers.value_or(1)));
}

// One worker for each core by default. --threads and --slowdown each describe one run at a time, whatever the host has.
void set_workers(const NodeArguments& options, NodeOptions& node) {
  const int cores = std::min(allowed_cores(), limits::kEngineThreadsMax);
  const int threads = threads_of(options);
  const bool is_accelerated = options.device != "cpu";
  node.workers = options.workers.value_or(options.threads || options.slowdown > 1 || is_accelerated ? 1 : cores);
  const bool is_emulated = options.slowdown > 1 || !options.slowdown_profiles.empty() || options.follows_input;
  node.uses_idle_cores = !options.threads && !is_accelerated && !is_emulated;
  if (const auto quota = cpu_quota_cores(); quota && *quota < node.workers * threads)
    log(LogLevel::kWarning,
        fmt::format("the CPU quota is {:.3g} cores, but plans count on {}: this node may be given more work than it can do",
                    *quota, node.workers * threads));
  // Input steps use one thread, and would leave the other threads of their run idle. An emulated host does one thing at a time.
  if (threads > 1 && options.slowdown <= 1) node.input_workers = std::min(cores, node.workers * threads);
  // An accelerator should not wait for images to be decoded. OpenVINO on the CPU is planned with the cores of its workers.
  if (is_accelerated && options.device != kOpenVinoCpu && options.slowdown <= 1) node.input_workers = cores;
}

// What `local run --trace` changes while the node runs.
struct Emulation {
  std::map<std::string, std::unique_ptr<AdjustableTransport>> links;
  std::atomic<double> load = 1;

  Status change(const std::string& line) {
    if (line.starts_with("load ")) {
      const double factor = std::strtod(line.c_str() + std::string_view("load ").size(), nullptr);
      if (!(factor >= 1 && factor <= limits::kNodeSlowdownMax))
        return Error{ErrorCode::kInvalidArgument, "the load is out of range"};
      load = factor;
      return {};
    }
    TIDELINE_TRY(const auto named, named_link_shape(line));
    const auto link = links.find(named.first);
    if (link == links.end()) return Error{ErrorCode::kInvalidArgument, fmt::format("no --link leads to '{}'", named.first)};
    link->second->reshape(named.second);
    return {};
  }

  // Until the input ends, or `stop`.
  void follow_input(const CancelToken& stop) {
    constexpr int kPollMs = 100;
    constexpr std::size_t kLineBytesMax = 1000;
    std::string line;
    for (pollfd input{.fd = STDIN_FILENO, .events = POLLIN, .revents = 0}; !stop.cancelled();) {
      if (::poll(&input, 1, kPollMs) <= 0) continue;
      char next = 0;
      if (::read(STDIN_FILENO, &next, 1) != 1) return;
      if (next != '\n' && line.size() < kLineBytesMax) line += next;
      if (next != '\n') continue;
      if (const Status changed = change(std::exchange(line, "")); !changed) log(LogLevel::kWarning, changed.error().message);
    }
  }
};

// A camera with a fall-back plan takes twice the connections, and both of their ends are in this process.
std::size_t connections_max(const NodeArguments& options) {
  if (options.connections > 0) return options.connections;
  const std::size_t least = (options.cameras.empty() ? 1 : 2) * limits::kNodeConnectionsMax;
  return std::clamp<std::uint64_t>(open_file_limit() / kFilesPerConnection, least, kConnectionsMost);
}

// With TLS the certificate names the node.
Status take_certificate_name(trust::Credentials& credentials, NodeArguments& options) {
  const trust::Identity own = credentials.identity();
  if (own.role != trust::Role::kNode)
    return Error{ErrorCode::kPermissionDenied, fmt::format("the certificate of '{}' has the role {}; issue one with --role node",
                                                           own.name, to_string(own.role))};
  if (trust::is_shared(own) && !options.has_name)
    return Error{ErrorCode::kInvalidArgument, fmt::format("the certificate '{}' is valid for every node; add --name", own.name)};
  if (options.has_name && !trust::is_valid_for(own, options.name))
    return Error{ErrorCode::kUnauthenticated,
                 fmt::format("--name is '{}', but the certificate is for '{}'; leave out --name, or issue another certificate",
                             printable(options.name), own.name)};
  if (!options.has_name) options.name = own.name;
  return credentials.check();
}

// Beyond loopback, a certificate that cannot be had should stop the node now, and not each of its callers.
Status take_account_name(NodeArguments& options) {
  TIDELINE_TRY(const Address listen, parse_address(options.listen));
  if (is_loopback(listen) && (options.has_name || !account::joined_identity())) return {};
  if (!is_node_name(options.name)) return {};
  TIDELINE_TRY(const std::string folder, account::trust_folder_of(options.name));
  TIDELINE_TRY(const auto credentials, authority::open_renewing(folder));
  if (is_loopback(listen) && credentials->identity().role != trust::Role::kNode) return {};
  return take_certificate_name(*credentials, options);
}

// Sets context.trust_folder.
Status join_site(const NodeArguments& options, Context& context) {
  if (!options.join && !options.token_file) return {};
  if (!options.join || !options.token_file) return Error{ErrorCode::kInvalidArgument, "--join and --token-file need each other"};
  if (context.trust_folder.empty()) context.trust_folder = options.store + "/trust";
  TIDELINE_TRY(const Address issuer, authority::parse_issuer(*options.join));
  const authority::JoinOptions joining{.issuer = issuer,
                                       .token_file = *options.token_file,
                                       .folder = context.trust_folder,
                                       .name = options.has_name ? options.name : "",
                                       .role = trust::Role::kNode,
                                       .keeps_valid_certificate = true};
  TIDELINE_CHECK_OK(authority::join(joining, context.interrupted));
  return {};
}

Status run_node(NodeArguments options, Context& context) {
  if (context.credentials && !context.open_to.empty() && options.metrics.address.empty())
    return Error{ErrorCode::kInvalidArgument, "a node with a trust folder always demands a certificate: leave out --open-to"};
  TIDELINE_CHECK_OK(context.credentials ? take_certificate_name(*context.credentials, options) : take_account_name(options));
  if (!is_node_name(options.name))
    return Error{ErrorCode::kInvalidArgument, fmt::format("--name '{}': a name is {}", printable(options.name), kNodeNameRule)};
  NodeOptions node_options;
  node_options.name = options.name;
  node_options.access = {context.credentials, context.open_to, options.name};
  node_options.store_folder = options.store;
  node_options.slowdown = options.slowdown;
  TIDELINE_TRY(node_options.segment_times, read_slowdown_profiles(options.slowdown_profiles));
  set_workers(options, node_options);
  const std::size_t connections = node_options.connections_max = connections_max(options);
  // The others stay for everybody else.
  node_options.connections_per_address_max = connections * 3 / 4;
  node_options.allow_next = options.allow_next;
  node_options.owners = options.owners;
  for (const std::string& owner : options.owners)
    if (!is_node_name(owner))
      return Error{ErrorCode::kInvalidArgument, fmt::format("--owner '{}': a name is {}", printable(owner), kNodeNameRule)};
  node_options.profile_program = "/proc/self/exe";
  if (!options.train.empty()) {
    if (std::error_code status; !std::filesystem::is_directory(options.train, status))
      return Error{ErrorCode::kNotFound, fmt::format("--train '{}': there is no such folder", printable(options.train))};
    node_options.train_folder = std::filesystem::absolute(options.train).string();
    TIDELINE_TRY(node_options.train_program, training_program());
  }
  TIDELINE_TRY(node_options.listen, parse_address(options.listen));
  TIDELINE_CHECK_OK(set_private_role(options.privately, node_options));
  TIDELINE_TRY(node_options.store_bytes, parse_bytes(options.store_bytes));
  if (options.model_source) {
    if (const Status usable = ModelFetcher::check_source(*options.model_source); !usable)
      return with_context(usable.error(), "--fetch-models");
    node_options.model_source = *options.model_source;
  }
  // On a small board one request must not take what the host has.
  node_options.buffers_bytes = memory_share_bytes() / kBuffersPart;
  node_options.request_bytes = std::min(kRequestBytes, node_options.buffers_bytes);
  if (!options.request_bytes.empty()) {
    TIDELINE_TRY(node_options.request_bytes, parse_bytes(options.request_bytes));
    node_options.buffers_bytes = std::max(node_options.buffers_bytes, 2 * node_options.request_bytes);
  }
  node_options.answers_folder = options.answers;
  if (!options.answers_bytes.empty()) {
    TIDELINE_TRY(node_options.answers_bytes, parse_bytes(options.answers_bytes));
  }
  TIDELINE_TRY(node_options.quotas, quotas_of(options.quotas, node_options));
  Bytes memory = memory_share_bytes();
  if (!options.memory.empty()) {
    TIDELINE_TRY(memory, parse_memory(options.memory));
    node_options.memory_bytes = memory;
  }
  node_options.memory = std::make_shared<MemoryBudget>(memory);
  TIDELINE_TRY(node_options.cache_sharing, parse_cache_sharing(options.shared_caches, context.credentials != nullptr));
  node_options.cache_sharing.bytes = memory / kSharedCachesPart;
  if (!options.shared_cache_bytes.empty()) {
    const auto bytes = parse_bytes(options.shared_cache_bytes);
    if (!bytes) return with_context(bytes.error(), "--shared-cache-bytes");
    node_options.cache_sharing.bytes = *bytes;
  }
  TIDELINE_TRY(const Millis drain, parse_seconds(options.drain));
  TIDELINE_TRY(const LinkShape shape, link_shape(options));

  EngineOptions engine_options;
  engine_options.threads = threads_of(options);
  engine_options.concurrent_runs = node_options.workers;
  engine_options.memory = node_options.memory;
  // One arena for all has cost a stream no processor time that could be told from noise.
  use_one_heap_arena();
  TIDELINE_TRY(auto engine, make_engine(engine_options, options.device));
  // The libraries of accelerators allocate without asking.
  if (node_options.memory_bytes >= kMemoryCeilingMin && engine->device() == "cpu" && node_options.memory->take(kProcessBytes))
    set_memory_ceiling(node_options.memory_bytes);
  const auto tcp = make_node_transport(node_options.access, {.connections_max = connections + kPlacesForRefusals});
  const bool shaped = shape.up_bytes_per_s > 0 || shape.down_bytes_per_s > 0 || shape.round_trip > Nanos(0);
  const auto onward = shaped ? make_shaped_transport(*tcp, shape) : nullptr;
  Emulation emulation;
  if (options.follows_input) node_options.load = &emulation.load;
  for (const std::string& text : options.links) {
    TIDELINE_TRY(const auto named, named_link_shape(text));
    const auto& link = emulation.links[named.first] = make_adjustable_transport(*tcp, named.second);
    if (!node_options.links.emplace(named.first, link.get()).second)
      return Error{ErrorCode::kInvalidArgument, fmt::format("--link: node '{}' is named twice", named.first)};
  }
  streams::StreamsOptions streams_options{.node = options.name,
                                          .cameras = {},
                                          .folder = options.store + "/streams",
                                          .bytes = node_options.answers_bytes,
                                          .quota = node_options.quotas.results_bytes,
                                          .device_limits = {node_options.allow_next, node_options.memory},
                                          .workers = node_options.workers};
  streams_options.may_resume = [&](const std::string& owner) { return owns_sources(node_options, owner); };
  std::optional<streams::CameraPictures> pictures;
  if (!options.cameras.empty()) {
    TIDELINE_TRY(streams_options.cameras, streams::load_cameras(options.cameras));
    pictures.emplace(streams_options.cameras);
  }
  if (!options.sinks.empty()) {
    if (options.cameras.empty())
      return Error{ErrorCode::kInvalidArgument, "--sinks needs --cameras: a node publishes only the events of its own cameras"};
    TIDELINE_TRY(streams_options.sinks, streams::load_sinks(options.sinks));
    streams_options.sinks_folder = std::filesystem::absolute(options.sinks).parent_path().string();
  }
  auto opened = streams::Streams::open(std::move(streams_options), *tcp);
  if (!opened && !options.cameras.empty()) return opened.error();
  // Without cameras of its own it may ask those of other nodes, and does without that where another node has the folder.
  if (!opened) log(LogLevel::kInfo, fmt::format("multi-view groups are disabled on this node: {}", opened.error().message));
  const std::unique_ptr<streams::Streams> cameras = opened ? std::move(*opened) : nullptr;
  node_options.streams = cameras.get();
  streams::VideoDecoders video(pictures ? &*pictures : nullptr);
  node_options.video = &video;
  const account::Upkeep upkeep(node_options.access);
  TIDELINE_TRY(const auto node, NodeServer::start(node_options, *tcp, onward ? *onward : *tcp, *engine));

  const auto collect_metrics = [&](metrics::Exposition& out) {
    node->add_metrics(out);
    if (cameras) cameras->add_metrics(out);
  };
  TIDELINE_TRY(const auto metrics_endpoint, serve_metrics(context, options.metrics, collect_metrics));

  if (cameras) cameras->serve(node->address());

  // The one line of data: who started this waits for it.
  fmt::print("listening on {}\n", to_string(node->address()));
  std::fflush(stdout);
  report_ready();
  log(LogLevel::kInfo, fmt::format("node '{}' is ready: {}, {} worker(s) of {} thread(s), slowdown {}", options.name,
                                   engine->version(), node_options.workers, engine->threads(), options.slowdown));

  if (options.follows_input) emulation.follow_input(context.interrupted);
  while (!context.interrupted.wait_for(std::chrono::hours(1))) {
  }
  log(LogLevel::kInfo, "draining");
  if (cameras) cameras->stop();
  node->drain(std::chrono::duration_cast<std::chrono::milliseconds>(drain));
  return {};
}

}  // namespace

void add_node_command(CLI::App& app, Context& context) {
  auto* command = app.add_subcommand("node", "Run the node daemon on this host");
  const auto options = std::make_shared<NodeArguments>();
  command->add_option("--name", options->name, "This node's name in the cluster file, and in its certificate")
      ->capture_default_str();
  command
      ->add_option("--listen", options->listen,
                   "Address to listen on. Other machines need an invitation (`tideline fleet invite`)")
      ->capture_default_str();
  command->add_option("--threads", options->threads, "Threads per inference run (default: the idle cores, and 1 under load)")
      ->check(CLI::Range(1, limits::kEngineThreadsMax));
  add_device_option(*command, options->device);
  command
      ->add_option("--workers", options->workers,
                   "Inference runs at once, which share weights (default: one per core that the CPU quota and affinity allow; 1 "
                   "with --threads, --slowdown or an accelerator)")
      ->check(CLI::Range(1, limits::kEngineThreadsMax));
  command
      ->add_option("--connections", options->connections,
                   "Maximum number of client connections; allow four per offloaded task source (default: a quarter of the "
                   "open-file limit)")
      ->check(CLI::Range(std::size_t{16}, kConnectionsMost));
  command->add_option("--store", options->store, "Folder for model segments; kept between runs")->capture_default_str();
  command->add_option("--store-bytes", options->store_bytes, "Maximum size of that folder")->capture_default_str();
  command
      ->add_option("--fetch-models", options->model_source,
                   "Get the weights of hf: models instead of receiving them from callers: `hub` downloads public ones, and a "
                   "folder offers its ONNX files to all callers")
      ->type_name("SOURCE");
  command->add_option("--memory", options->memory,
                      "Memory limit of the node. Below 128MB and by default, only of its segments and activations (default: "
                      "three quarters of the host's memory)");
  command->add_option(
      "--request-bytes", options->request_bytes,
      "Maximum size of the tensors of one request or result (default: 1GB, at most an eighth of the host's memory)");
  command
      ->add_option("--results,--answers", options->answers,
                   "Folder for results delivered to this node (--result-to). Each result is a subfolder with output0.npy and so "
                   "on, created atomically (default: keep results in memory)")
      ->type_name("DIR");
  command->add_option("--results-bytes,--answers-bytes", options->answers_bytes,
                      "Delete the oldest stored results beyond this size (default: none are deleted)");
  add_quota_options(*command, options->quotas);
  command
      ->add_option("--shared-cache", options->shared_caches,
                   "Allow the cache `shared: NAME` of model.yaml for the listed callers or * (repeatable; default: any name for "
                   "the owner, none with --trust)")
      ->type_name("NAME[=CALLER,...]");
  command->add_option("--shared-cache-bytes", options->shared_cache_bytes,
                      "Memory that all shared caches may reserve, as a part of --memory (default: a quarter)");
  command->add_option("--slowdown", options->slowdown, "Emulate a slower host: stretch measured compute time by this factor")
      ->check(CLI::Range(1.0, limits::kNodeSlowdownMax))
      ->capture_default_str();
  command
      ->add_option("--slowdown-profile", options->slowdown_profiles,
                   "Stretch the times of this profile instead of measured ones, for a steady speed (repeatable)")
      ->type_name("FILE");
  command->add_option("--allow-next", options->allow_next,
                      "Forward only to this HOST or HOST:PORT (repeatable; default: any node that a plan names)");
  command->add_option("--next-rtt", options->next_rtt, "Emulate this round-trip time to the next node")->capture_default_str();
  command->add_option("--next-bandwidth", options->next_bandwidth,
                      "Emulate this bandwidth to the next node (default: unlimited)");
  command->add_option("--next-bandwidth-back", options->next_bandwidth_back,
                      "Emulate this bandwidth from the next node (default: the same)");
  command
      ->add_option("--link", options->links,
                   "Emulate one link: NAME=rtt:4ms,bandwidth:20Mbit/s,back:5Mbit/s for the next node NAME (repeatable)")
      ->type_name("NAME=...")
      ->take_all();
  command->add_flag("--emulation-input", options->follows_input,
                    "Read changes from standard input, one per line: a new value of --link, or `load FACTOR` on the slowdown");
  command
      ->add_option("--train", options->train,
                   "Folder of training data. Allows `tideline train --cluster` to launch workers on this node; they can read "
                   "only this folder")
      ->type_name("DIR");
  command
      ->add_option("--cameras", options->cameras,
                   "File of the cameras that this node may read, as NAME: ADDRESS (docs/guides/cameras.md). Fleets refer to "
                   "them as {camera: NAME}. Their results are queued in the --store folder")
      ->type_name("FILE");
  command
      ->add_option("--sinks", options->sinks,
                   "File of the sinks to which this node may publish its cameras' events, as NAME: {mqtt: ...}. Fleets refer to "
                   "them as {node_sink: NAME}. They keep working while the coordinator is down")
      ->type_name("FILE");
  command
      ->add_option("--owner", options->owners,
                   "A certificate name that may use the cameras, sensors and sinks, beside `coordinator` (repeatable)")
      ->type_name("NAME");
  add_private_node_options(*command, options->privately);
  add_metrics_option(*command, options->metrics);
  command->add_option("--drain", options->drain, "On SIGTERM, time for running requests to finish")->capture_default_str();
  add_log_level_option(*command);
  command->footer(
      "Examples:\n"
      "  tideline node --name gateway --listen 127.0.0.1:7412\n"
      "  tideline node --name camera --listen 192.0.2.10:7411 --threads 4 --memory 512MB --store /var/lib/tideline\n"
      "  tideline node --name gateway --listen 192.0.2.20:7411 --train /srv/images\n"
      "  tideline node --name gateway --listen 192.0.2.20:7411 --results /run/detections\n"
      "  tideline node --name gateway --listen 192.0.2.20:7411 --cameras /etc/tideline/cameras.yaml --sinks "
      "/etc/tideline/sinks.yaml\n"
      "SIGTERM, SIGHUP or Ctrl-C drains: running requests finish, new ones are refused.");
  add_trust_option(*command, context);
  command
      ->add_option("--join", options->join,
                   "Get a certificate from `tideline trust serve` at this address, unless the node has one. It is kept in the "
                   "--trust folder (default: trust in the --store folder)")
      ->type_name("HOST:PORT");
  command
      ->add_option("--token-file", options->token_file,
                   "For --join: file with a token from `trust token` or `fleet invite`; -: standard input")
      ->type_name("FILE");
  // Not on_run(): joining creates the trust folder that it would open.
  command->callback([options, command, &context] {
    options->has_name = command->get_option("--name")->count() > 0;
    if (context.quiet) set_default_log_level(LogLevel::kError);
    Status status = join_site(*options, context);
    if (status) status = with_trust(context, [&] { return run_node(*options, context); });
    if (!status) context.exit_code = report(context, status.error());
  });
}

}  // namespace tideline::app
