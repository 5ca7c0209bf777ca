#include "control/tasks/posted_frames.h"

#include <algorithm>
#include <utility>

#include <fmt/format.h>

#include "core/base/address.h"
#include "core/base/error_reason.h"
#include "core/base/log.h"
#include "core/platform/wall_time.h"
#include "models/output/output_steps.h"
#include "runtime/events/decode_result.h"
#include "runtime/readings/watched_feed.h"

namespace tideline::fleet {
namespace {

enum class Answers : std::uint8_t { kBoxes, kClasses, kOther };

Answers answers_of(const Chain& chain) {
  if (chain.output_steps.empty()) return Answers::kOther;
  switch (chain.output_steps.back().kind) {
    case OutputKind::kBoxes:
    case OutputKind::kNms:
    case OutputKind::kTextBoxes: return Answers::kBoxes;
    case OutputKind::kTopk: return Answers::kClasses;
    default: return Answers::kOther;
  }
}

Error not_running_yet(const std::string& task) {
  return {ErrorCode::kOverloaded, fmt::format("task '{}' does not run yet, or is not admitted", task)};
}

}  // namespace

void PostedFrames::note(const Status& outcome) {
  const std::lock_guard lock(mutex_);
  ++counts_.read;
  if (outcome) return;
  ++counts_.bad;
  counts_.why = outcome.error().message;
}

void PostedFrames::hand_over(const std::shared_ptr<PostedFrames>& next, Nanos timeout) {
  const std::scoped_lock lock(mutex_, next->mutex_);
  successor_ = next;
  next->start_timeout_ = timeout;
}

void PostedFrames::refuse() {
  const std::lock_guard lock(mutex_);
  start_timeout_.reset();
  started_.notify_all();
}

Result<http::VisionResult> PostedFrames::ask(const std::string& picture) {
  Result<http::VisionResult> result = run(picture);
  if (result || result.error().code != ErrorCode::kOverloaded) return result;
  std::unique_lock lock(mutex_);
  const std::shared_ptr<PostedFrames> successor = successor_.lock();
  lock.unlock();
  return successor ? successor->ask(picture) : std::move(result);
}

Result<http::VisionResult> PostedFrames::run(const std::string& picture) {
  const FrameInfo frame{.arrived = std::chrono::steady_clock::now(), .taken_ms = wall_ms()};
  auto values = read_input_bytes(loaded_, picture, "the picture");
  note(values ? Status() : Status(values.error()));
  if (!values) return std::move(values).error();
  const SharedInputs inputs = share_inputs(std::move(*values));
  std::shared_ptr<Pipeline> pipeline;
  {
    std::unique_lock lock(mutex_);
    if (start_timeout_) started_.wait_until(lock, frame.arrived + *start_timeout_, [&] { return !start_timeout_; });
    // The one that has had least of its share.
    const auto next = std::min_element(sources_.begin(), sources_.end(), [](const auto& a, const auto& b) {
      return static_cast<double>(a.second.frames + 1) / a.second.share <
             static_cast<double>(b.second.frames + 1) / b.second.share;
    });
    if (next != sources_.end()) {
      ++next->second.frames;
      pipeline = next->second.pipeline.lock();
    }
  }
  if (!pipeline) return not_running_yet(task_);
  TIDELINE_TRY(const InferResponse seen, pipeline->submit(inputs, frame));
  ModelResult result = decode_result(signature_, seen.outputs, seen_pictures(signature_, *inputs));
  if (std::holds_alternative<OutputArrays>(result))
    return Error{ErrorCode::kCorrupt, fmt::format("a node's result for task '{}' does not match its model", task_),
                 ErrorReason::kBadReply};
  return http::VisionResult{.result = std::move(result), .origin = seen.origin};
}

void PostedFrames::route_to(std::size_t source, double share, std::weak_ptr<Pipeline> pipeline) {
  const std::lock_guard lock(mutex_);
  sources_[source] = {.share = share, .frames = 0, .pipeline = std::move(pipeline)};
  for (auto& [number, each] : sources_) each.frames = 0;
  start_timeout_.reset();
  started_.notify_all();
}

FrameCounts PostedFrames::counts() const {
  const std::lock_guard lock(mutex_);
  return counts_;
}

void PostedFeeds::expect(const std::vector<ExpectedTask>& tasks) {
  std::map<std::string, std::vector<http::VisionTask>> pictures;
  std::map<std::string, std::set<std::string, std::less<>>> readings;
  for (const auto& [task, loaded] : tasks) {
    if (!task->frames.listens() || loaded == nullptr) continue;
    const std::string& address = task->frames.text;
    places_.try_emplace(address);
    if (task->frames.kind == FrameOrigin::Kind::kReadings)
      readings[address].insert(task->name);
    else if (std::ranges::count(pictures[address], task->name, &http::VisionTask::name) == 0)
      pictures[address].push_back(
          {.name = task->name,
           .is_classifier = answers_of(loaded->chain) == Answers::kClasses,
           .ask = [name = task->name](const std::string&) -> Result<http::VisionResult> { return not_running_yet(name); }});
  }
  for (const auto& [address, place] : places_) {
    place.tasks->set_placeholders(std::move(pictures[address]));
    place.readings->expect(std::move(readings[address]));
  }
}

void PostedFeeds::close_unused(const std::vector<FleetTask>& tasks) {
  std::erase_if(places_, [&](const auto& place) {
    return std::ranges::none_of(tasks,
                                [&](const FleetTask& task) { return task.frames.listens() && task.frames.text == place.first; });
  });
}

Result<PostedFeeds::Place*> PostedFeeds::listen(const FleetTask& task, const std::string& path, std::string_view options) {
  Place& place = places_[task.frames.text];
  if (!place.server) {
    TIDELINE_TRY(const Address address, parse_address(task.frames.text));
    place.security = {.gate = {.exempt = http::Exempt::kNobody}, .side_gate = {.exempt = http::Exempt::kNobody}};
    if (protection_) {
      TIDELINE_TRY(place.security, http::protect(*protection_, {http::Purpose::kPictures, address}));
    }
    place.security.is_side_path = PostedReadings::is_for_readings;
    place.security.accepts_form_key = true;
    const auto handle = [tasks = place.tasks, readings = place.readings](const http::Request& request) {
      return PostedReadings::is_for_readings(request.path) ? readings->handle(request) : tasks->handle(request);
    };
    TIDELINE_TRY(
        place.server,
        http::Server::open({.listen = address, .error_reply = http::DeepStack::error_reply, .security = place.security}, handle));
  }
  TIDELINE_TRY(const std::string line, http::prepare_client(place.security, place.server->address(), path, options));
  if (!line.empty() && place.announced.insert(path).second) log(LogLevel::kInfo, fmt::format("task {}: {}", task.name, line));
  return &place;
}

Result<std::shared_ptr<StoredFeed>> PostedFeeds::readings_of(const FleetTask& task, const LoadedModel& loaded,
                                                             const ReadingFeedOptions& options) {
  TIDELINE_TRY(const series::ReadingSource source, fit_source(task.frames.readings, input_template(loaded), options));
  TIDELINE_TRY(Place* const place, listen(task, "/v1/readings/" + task.name, "--data-binary @readings.json"));
  const auto feed = std::make_shared<WatchedFeed>(
      source, input_template(loaded), options, fmt::format("nothing is posted to {}/v1/readings/{}", source.target, task.name));
  place->readings->add(task.name, feed);
  return std::shared_ptr<StoredFeed>(feed);
}

Result<std::shared_ptr<FrameFeed>> PostedFeeds::feed_of(const FleetTask& task, const ModelInputs& inputs) {
  const Chain& chain = inputs.loaded->chain;
  const Answers answers = answers_of(chain);
  if (!picture_tensor(chain) || chain.input->batch > 1 || answers == Answers::kOther)
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("task '{}' receives images, but its model does not turn one image into boxes or classes: "
                             "its model.yaml (`config`) needs an input for one image, and an output that ends with boxes, nms, "
                             "text_boxes or topk",
                             task.name)};
  if (!inputs.references.empty())
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("task '{}' receives images over HTTP, which --verify cannot replay: omit it", task.name)};
  const auto listening = listen(task, "/v1/vision/custom/" + task.name, "-F image=@photo.jpg");
  if (!listening) return with_context(listening.error(), fmt::format("task '{}'", task.name));
  Place& place = **listening;
  const auto frames = std::make_shared<PostedFrames>(task.name, *inputs.loaded);
  // Both end together: the feed that is given away is the task as the server knows it.
  struct Listed {
    std::shared_ptr<PostedFrames> frames;
    std::shared_ptr<const http::VisionTask> task;
  };
  const auto listed = std::make_shared<Listed>(Listed{
      frames,
      place.tasks->add({.name = task.name, .is_classifier = answers == Answers::kClasses, .ask = [frames](const auto& picture) {
                          return frames->ask(picture);
                        }})});
  return std::shared_ptr<FrameFeed>(listed, frames.get());
}

}  // namespace tideline::fleet
