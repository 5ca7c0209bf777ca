#include "control/serve/served_model.h"

#include <algorithm>

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <nlohmann/json.hpp>

#include "control/lifecycle/reach_nodes.h"
#include "core/base/error_kinds.h"
#include "core/base/file_text.h"
#include "core/base/limits.h"
#include "core/base/refusals.h"
#include "core/base/text.h"
#include "core/image/image.h"
#include "core/tensor/strings.h"
#include "models/load/block_names.h"
#include "models/load/config_lookup.h"
#include "models/load/configured.h"
#include "models/load/inputs.h"
#include "models/signal/wav.h"
#include "net/http/body_memory.h"
#include "net/http/form.h"
#include "net/kserve/content_encoding.h"
#include "net/kserve/datatype.h"
#include "net/metrics/names.h"
#include "net/results/result_json.h"
#include "planning/task/options.h"

namespace tideline::serve {
namespace {

Error bad_request(std::string message) { return {ErrorCode::kInvalidArgument, std::move(message)}; }

bool is_past_deadline(const TaskSpec& task, SteadyTime arrived) {
  const std::optional<double> limit_ms = task.choice.question.limits.of(Objective::kLatency);
  return limit_ms && std::chrono::steady_clock::now() - arrived > Millis(*limit_ms);
}

// A request is on time only within both.
Millis time_limit_of(const TaskSpec& task) {
  const std::optional<double> deadline_ms = task.choice.question.limits.of(Objective::kLatency);
  return deadline_ms ? std::min(task.timeout, Millis(*deadline_ms)) : task.timeout;
}

// Nodes give up only what would time out. A shared server would otherwise stay full of requests that are late already.
Millis request_timeout_of(const TaskSpec& task) {
  return std::ranges::count(task.given, "--timeout", &TaskOption::flag) > 0 ? task.timeout : time_limit_of(task);
}

RouteForecast::Outcome outcome_of(const Result<http::Response>& response) {
  using enum RouteForecast::Outcome;
  if (response) return kResult;
  const ErrorCode code = response.error().code;
  return code == ErrorCode::kDeadlineExceeded || code == ErrorCode::kCancelled ? kUnfinished : kUnmeasured;
}

bool has_media_type(const http::Request& request, std::string_view prefix) {
  return http::is_same_word(request.header("content-type").substr(0, prefix.size()), prefix);
}

// The image or sound that was posted as the body, or as the only file of a form. Nothing: the body is a request of the protocol.
Result<std::optional<std::string_view>> posted_image(const http::Request& request, std::string_view body, bool takes_files) {
  if (has_media_type(request, "multipart/form-data")) {
    const auto parts = http::parse_form(request.header("content-type"), body);
    if (!parts) return parts.error();
    if (parts->size() != 1) return bad_request("a form must have exactly one part, the image or sound");
    return std::optional(parts->front().content);
  }
  // curl and many libraries send a file without its type.
  const std::span<const std::byte> bytes = std::as_bytes(std::span(body));
  const bool looks_like_file =
      request.header(kserve::kHeaderLength).empty() &&
      (image_format(bytes) != ImageFormat::kUnknown || is_wav(bytes) || (takes_files && !known_content(body).empty()));
  return has_media_type(request, "image/") || has_media_type(request, "audio/") || looks_like_file ? std::optional(body)
                                                                                                   : std::nullopt;
}

// Any other BYTES input is a file.
bool takes_strings(const Deployment& deployment, const std::string& input) {
  return std::ranges::any_of(deployment.inputs(),
                             [&](const TensorSpec& spec) { return spec.name == input && spec.dtype == DType::kString; });
}

bool omits_optional_inputs(const Deployment& deployment, const kserve::InferRequest& request) {
  const std::vector<TensorSpec>& required = deployment.required_inputs();
  return required.size() < deployment.inputs().size() && std::ranges::all_of(request.inputs, [&](const Tensor& input) {
           return std::ranges::count(required, input.spec.name, &TensorSpec::name) > 0;
         });
}

// Ultralytics' client reads class names and the image size from it as a Python literal, which a JSON object of strings is.
std::string client_metadata(const Deployment& deployment) {
  auto metadata = deployment.metadata();
  if (!metadata.contains("names")) return {};
  // It has the path of the training data.
  metadata.erase("description");
  return nlohmann::json(metadata).dump(-1, ' ', false, nlohmann::json::error_handler_t::replace);
}

// The task of a model with an input section, for requests that bring tensors.
Result<TaskSpec> tensor_task(TaskSpec task, const Configured& configured) {
  using enum Feature;
  if (configured.noise) return Error{ErrorCode::kUnsupported, "tensors would bypass its `noise`"};
  Features features = features_of(task);
  features.set(kCuts, has_block_number(task.choice.cuts));
  // A plan for a cluster may have been made for tensors, which its hashes show.
  if (!task.cluster.empty()) features.set(kPlan, false);
  for (const Feature feature : {kPlan, kCuts, kExit, kExitDeadline, kLeakageLimit, kPrivate})
    if (features.has(feature))
      return Error{ErrorCode::kUnsupported, fmt::format("{} refers to the blocks of its model.yaml", feature_name(feature))};
  // There is no image to crop.
  task.then = {};
  std::erase_if(task.given, [](const TaskOption* option) { return option->needs == kThen; });
  return task;
}

}  // namespace

ServedModel::ServedModel(const RepositoryEntry& entry, const ServeOptions& options)
    : name_(entry.name),
      number_(entry.version),
      options_(options),
      queue_(options.queue, time_limit_of(options.task),
             !options.task.cluster.empty() && time_limit_of(options.task) == request_timeout_of(options.task)),
      slot_(fmt::format("model '{}' version {}", printable(name_), number_), account_version_folder(entry.model)),
      nodes_([&options](const CancelToken& stop) { return reach_all_nodes(options.task, options.access, stop); }) {}

Result<ServedModel::Entrance> ServedModel::open_entrance(TaskSpec task, const std::string& model, const std::string& config,
                                                         const std::string& sample, const TaskCaller& caller) const {
  // Exact results are within any budget.
  if (caller.starts_on_source) {
    task.choice.max_loss.reset();
    std::erase_if(task.given, [](const TaskOption* option) {
      return option->feature == Feature::kMaxLoss || option->needs == Feature::kMaxLoss;
    });
  }
  ModelArguments& named = task.inputs.model;
  named.model = model;
  named.config = config;
  // A sample serves planning, a budget's fit and the probe of model.yaml; the file alone needs none.
  named.input = config.empty() && task.cluster.empty() && !task.choice.max_loss ? "" : sample;
  TIDELINE_TRY(Deployment deployment, open_deployment(task, caller, {options_.publisher, name()}));
  for (const std::vector<TensorSpec>* specs : {&deployment.inputs(), &deployment.outputs()})
    for (const TensorSpec& spec : *specs)
      if (kserve::datatype_name(spec.dtype).empty())
        return Error{ErrorCode::kUnsupported, fmt::format("the tensor '{}' has the type {}, which cannot be served",
                                                          printable(spec.name), to_string(spec.dtype))};
  std::vector<TensorSpec> inputs = deployment.inputs();
  const std::optional<std::size_t> file = deployment.image_input() ? deployment.image_input() : deployment.sound_input();
  if (file) inputs[*file] = {inputs[*file].name, DType::kString, {1}};
  if (caller.starts_on_source) return Entrance{std::move(deployment), std::move(inputs), file};
  const std::string title = fmt::format("model '{}' version {}", printable(name()), version());
  log(LogLevel::kInfo,
      fmt::format("{} takes {} {}", title,
                  deployment.image_input() ? "images"
                  : file                   ? "sound"
                                           : "tensors",
                  deployment.route().empty() ? "in this process" : fmt::format("on the cluster: {}", deployment.active_route())));
  for (const std::string& note : deployment.notes()) log(LogLevel::kInfo, fmt::format("{}: {}", title, printable(note, 800)));
  return Entrance{std::move(deployment), std::move(inputs), file};
}

Result<std::shared_ptr<ServedModel::Loaded>> ServedModel::open_deployments(const WatchedFiles& entry,
                                                                           const TaskCaller& caller) const {
  ModelArguments arguments;
  arguments.config = entry.config;
  TIDELINE_TRY(const Configured configured, configure(arguments));
  auto loaded = std::make_shared<Loaded>();
  loaded->state = configured.state;
  loaded->has_config = !entry.config.empty();
  loaded->has_noise = configured.noise.has_value();
  if (configured.output) loaded->output_steps = configured.output->steps.size();
  const bool takes_files = configured.section || (configured.signal && configured.signal->is_sound());
  // A model.yaml that is cut short may still be valid.
  if (const auto running = slot_.get();
      running && !slot_.is_provisional() &&
      (((*running)->has_config && !loaded->has_config) || ((*running)->has_noise && !loaded->has_noise) ||
       ((*running)->images && !takes_files) || (*running)->output_steps > loaded->output_steps))
    return bad_request("removing its model.yaml, a step of `output`, or the `input` or `noise` section, needs a restart");
  if (!takes_files) {
    TIDELINE_TRY(loaded->tensors, open_entrance(options_.task, entry.model, entry.config, entry.sample, caller));
    return loaded;
  }
  const bool has_input = !options_.task.inputs.model.input.empty();
  const bool has_tensor_sample = is_folder(entry.sample) ? !has_input || first_image(entry.sample).empty()
                                                         : !entry.sample.empty() && is_array_file(entry.sample);
  // Tensors run without model.yaml. --input shows what clients will send.
  const bool takes_tensors = !has_input || has_tensor_sample;
  const Result<TaskSpec> task = tensor_task(options_.task, configured);
  const auto open_plain = [&]() -> Result<Entrance> {
    return task ? open_entrance(*task, entry.model, "", has_tensor_sample ? entry.sample : "", caller) : task.error();
  };
  // In this process the images then use its session, whose sizes may be open.
  const bool is_plain_first = takes_tensors && options_.task.cluster.empty();
  Result<Entrance> plain = is_plain_first ? open_plain() : Result<Entrance>(Error());
  TIDELINE_TRY(loaded->images,
               open_entrance(options_.task, entry.model, entry.config, has_tensor_sample ? "" : entry.sample, caller));
  if (!takes_tensors) return loaded;
  if (!is_plain_first) plain = open_plain();
  if (plain)
    loaded->tensors = std::move(*plain);
  else if (plain.error().code == ErrorCode::kCancelled || is_unreachable(plain.error()) ||
           (task && caller.starts_on_source && plain.error().code == ErrorCode::kInfeasible))
    return plain.error();
  else if (!caller.starts_on_source)
    log(LogLevel::kWarning, fmt::format("model '{}' takes only {}: {}", printable(name()),
                                        configured.section ? "images" : "sound", printable(plain.error().message, 800)));
  return loaded;
}

Result<OpenedModel<ServedModel::Loaded>> ServedModel::open_version(const WatchedFiles& files, const TaskCaller& caller) const {
  TIDELINE_TRY(const std::shared_ptr<Loaded> loaded, open_deployments(files, caller));
  const Deployment& deployment = loaded->configured();
  OpenedModel<Loaded> opened{loaded, deployment.model_version()};
  if (const std::optional<Millis> time = deployment.predicted(); time && *time > options_.task.timeout)
    opened.too_slow =
        fmt::format("a request would take {}, but --timeout is {}", format_millis(*time), format_millis(options_.task.timeout));
  return opened;
}

bool ServedModel::start_on_source(const RepositoryEntry& entry, const Control& control) {
  const TaskSpec& task = options_.task;
  // These options place the model, or choose its exit.
  const bool is_placed = task.choice.is_fixed() || task.is_private || task.exit_deadline || !task.choice.exit.empty() ||
                         !task.then.cuts.empty() || features_of(task).has(Feature::kTiles);
  if (task.cluster.empty() || is_placed || entry.error) return false;
  return slot_.start({entry.model, entry.config, entry.sample}, [&](const WatchedFiles& from) {
    return open_version(from, {.control = control, .access = options_.access, .starts_on_source = true});
  });
}

Status ServedModel::reconcile(const RepositoryEntry& entry, const Control& control) {
  const WatchedFiles files{entry.model, entry.config, entry.sample};
  if (replan_ == Replan::kAwaitsNodes && !nodes_.failure()) {
    replan_ = Replan::kDue;
    slot_.expire();
  }
  const std::optional<Error> before = slot_.failure();
  if ((before || (slot_.get() && !slot_.is_provisional())) && !slot_.is_due(files)) return {};
  const Status loaded = slot_.load(files, [&](const WatchedFiles& from) -> Result<OpenedModel<Loaded>> {
    // No kept version may answer for a model that its repository has withdrawn.
    if (entry.error) return *entry.error;
    return open_version(from, {.control = control, .access = options_.access});
  });
  const auto running = slot_.get();
  if (!loaded)
    return (running && !slot_.is_provisional()) || (before && before->message == loaded.error().message) ? Status() : loaded;
  if (const Deployment& planned = (*running)->configured(); planned.predicted())
    queue_.expect(*planned.predicted(), *planned.predicted_period());
  const auto lacks_profile = [](const std::optional<Entrance>& entrance) {
    return entrance && entrance->deployment.lacks_node_profile();
  };
  // Only once, because a node that responds may still refuse to measure.
  const bool awaits_nodes = replan_ != Replan::kDue && (lacks_profile((*running)->tensors) || lacks_profile((*running)->images));
  replan_ = awaits_nodes ? Replan::kAwaitsNodes : Replan::kNone;
  if (awaits_nodes) nodes_.report_failure({ErrorCode::kDisconnected, "a node has no profile"});
  return {};
}

std::optional<std::string> ServedModel::why_not_loaded() const {
  if (slot_.get()) return std::nullopt;
  const std::optional<Error> failure = slot_.failure();
  return fmt::format("model '{}' version {} {}", name(), version(),
                     failure ? "failed to load: " + failure->message : "is loading");
}

std::optional<std::string> ServedModel::why_not_ready() const {
  if (auto reason = why_not_loaded()) return reason;
  const std::shared_ptr<Loaded> loaded = *slot_.get();
  const auto is_ready = [](const std::optional<Entrance>& entrance) { return !entrance || entrance->deployment.is_ready(); };
  if (is_ready(loaded->tensors) && is_ready(loaded->images)) return std::nullopt;
  return fmt::format("model '{}' version {} has no route: its nodes are down", name(), version());
}

kserve::ModelDescription ServedModel::description() const {
  const std::shared_ptr<Loaded> loaded = *slot_.get();
  const Entrance& entrance = loaded->default_entrance();
  return {.name = name(),
          .versions = {},
          .inputs = entrance.inputs,
          .outputs = entrance.deployment.outputs(),
          .metadata = client_metadata(entrance.deployment)};
}

http::Response ServedModel::shed(const Error& error) {
  const bool is_late = error.code == ErrorCode::kDeadlineExceeded;
  if (is_late) ++deadlines_missed_;
  ++dropped_;
  if (const auto loaded = slot_.get())
    for (const std::optional<Entrance>* entrance : {&(*loaded)->tensors, &(*loaded)->images})
      if (*entrance) (*entrance)->deployment.note_lost_request();
  return kserve::error_response(is_late ? 503 : 429, error.message);
}

std::optional<http::Response> ServedModel::screen() {
  const Status room = queue_.check_room();
  if (room) return std::nullopt;
  statistics_.add_request(false, Nanos(0));
  return shed(room.error());
}

void ServedModel::count_refusal() {
  statistics_.add_request(false, Nanos(0));
  ++dropped_;
}

http::Response ServedModel::infer(const http::Request& request) {
  const SteadyTime arrived = std::chrono::steady_clock::now();
  http::Response response = respond(request, arrived);
  statistics_.add_request(response.status == 200, std::chrono::steady_clock::now() - arrived);
  if (response.status == 200) {
    ++succeeded_;
    latencies_.observe(std::chrono::steady_clock::now() - arrived);
    if (is_past_deadline(options_.task, arrived)) ++deadlines_missed_;
  }
  return response;
}

http::Response ServedModel::respond(const http::Request& request, SteadyTime arrived) {
  const auto refuse = [](std::atomic<std::uint64_t>& counter, int status, const std::string& message) {
    ++counter;
    return kserve::error_response(status, message);
  };
  if (const auto reason = why_not_loaded()) return refuse(failed_, 503, *reason);
  // Decoding comes after the queue, so that a refusal is cheap and only running requests hold tensors.
  const auto slot = queue_.enter();
  if (!slot) return shed(slot.error());
  const SteadyTime started = std::chrono::steady_clock::now();
  const auto abandon = [&] {
    if (is_past_deadline(options_.task, arrived)) ++deadlines_missed_;
    return refuse(dropped_, 503, "the client has closed its connection");
  };
  if (request.abandoned.cancelled()) return abandon();
  std::string_view body = request.body;
  Result<std::string> plain = std::string();
  if (const std::string_view encoding = request.header("content-encoding");
      !encoding.empty() && !http::is_same_word(encoding, "identity")) {
    const Bytes bytes_max = std::min(options_.request_bytes_max, http::body_memory_bytes() - body.size());
    plain = kserve::decompress_body(encoding, body, bytes_max, request.take_room);
    if (!plain && plain.error().reason == ErrorReason::kMemoryLimit) return refuse(dropped_, 503, plain.error().message);
    if (!plain) {
      const ErrorCode code = plain.error().code;
      return refuse(invalid_,
                    code == ErrorCode::kUnsupported  ? 415
                    : code == ErrorCode::kOverloaded ? 413
                                                     : 400,
                    plain.error().message);
    }
    body = *plain;
  }
  const std::shared_ptr<Loaded> loaded = *slot_.get();
  Result<kserve::InferRequest> decoded = decode(*loaded, request, body);
  if (!decoded) return refuse(invalid_, 400, decoded.error().message);
  // The queue does not know the request's own timeout.
  if (decoded->timeout && *decoded->timeout - (started - arrived) < queue_.latency() && queue_.load().waiting > 0)
    return shed({ErrorCode::kDeadlineExceeded, "the model is overloaded: the request would not finish before its timeout"});
  const SteadyTime decoded_at = std::chrono::steady_clock::now();
  Result<http::Response> response = run(*loaded, std::move(*decoded), arrived, request.abandoned, **slot);
  (*slot)->outcome = outcome_of(response);
  if (!response && request.abandoned.cancelled()) return abandon();
  if (response) statistics_.add_phases(started - arrived, decoded_at - started, std::chrono::steady_clock::now() - decoded_at);
  if (response) return std::move(*response);
  const Error& error = response.error();
  const int status = http_status_of(error);
  if (status == 400) return refuse(invalid_, status, error.message);
  if (error.code == ErrorCode::kDeadlineExceeded) ++deadlines_missed_;
  failure_log_.log(LogLevel::kWarning,
                   fmt::format("a request for '{}' failed: {}", printable(name()), printable(error.message, 800)));
  return refuse(failed_, status, error.message);
}

Result<kserve::InferRequest> ServedModel::decode(const Loaded& loaded, const http::Request& request, std::string_view body) {
  const std::string_view header_length = request.header(kserve::kHeaderLength);
  if (header_length == "0" && loaded.tensors) return kserve::raw_infer_request(body, loaded.tensors->inputs);
  TIDELINE_TRY(const std::optional<std::string_view> image, posted_image(request, body, static_cast<bool>(loaded.images)));
  if (!image) return kserve::parse_infer_request(body, header_length);
  if (!loaded.images)
    return bad_request(
        "the model takes tensors; images and sound need a model.yaml with an input section, which `tideline init` writes");
  kserve::InferRequest decoded;
  TIDELINE_TRY(Buffer file, pack_strings({&*image, 1}));
  decoded.inputs.push_back({loaded.images->inputs[*loaded.images->file_input], std::move(file)});
  // A file alone starts from the initial state.
  for (const Tensor& value : loaded.images->deployment.sample())
    if (std::ranges::count(loaded.state, value.spec.name, &StateSection::input) > 0)
      decoded.inputs.push_back({value.spec, Buffer::copy_of(value.data.span())});
  return decoded;
}

Result<http::Response> ServedModel::run(const Loaded& loaded, kserve::InferRequest request, SteadyTime arrived,
                                        const CancelToken& cancel, RequestQueue::Slot& slot) {
  bool has_image = false;
  for (Tensor& input : request.inputs) {
    if (!loaded.images || input.spec.dtype != DType::kString || takes_strings(loaded.images->deployment, input.spec.name))
      continue;
    TIDELINE_TRY(input.data, kserve::file_in(input, std::ranges::count(request.json_inputs, input.spec.name) > 0));
    input.spec.shape = {1};
    has_image = true;
  }
  const Entrance& entrance = has_image ? *loaded.images : loaded.default_entrance();
  const Deployment& deployment = entrance.deployment;
  const std::vector<TensorSpec>& expected =
      omits_optional_inputs(deployment, request) ? deployment.required_inputs() : entrance.inputs;
  TIDELINE_TRY(std::vector<Tensor> inputs, kserve::arrange_inputs(std::move(request.inputs), expected));
  TIDELINE_TRY(const std::vector<kserve::SelectedOutput> selected, kserve::select_outputs(request, deployment.outputs()));
  const std::optional<std::size_t> image = deployment.image_input();
  if (image) {
    const Buffer& file = inputs[*image].data;
    if (const auto info = image_info(file.span()); !info) return bad_request(info.error().message);
    TIDELINE_TRY(std::vector<Tensor> packed, deployment.read_bytes({reinterpret_cast<const char*>(file.data()), file.size()}));
    inputs[*image] = std::move(packed[*image]);
  }
  if (const auto sound = deployment.sound_input()) {
    if (!is_wav(inputs[*sound].data.span())) return bad_request("the sound must be a WAV file");
    inputs[*sound].spec.dtype = DType::kUint8;
    inputs[*sound].spec.shape = {static_cast<std::int64_t>(inputs[*sound].data.size())};
  }
  const Millis timeout = std::min(request_timeout_of(options_.task), request.timeout.value_or(Millis::max()));
  const Millis left = timeout - (std::chrono::steady_clock::now() - arrived);
  if (left.count() <= 0) return Error{ErrorCode::kDeadlineExceeded, "the request timed out before it could run"};
  Result<Deployment::Answer> answer = deployment.run(inputs, left, cancel);
  // The client has named nothing that the run could miss, and only a posted file can be damaged.
  if (!answer && answer.error().code == ErrorCode::kNotFound) return with_reason(answer.error(), ErrorReason::kLostOnNode);
  if (!answer && answer.error().code == ErrorCode::kCorrupt && !entrance.file_input)
    return with_reason(answer.error(), ErrorReason::kBadReply);
  // It has waited for a route until its timeout. The status stays 503, because the cause is that nodes are down.
  if (!answer && answer.error().code == ErrorCode::kDisconnected && std::chrono::steady_clock::now() - arrived >= timeout)
    ++deadlines_missed_;
  if (!answer) return answer.error();
  slot.busy = answer->busy;
  route_results_.add(answer->route);
  if (!answer->transfers.empty()) {
    const MutexLock lock(mutex_);
    for (const Deployment::Transfer& sent : answer->transfers) link_bytes_[sent.from + " -> " + sent.to] += sent.bytes;
  }
  nlohmann::ordered_json head{{"model_name", name()}, {"model_version", version()}};
  if (request.id) head["id"] = std::move(*request.id);
  head["parameters"]["model_hash"] = loaded.configured().model_hash();
  if (!answer->variant.empty()) head["parameters"]["variant"] = answer->variant;
  if (!answer->exit.empty()) head["parameters"]["exit"] = answer->exit;
  if (!answer->left_by.empty()) head["parameters"]["gate"] = answer->left_by;
  if (answer->is_shared) head["parameters"]["shared"] = true;
  if (answer->result) head["result"] = result_json(rounded(std::move(*answer->result)));
  if (answer->outputs.size() != deployment.outputs().size())
    return Error{ErrorCode::kInternal, "the result has other outputs than the model declares"};
  // An early exit has names of its own.
  for (std::size_t i = 0; i < answer->outputs.size(); ++i) answer->outputs[i].spec.name = deployment.outputs()[i].name;
  return kserve::infer_response(head, answer->outputs, selected);
}

void ServedModel::add_metrics(metrics::Exposition& exposition) {
  const metrics::Labels labels{{"model", name()}};
  for (const auto& [outcome, count] : {std::pair{metrics::kOutcomeOk, succeeded_.load()},
                                       {metrics::kOutcomeInvalid, invalid_.load()},
                                       {metrics::kOutcomeDropped, dropped_.load()},
                                       {metrics::kOutcomeFailed, failed_.load()}})
    exposition.add(metrics::kRequests, {{"model", name()}, {"outcome", outcome}}, count);
  exposition.add(metrics::kRequestDuration, labels, latencies_.counts());
  exposition.add(metrics::kDeadlinesMissed, labels, deadlines_missed_.load());
  const RequestQueue::Load queued = queue_.load();
  exposition.add(metrics::kRequestsInFlight, labels, static_cast<double>(queued.running));
  exposition.add(metrics::kRequestsQueued, labels, static_cast<double>(queued.waiting));
  if (why_not_loaded()) return;
  const std::shared_ptr<Loaded> loaded = *slot_.get();
  exposition.add(metrics::kModelInfo, {{"model", name()}, {"model_hash", loaded->configured().model_hash()}}, 1);
  const MutexLock lock(mutex_);
  for (const auto& [link, bytes] : link_bytes_) exposition.add(metrics::kLinkBytes, {{"link", link}}, bytes);
  metrics::add_route_results(exposition, labels, route_results_.counts());
  for (std::optional<Entrance>* held : {&loaded->tensors, &loaded->images}) {
    if (!*held) continue;
    Entrance& entrance = **held;
    const std::vector<Deployment::Switch> switches = entrance.deployment.switches();
    for (const Deployment::Switch& change : switches) switches_ += change.at > entrance.last_switch ? 1U : 0U;
    if (!switches.empty()) entrance.last_switch = switches.back().at;
  }
  exposition.add(metrics::kPlanSwitches, labels, switches_);
}

}  // namespace tideline::serve
