#include "runtime/events/event_teller.h"

#include <algorithm>
#include <cmath>
#include <cstring>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "core/base/text.h"
#include "core/platform/wall_time.h"
#include "models/load/answer_json.h"
#include "runtime/gating/result_origin.h"
#include "runtime/sinks/destination.h"

namespace tideline {
namespace {

using EventJson = nlohmann::ordered_json;

// Arrays beyond this are named and not written out: no broker should carry them.
constexpr std::size_t kValuesMax = 1'000;
constexpr std::size_t kWhyBytesMax = 300;

// A hundredth of a percent of a score, and of a pixel, is enough for everybody.
void round_numbers(EventJson& json) {
  if (json.is_number_float()) json = std::round(json.get<double>() * 1e4) / 1e4;
  if (json.is_structured())
    for (EventJson& part : json) round_numbers(part);
}

template <typename T>
EventJson numbers(const Tensor& tensor) {
  EventJson list = EventJson::array();
  for (std::size_t at = 0; at + sizeof(T) <= tensor.data.size(); at += sizeof(T)) {
    T value{};
    std::memcpy(&value, tensor.data.data() + at, sizeof(T));
    list.push_back(std::is_integral_v<T> || std::isfinite(static_cast<double>(value)) ? EventJson(value) : EventJson(nullptr));
  }
  return list;
}

EventJson output_json(const Tensor& tensor) {
  EventJson output{{"name", tensor.spec.name}, {"type", to_string(tensor.spec.dtype)}, {"shape", tensor.spec.shape}};
  if (tensor.spec.dtype == DType::kFloat32 && tensor.data.size() <= kValuesMax * sizeof(float))
    output["values"] = numbers<float>(tensor);
  if (tensor.spec.dtype == DType::kInt64 && tensor.data.size() <= kValuesMax * sizeof(std::int64_t))
    output["values"] = numbers<std::int64_t>(tensor);
  return output;
}

}  // namespace

std::string event_json(const AnswerSeen& seen, const LoadedModel& loaded, const std::vector<Tensor>& inputs,
                       const RunAnswer& answer) {
  EventJson event{{"id", seen.id},
                  {"task", seen.task},
                  {"source", seen.source},
                  {"time", time_text(seen.taken_ms)},
                  {"number", seen.number},
                  {"latency_ms", std::round(seen.latency.count() * 100) / 100},
                  {"nodes", EventJson::array()}};
  for (const StageReport& stage : answer.stages)
    if (event["nodes"].empty() || event["nodes"].back() != stage.node) event["nodes"].push_back(stage.node);
  add_origin(answer.origin, event);
  for (const AnswerSeen::Missing& missing : seen.missing)
    event["missing"].push_back({{"node", missing.node}, {"why", printable(missing.why, kWhyBytesMax)}});
  if (const auto text = answer_json(loaded, answer.outputs, seen_pictures(loaded, inputs))) {
    event["answer"] = EventJson::parse(*text, nullptr, false);
    round_numbers(event["answer"]);
  } else {
    event["answer"]["outputs"] = EventJson::array();
    for (const Tensor& output : answer.outputs) event["answer"]["outputs"].push_back(output_json(output));
  }
  return event.dump(-1, ' ', false, EventJson::error_handler_t::replace);
}

answers::Event event_of(const AnswerSeen& seen, const LoadedModel& loaded, const std::vector<Tensor>& inputs,
                        const RunAnswer& answer, bool wants_picture) {
  answers::Event event{
      .task = seen.task, .source = seen.source, .taken_ms = seen.taken_ms, .line = event_json(seen, loaded, inputs, answer)};
  if (!wants_picture || !seen.has_picture) return event;
  const std::vector<SeenPicture> pictures = seen_pictures(loaded, inputs);
  if (pictures.size() == 1 && !pictures[0].bytes.empty()) {
    const auto* const bytes = reinterpret_cast<const char*>(pictures[0].bytes.data());
    event.picture = std::make_shared<const std::string>(bytes, pictures[0].bytes.size());
    event.orientation = pictures[0].orientation;
  }
  return event;
}

Result<std::unique_ptr<EventTeller>> EventTeller::open(std::vector<answers::AnswerSink> places, const std::string& store,
                                                       const answers::OutletOptions& options) {
  std::unique_ptr<EventTeller> teller(new EventTeller);
  TIDELINE_TRY(teller->outlet_, answers::Outlet::open(places, store, options));
  teller->places_ = std::move(places);
  teller->run_ = fmt::format("{:x}", wall_ms());
  return teller;
}

void EventTeller::tell(AnswerSeen seen, const LoadedModel& loaded, const std::vector<Tensor>& inputs, const RunAnswer& answer,
                       const std::vector<answers::AnswerSink>& wanted) {
  if (wanted.empty()) return;
  // Only results that a node keeps come with an id.
  const bool has_upstream_copy = !seen.id.empty();
  if (seen.id.empty()) seen.id = fmt::format("{}-{:x}", run_, events_++);
  if (seen.taken_ms == 0) seen.taken_ms = wall_ms() - static_cast<std::int64_t>(seen.latency.count());
  const auto wants_picture = [](const answers::AnswerSink& place) { return place.wants_pictures(); };
  answers::Event event = event_of(seen, loaded, inputs, answer, std::any_of(wanted.begin(), wanted.end(), wants_picture));
  event.has_upstream_copy = has_upstream_copy;
  for (std::size_t i = 0; i < places_.size(); ++i) {
    if (std::find(wanted.begin(), wanted.end(), places_[i]) == wanted.end()) continue;
    check_classes(i, loaded);
    outlet_->publish(i, event);
  }
}

// A misspelt class would be waited for in silence.
void EventTeller::check_classes(std::size_t place, const LoadedModel& loaded) {
  const std::vector<std::string>& classes = places_[place].filter.classes;
  if (classes.empty() || loaded.labels.empty()) return;
  const std::lock_guard lock(mutex_);
  if (!checked_.emplace(place, &loaded).second) return;
  const std::vector<std::string_view> known(loaded.labels.begin(), loaded.labels.end());
  for (const std::string& name : classes) {
    const bool is_number = name.find_first_not_of("0123456789") == std::string::npos;
    if (is_number || std::find(known.begin(), known.end(), name) != known.end()) continue;
    const std::string_view near = nearest(name, known);
    notes_.push_back(fmt::format("the sink {} filters on the class '{}', which is not a label of the model{}",
                                 answers::sink_name(places_[place]), printable(name),
                                 near.empty() ? "" : fmt::format(": did you mean '{}'?", printable(near))));
  }
}

std::vector<std::string> EventTeller::take_news() {
  std::vector<std::string> news;
  {
    const std::lock_guard lock(mutex_);
    news.swap(notes_);
  }
  for (std::string& line : outlet_->take_news()) news.push_back(std::move(line));
  return news;
}

std::vector<std::string> EventTeller::finish() const {
  outlet_->close();
  std::vector<std::string> lines;
  for (const answers::SinkStatus& sink : outlet_->sink_statuses()) {
    if (sink.kind == "orphan") continue;  // the news name them
    std::string line = fmt::format("{}: {} delivered", sink.name, sink.delivered);
    if (sink.queued > 0) line += fmt::format(", {} queued", sink.queued);
    if (sink.lost > 0) line += fmt::format(", {} lost", sink.lost);
    if (const std::string& error = sink.error.empty() && sink.lost > 0 ? sink.last_error : sink.error; !error.empty())
      line += " (" + error + ")";
    lines.push_back(std::move(line));
  }
  return lines;
}

}  // namespace tideline
